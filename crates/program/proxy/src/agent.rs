//! Reads and watches the agent's routes.

use std::time::Duration;

use quorate_api::client::{Client, Query, RawAnswer};
use quorate_base::{Backoff, Follower, Host};
use serde_json::Value;

use crate::error::{Error, within};

/// How long an answer may take. An agent holds a request for 7 s while there is no leader.
pub(crate) const ANSWER_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a blocking query waits, and so how late a silently broken connection is noticed.
const WAIT: Duration = Duration::from_secs(60);
/// The least time between two queries of a watch.
const INTERVAL_MIN: Duration = Duration::from_millis(100);
const BACKOFF: Backoff = Backoff::from_millis(200, 5_000);

/// A string; empty if it is missing.
pub(crate) fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

/// A list; empty if it is missing.
pub(crate) fn list(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

/// The body of a successful answer.
pub(crate) fn json(answer: RawAnswer) -> Result<Value, Error> {
    quorate_json::value(answer.success()?).map_err(|error| Error::Other(format!("the answer is not JSON: {error}")))
}

/// The ID of the one proxy that is registered for a service instance.
pub async fn sidecar_of(client: &Client, service_id: &str) -> Result<String, Error> {
    let services =
        within(ANSWER_TIMEOUT, client.raw_get("/v1/agent/services", &[], &Query::default())).await.and_then(json);
    let services =
        services.map_err(|error| error.about(format!("Failed looking up sidecar proxy info for {service_id}")))?;
    let is_sidecar = |service: &&Value| {
        service["Kind"] == "connect-proxy"
            && text(&service["Proxy"]["DestinationServiceID"]).eq_ignore_ascii_case(service_id)
    };
    let sidecars = services.as_object().into_iter().flat_map(|services| services.values()).filter(is_sidecar);
    match sidecars.map(|service| text(&service["ID"])).collect::<Vec<_>>().as_slice() {
        [id] => Ok((*id).to_owned()),
        [] => Err(Error::Other(format!("No sidecar proxy registered for {service_id}"))),
        ids => Err(Error::Other(format!(
            "More than one sidecar proxy registered for {service_id}. Choose one with -proxy-id: {}",
            ids.join(", ")
        ))),
    }
}

/// Calls `changed` with a route's answer, and again with each different one. Errors are logged, and it never ends.
pub(crate) async fn follow(client: &Client, path: &str, changed: &(dyn Fn(&Value) -> Result<(), Error> + Sync)) {
    let mut follower = Follower::new(INTERVAL_MIN, BACKOFF, Host::real().random);
    let mut hash = String::new();
    let mut last = None;
    loop {
        let index = follower.seen().unwrap_or(0);
        let query = Query { index, hash: std::mem::take(&mut hash), wait: Some(WAIT), ..Query::default() };
        let answer = within(WAIT + ANSWER_TIMEOUT, client.raw_get(path, &[], &query)).await;
        let index = match answer.and_then(|answer| Ok((answer.index, answer.hash.clone(), json(answer)?))) {
            Ok((index, new_hash, value)) => {
                if last.as_ref() != Some(&value)
                    && let Err(error) = changed(&value)
                {
                    tracing::error!(path, %error, "Ignoring an unusable answer from the agent");
                }
                last = Some(value);
                hash = new_hash;
                Some(index)
            }
            Err(error) => {
                tracing::warn!(path, %error, "Request to the agent failed; retrying");
                None
            }
        };
        follower.advance(index).await;
    }
}
