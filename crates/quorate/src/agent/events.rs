//! What this agent does with user events: filters are matched against its services, and commands of `quorate exec` are
//! run if the configuration allows that.

use std::sync::Arc;

use quorate_agent::Agent;
use quorate_node::{EventReceiver, Handle, OwnService};
use quorate_protocol::Event;
use tracing::info;

use super::remote_exec::RemoteExec;
use quorate_config::Settings;
use quorate_scripts::remote_exec::EVENT;

pub(super) struct Receiver {
    agent: Agent,
    /// `None` if commands from elsewhere are not allowed.
    remote_exec: Option<Arc<RemoteExec>>,
}

impl Receiver {
    pub(super) fn new(settings: &Settings, node: &Handle, agent: &Agent) -> Self {
        let remote_exec = || Arc::new(RemoteExec::new(node, &settings.node.name, agent.guard()));
        Self { agent: agent.clone(), remote_exec: settings.cluster.allows_remote_exec.then(remote_exec) }
    }
}

impl EventReceiver for Receiver {
    fn services(&self) -> Vec<OwnService> {
        let services = self.agent.look(|machine| machine.services().clone());
        let service = |entry: &quorate_agent::machine::ServiceEntry| {
            (entry.service.name.clone(), entry.service.tags.iter().map(|tag| tag.to_string()).collect())
        };
        services.values().map(service).collect()
    }

    fn receive(&self, event: &Event) -> bool {
        if event.name != EVENT {
            return true;
        }
        match &self.remote_exec {
            Some(remote_exec) => remote_exec.start(event),
            None => info!(id = %event.id, "ignoring remote exec event, disabled (disable_remote_exec)"),
        }
        false
    }
}
