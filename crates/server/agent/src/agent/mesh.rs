//! What the agent asks its servers for the sake of proxies: whether there is a mesh, and the central defaults.

use std::time::Duration;

use quorate_base::{Backoff, Follower};
use quorate_protocol::Refusal;
use tokio::sync::oneshot;

use super::Agent;
use crate::definition::{ServiceDefinition, Sidecar};
use crate::error::{AgentError, DefinitionError};
use crate::machine::{DefaultsQuery, Id, Machine};

const BACKOFF: Backoff = Backoff::from_millis(250, 30_000);

/// How long a registration waits for its defaults. Agents accept registrations even without servers.
const DEFAULTS_TIMEOUT: Duration = Duration::from_secs(2);

const NO_MESH: &str = "sidecars need connect { enabled = true } on the servers";

impl Agent {
    /// The handle that registers a sidecar, which may have a token of its own. Fails if there is no mesh.
    pub(super) async fn for_sidecar(&self, parent: &ServiceDefinition, sidecar: &Sidecar) -> Result<Self, AgentError> {
        self.look(|machine| self.may_register_service(machine, parent))?;
        let error = |refusal: Refusal| match refusal {
            Refusal::Denied(denial) => AgentError::Denied(denial.to_string()),
            Refusal::ConnectDisabled => DefinitionError::Other(format!("Connect.SidecarService: {NO_MESH}")).into(),
            _ => AgentError::Servers(refusal.to_string()),
        };
        self.find_mesh().await.map_err(error)?;
        if sidecar.token == parent.token {
            return Ok(self.clone());
        }
        Ok(self.for_client(self.client, self.inner.catalog.permissions(&sidecar.token).await.map_err(error)?))
    }

    async fn find_mesh(&self) -> Result<(), Refusal> {
        if !self.look(Machine::has_mesh) {
            self.inner.catalog.find_mesh().await?;
            // The catalog may have the ports of sidecars that are already running.
            if self.look(Machine::awaits_catalog)
                && let Ok(view) = self.inner.catalog.view(&self.inner.node_name).await
            {
                self.act(|machine, now| machine.inherit(now, &view));
            }
            for (name, error) in self.act(|machine, now| machine.enable_mesh(now)).0 {
                tracing::error!(name, %error, "a definition in the configuration was refused");
            }
        }
        Ok(())
    }

    /// Asks the servers whether they have a mesh, while configuration files have sidecars that wait for one.
    pub(super) async fn watch_for_mesh(self) {
        let mut changes = self.changes();
        let mut backoff = BACKOFF;
        let mut has_warned = false;
        while !self.look(Machine::has_mesh) {
            if !self.look(Machine::awaits_mesh) {
                // The sender is in `self`, so this is never an error.
                let _ = changes.changed().await;
            } else if let Err(refusal) = self.find_mesh().await {
                if refusal == Refusal::ConnectDisabled && !std::mem::replace(&mut has_warned, true) {
                    tracing::warn!("services are registered without their proxies: {NO_MESH}");
                }
                backoff.wait().await;
            }
        }
    }

    /// Gets the defaults of a new proxy, so that its client finds them as soon as the registration is answered.
    pub(super) async fn await_defaults(&self, id: &str) {
        let Some((run, query)) = self.look(|machine| machine.awaited_defaults(id)) else { return };
        let answer = tokio::time::timeout(DEFAULTS_TIMEOUT, self.inner.catalog.defaults(&query, 0)).await;
        let Ok(Ok((_, defaults))) = answer else { return };
        self.act(|machine, _| {
            // The run may have found newer ones by now.
            if machine.awaited_defaults(id).is_some() {
                machine.set_defaults(run, id, defaults);
            }
        });
    }

    pub(super) fn start_following_defaults(&self, run: u64, id: Id, query: DefaultsQuery) {
        let (cancel, cancelled) = oneshot::channel();
        self.cancels().insert(run, cancel);
        let agent = self.clone();
        self.inner.host.spawn(async move {
            tokio::select! {
                () = agent.follow_defaults(run, &id, &query) => {}
                _ = cancelled => {}
            }
        });
    }

    async fn follow_defaults(&self, run: u64, id: &str, query: &DefaultsQuery) {
        let mut follower = Follower::new(BACKOFF.min(), BACKOFF, self.inner.host.random.clone());
        let mut has_warned = false;
        loop {
            let index = match self.inner.catalog.defaults(query, follower.seen().unwrap_or(0)).await {
                Ok((index, defaults)) => {
                    self.act(|machine, _| machine.set_defaults(run, id, defaults));
                    has_warned = false;
                    Some(index.max(1))
                }
                Err(error) => {
                    // Short failures are normal while the agent joins, or the servers elect.
                    let lasts = follower.keeps_failing() && error != Refusal::ConnectDisabled;
                    if lasts && !std::mem::replace(&mut has_warned, true) {
                        tracing::warn!(service = id, %error, "the central defaults of a proxy can't be read");
                    }
                    None
                }
            };
            follower.advance(index).await;
        }
    }
}
