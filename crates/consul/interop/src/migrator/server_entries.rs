//! The service `consul` after a move back. The uploaded catalog lists Quorate's servers under it. Consul's leader would
//! add its own servers only a minute later, and never remove ours, which it takes for client agents.

use std::net::SocketAddr;
use std::time::Duration;

use quorate_node::extension::SendError;
use quorate_protocol::{Consistency, HealthQuery, Instance, Query, calls};
use quorate_state::{Deregistration, Operation, Registration, SERVER_SERVICE};
use tokio::time::{sleep, timeout};

use super::Migrator;

/// Requests are held meanwhile. Consul's leader takes writes again within a fraction of this after a restore.
const TIMEOUT: Duration = Duration::from_secs(3);
const RETRY: Duration = Duration::from_millis(50);

impl Migrator {
    /// The writes that make the service list Consul's servers again after the upload. Call this before it.
    pub(super) async fn server_entries(&self, leader: SocketAddr) -> Result<Vec<Operation>, SendError> {
        let leader = self.consul_server(leader);
        let query = Query::Health(HealthQuery { service: SERVER_SERVICE.into(), ..HealthQuery::default() }.into());
        let read = calls::read(query, Consistency::Default).by(self.caller.clone());
        let answered = read.via(|request| self.consul.ask(&leader, request)).await?;
        let theirs = answered.content().health()?;
        let state = self.internals().store().snapshot();
        let ours = state.instances(SERVER_SERVICE).map(|(_, service)| service);
        let removals = ours.filter(|service| theirs.iter().all(|it| it.node.name != service.node)).map(|service| {
            let node = service.node.clone();
            let service_id = service.id.clone();
            Operation::Deregister(Deregistration { node, service_id, ..Deregistration::default() })
        });
        Ok(theirs.iter().map(registration).chain(removals).collect())
    }

    /// Consul has all data by now, so a failure here doesn't call the move off.
    pub(super) async fn write_server_entries(&self, leader: SocketAddr, operations: Vec<Operation>) {
        let leader = self.consul_server(leader);
        let mut last_error = None;
        let write_all = async {
            for operation in operations {
                let write = calls::commit(operation).by(self.caller.clone());
                while let Err(error) = write.clone().via(|request| self.consul.ask(&leader, request)).await {
                    last_error = Some(error.to_string());
                    sleep(RETRY).await;
                }
            }
        };
        if timeout(TIMEOUT, write_all).await.is_err() {
            tracing::warn!(error = last_error, "the service consul may not list Consul's servers for a minute");
        }
    }
}

fn registration(Instance { node, service, checks }: &Instance) -> Operation {
    Operation::Register(Box::new(Registration {
        node: (**node).clone(),
        service: Some((**service).clone()),
        checks: checks.iter().map(|check| (**check).clone()).collect(),
        ..Registration::default()
    }))
}
