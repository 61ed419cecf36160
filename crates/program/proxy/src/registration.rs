//! `-register`: the proxy registers itself, with a TTL check that it keeps passing.

use std::time::Duration;

use quorate_api::client::Client;
use serde_json::json;
use tokio::sync::oneshot;

use crate::agent::ANSWER_TIMEOUT;
use crate::error::{Error, within};

/// A third of the check's TTL, so that one heartbeat may be lost.
const HEARTBEAT: Duration = Duration::from_secs(10);

/// A proxy's own entry in the catalog, under Consul's names.
#[derive(Clone, Debug)]
pub struct Registration {
    id: String,
    definition: String,
}

impl Registration {
    /// The ID is `SERVICE-proxy`, followed by the suffix if there is one.
    pub fn new(service: &str, suffix: &str, host: &str, port: u16) -> Self {
        let name = format!("{service}-proxy");
        let id = if suffix.is_empty() { name.clone() } else { format!("{name}-{suffix}") };
        // Without an address, callers use the node's.
        let is_any = host.parse().is_ok_and(|address: std::net::IpAddr| address.is_unspecified());
        let definition = json!({
            "Kind": "connect-proxy",
            "ID": id,
            "Name": name,
            "Address": if is_any { "" } else { host },
            "Port": port,
            "Proxy": {"DestinationServiceName": service},
            "Check": {"CheckID": format!("{id}-ttl"), "Name": "proxy heartbeat", "TTL": "30s", "Status": "passing"},
        });
        Self { id, definition: definition.to_string() }
    }

    /// Stays registered, also with an agent that has lost its data, and deregisters when `stop`'s sender is dropped.
    pub(crate) async fn maintain(self, client: Client, mut stop: oneshot::Receiver<()>) {
        let id = self.id.as_str();
        let mut is_registered = false;
        loop {
            if !is_registered || put(&client, &format!("check/pass/{id}-ttl"), "").await.is_err() {
                let outcome = put(&client, "service/register", &self.definition).await;
                is_registered = outcome.is_ok();
                match outcome {
                    Ok(()) => tracing::info!(id, "Registered the proxy"),
                    Err(error) => tracing::warn!(id, %error, "Can't register the proxy"),
                }
            }
            if tokio::time::timeout(HEARTBEAT, &mut stop).await.is_ok() {
                break;
            }
        }
        if let Err(error) = put(&client, &format!("service/deregister/{id}"), "").await {
            tracing::warn!(id, %error, "Can't deregister the proxy");
        }
    }
}

async fn put(client: &Client, route: &str, body: &str) -> Result<(), Error> {
    within(ANSWER_TIMEOUT, client.raw_put(&format!("/v1/agent/{route}"), &[], body.into())).await?.success()?;
    Ok(())
}
