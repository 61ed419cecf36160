//! A client agent in a pool of Consul follows the status of a migration. It keeps one call waiting at one of
//! Quorate's servers, and each call reports how far the agent has come.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use quorate_base::{Backoff, Host};
use quorate_gossip::Gossip;
use quorate_node::extension::{Connections, Internals, Started};
use quorate_protocol::migration::{MigrationReply, MigrationRequest, Report};
use quorate_protocol::tags::Standing;
use quorate_state::{MigrationStatus, Phase};
use tokio::time::timeout;
use tracing::{info, warn};

use super::reports::{ask, status_wait};
use super::{file, index_min};
use crate::error::MigrationError;
use crate::lan::Rules;
use crate::lan::back_marker::Marker;
use crate::lan::handed_back::{self, HandedBack};
use crate::members::{live_consul_servers, live_successors};
use crate::route::{ConsulRoute, Position};

/// It starts short, because requests may be held meanwhile.
const BACKOFF: Backoff = Backoff::from_millis(20, 1_000);
/// How long a call may take beyond its wait.
const TIMEOUT: Duration = Duration::from_secs(2);

const NO_SERVER: &str = "the pool has no server of Quorate, and nothing shows a move back; if there was one, \
                         delete gossip/migration.json in this agent's data directory and restart it";

/// See the module's description.
pub(crate) struct Follower {
    host: Host,
    reset_outage: Box<dyn Fn() + Send + Sync>,
    connections: Arc<Connections>,
    consul: Arc<ConsulRoute>,
    gossip: Gossip,
    rules: Arc<Rules>,
    directory: Option<PathBuf>,
    /// The latest status that is safe on disk: after a restart, this agent would use the servers that it names.
    durable: MigrationStatus,
    /// The epoch of the last answer, unless something has failed since.
    seen: Option<u64>,
    is_finished: bool,
}

impl Follower {
    pub(crate) fn new(
        started: &Started,
        consul: Arc<ConsulRoute>,
        rules: Arc<Rules>,
        directory: Option<PathBuf>,
    ) -> Self {
        let durable = consul.switch.position().status;
        rules.set_handed_back(HandedBack::of(durable));
        Self {
            host: started.node.host().clone(),
            reset_outage: Internals::of(&started.node).outage_reset(),
            connections: started.connections.clone(),
            durable,
            consul,
            gossip: started.gossip.clone(),
            rules,
            directory,
            seen: None,
            is_finished: false,
        }
    }

    /// Ends with the migration or with the pool.
    pub(crate) async fn run(self) {
        let consul = self.consul.clone();
        let rules = self.rules.clone();
        let mut pool = self.gossip.changes();
        tokio::select! {
            biased;
            () = async { while pool.changed().await.is_ok() {} } => {}
            () = self.keep_asking() => rules.finish_migration(),
            () = index_min::keep_checking(&consul) => {}
        }
    }

    async fn keep_asking(mut self) {
        let mut backoff = BACKOFF;
        let mut is_reported = false;
        while !self.is_finished {
            // Empty servers don't know Consul's CA yet, and might refuse this agent's certificate.
            self.consul
                .switch
                .until(|now| {
                    now.announced > Some(Standing::Empty) || now.status.phase.is_at_quorate() && now.consul_servers > 0
                })
                .await;
            let stepped = match self.missed_move_back().await {
                Some(status) => self.adopt(status).await,
                None => self.step().await,
            };
            let Err(problem) = stepped else {
                backoff.reset();
                is_reported = false;
                continue;
            };
            if backoff.is_at_max() && !std::mem::replace(&mut is_reported, true) {
                warn!(%problem, "this agent can't follow the migration, and keeps using the same servers");
            }
            self.seen = None;
            backoff.wait().await;
        }
        info!("the migration is finished");
    }

    /// What other agents or Consul's data say counts only if none of Quorate's servers is left to ask, or if one that missed the move
    /// back keeps this agent away from Consul.
    async fn missed_move_back(&self) -> Option<MigrationStatus> {
        let Position { status: known, announced, .. } = self.consul.switch.position();
        let back = || handed_back::announced(&self.gossip, known);
        match (known.phase, announced) {
            (Phase::Consul, Some(Standing::Serving(epoch))) if epoch > known.epoch => {
                back().filter(|it| it.epoch > epoch)
            }
            (phase, _) if phase.is_at_quorate() && live_successors(&self.gossip).next().is_none() => match back() {
                Some(status) => Some(status),
                None => self.read_marker().await?.status_after(known),
            },
            _ => None,
        }
    }

    async fn read_marker(&self) -> Option<HandedBack> {
        for server in live_consul_servers(&self.gossip) {
            let marker = Marker { consul: &*self.consul.transport, server: &server };
            if let Ok(Some(handed_back)) = timeout(TIMEOUT, marker.read()).await {
                return Some(handed_back);
            }
        }
        None
    }

    async fn adopt(&mut self, status: MigrationStatus) -> Result<(), MigrationError> {
        self.follow(self.consul.switch.position().status, status)?;
        self.keep(status).await
    }

    /// Reports, and waits until there is an answer or something new to report.
    async fn step(&mut self) -> Result<(), MigrationError> {
        let switch = &self.consul.switch;
        let position @ Position { consul_servers, .. } = switch.position();
        let is_drained = position.is_holding() && !switch.has_writes();
        let report = Report { epoch: self.durable.epoch, is_drained, consul_servers };
        let status = tokio::select! {
            biased;
            status = self.ask(report, position.status.phase) => status?,
            () = switch.drained(), if position.is_holding() && !is_drained => return Ok(()),
            () = switch.until(|now| now.consul_servers != consul_servers) => return Ok(()),
        };
        let Some(mut status) = status else {
            self.is_finished = true;
            // This agent may have missed the switch itself.
            return self.follow(position.status, MigrationStatus { phase: Phase::Quorate, ..position.status });
        };
        self.seen = Some(status.epoch);
        if !status.phase.is_at_quorate() {
            // These may be new servers, which know nothing of an earlier move back.
            status.index_min = status.index_min.max(position.status.index_min);
        }
        self.follow(position.status, status)?;
        switch.confirm();
        self.keep(status).await
    }

    /// `None` if the migration is finished.
    async fn ask(&self, report: Report, phase: Phase) -> Result<Option<MigrationStatus>, MigrationError> {
        let (id, server) = self.connections.own_server().ok_or(NO_SERVER)?;
        let at_most = TIMEOUT + self.seen.map_or(Duration::ZERO, |_| status_wait(phase));
        let request = MigrationRequest::Follow { seen: self.seen, report };
        let problem = match ask(&self.connections, id, &server, request, at_most).await {
            Ok(MigrationReply::Status(status)) => return Ok(Some(status)),
            Ok(MigrationReply::Finished) => return Ok(None),
            Ok(MigrationReply::Reports(_) | MigrationReply::Unsupported(_)) => "it answered something else".into(),
            Err(problem) => problem,
        };
        self.connections.avoid_own(id);
        Err(format!("{}: {problem}", server.name).into())
    }

    /// Calls take turns and a leader confirms each answer, so the last one has the highest epoch. The exception is a
    /// cluster that was started afresh, which must not send this agent back to Consul.
    fn follow(&self, old: MigrationStatus, new: MigrationStatus) -> Result<(), MigrationError> {
        if old.phase.is_at_quorate() && !new.phase.is_at_quorate() && new.index_min <= old.index_min {
            return Err("Quorate's servers have lost their data, and have not handed it back to Consul".into());
        }
        if new.phase != old.phase {
            match new.phase {
                Phase::ToQuorate | Phase::ToConsul => {
                    info!(epoch = new.epoch, "holding requests while the servers change")
                }
                Phase::Quorate => info!(epoch = new.epoch, "using Quorate's servers"),
                Phase::Consul => info!(epoch = new.epoch, "using Consul's servers"),
            }
            // Failures of the old servers must not shorten the wait for the new ones.
            if new.phase.origin() != old.phase.origin() {
                (self.reset_outage)();
            }
        }
        self.consul.switch.set_status(new);
        Ok(())
    }

    async fn keep(&mut self, status: MigrationStatus) -> Result<(), MigrationError> {
        let lasting = |status: MigrationStatus| (status.phase.origin(), status.index_min);
        if let Some(directory) = self.directory.clone().filter(|_| lasting(status) != lasting(self.durable)) {
            let disk = self.host.disk.clone();
            let saved = self.host.offload(move || file::save(&*disk, &directory, status)).await;
            saved.ok_or("this agent is stopping")?.map_err(MigrationError::Save)?;
        }
        if lasting(status) != lasting(self.durable) {
            self.rules.set_handed_back(HandedBack::of(status));
        }
        self.durable = status;
        Ok(())
    }
}
