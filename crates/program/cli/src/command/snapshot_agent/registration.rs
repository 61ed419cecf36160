//! The snapshot agent's service and checks. They are only for monitoring: snapshots go on if they can't be registered.

use std::time::Duration;

use quorate_api::client::{Client, Error};
use quorate_base::Host;
use quorate_config::definitions::SNAPSHOT_CHECK;
use quorate_config::snapshot_agent::Settings;
use quorate_state::CheckStatus;
use serde_json::json;
use tokio::sync::watch;

use super::health::Health;
use crate::command::session::while_it_lives;

/// How often the checks are renewed. Their TTL lets two renewals fail.
const HEARTBEAT: Duration = Duration::from_secs(10);
const CHECK_TTL: &str = "35s";

pub(super) struct Registration<'a> {
    settings: &'a Settings,
    id: String,
}

impl<'a> Registration<'a> {
    pub(super) fn new(settings: &'a Settings) -> Self {
        Self { settings, id: format!("{}:{}", settings.service, Host::real().random.uuid()) }
    }

    /// Keeps the service registered until the sender is dropped. Only a leader has a health to report.
    pub(super) async fn maintain(&self, client: &Client, mut health: watch::Receiver<Option<Health>>) {
        // `None` if it is unknown what the agent has.
        let mut has_saving_check = None;
        loop {
            let saving = health.borrow_and_update().clone();
            let is_registered = has_saving_check.take() == Some(saving.is_some());
            let publish = async {
                if is_registered && self.renew(client, saving.as_ref()).await.is_ok() {
                    return Ok(());
                }
                self.register(client, saving.as_ref()).await?;
                self.renew(client, saving.as_ref()).await
            };
            match while_it_lives(publish).await {
                Some(Ok(())) => has_saving_check = Some(saving.is_some()),
                Some(Err(error)) => tracing::warn!(%error, "Can't register the service"),
                None => tracing::warn!("Can't register the service: the agent does not answer"),
            }
            if let Ok(Err(_)) = tokio::time::timeout(HEARTBEAT, health.changed()).await {
                return;
            }
        }
    }

    pub(super) async fn remove(&self, client: &Client) {
        if let Some(Err(error)) = while_it_lives(client.agent_service_deregister(&self.id)).await {
            tracing::warn!(%error, "Can't deregister the service");
        }
    }

    async fn register(&self, client: &Client, saving: Option<&Health>) -> Result<(), Error> {
        let check = |id: &str, name: &str, status: &str| {
            let id = self.check_id(id);
            json!({ "CheckID": id, "Name": name, "TTL": CHECK_TTL, "Status": status })
        };
        let mut checks = vec![check("alive", "Consul Snapshot Agent Alive", "passing")];
        if self.settings.deregister_after.0 > 0 {
            checks[0]["DeregisterCriticalServiceAfter"] = self.settings.deregister_after.to_string().into();
        }
        checks.extend(saving.map(|it| check("saving", SNAPSHOT_CHECK, it.status.as_str())));
        let service = json!({ "ID": self.id, "Name": self.settings.service, "Checks": checks }).to_string();
        let parameters = [("replace-existing-checks", "true")];
        client.raw_put("/v1/agent/service/register", &parameters, service.into()).await?.success().map(drop)
    }

    async fn renew(&self, client: &Client, saving: Option<&Health>) -> Result<(), Error> {
        if let Some(saving) = saving {
            client.agent_check_update(&self.check_id("saving"), &saving.update()).await?;
        }
        let alive = Health { status: CheckStatus::Passing, output: String::new() };
        client.agent_check_update(&self.check_id("alive"), &alive.update()).await
    }

    fn check_id(&self, check: &str) -> String {
        format!("{}:{check}", self.id)
    }
}
