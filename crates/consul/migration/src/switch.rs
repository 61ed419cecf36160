//! From Consul's servers to Quorate's: try the stop command, hold, fence, copy, release.

use std::net::SocketAddr;
use std::slice;
use std::time::Duration;

use futures_util::future::join_all;
use quorate_protocol::migration::{Depth, Finding, Kind, Overview, Participant, RaftPeer, RaftView};
use quorate_state::Phase;
use tokio::time::{Instant, sleep};

use crate::check::{consul_leader, examine_all, view};
use crate::cluster::{Cluster, Error, Snapshot, Step};
use crate::fence::{self, Fence};
use crate::listing::listed;
use crate::obstacles::{is_live, names};
use crate::run::{AGENTS_TIMEOUT, Outcome, POLL_INTERVAL, Run};

/// How long a server may outlive its stop command. A killed process closes its port in a fraction of that.
const EXIT_TIMEOUT: Duration = Duration::from_secs(2);

impl<C: Cluster> Run<'_, C> {
    /// Moves the cluster to Quorate's servers, from wherever an earlier run ended. After an error, call [`Self::release`].
    pub async fn switch(&mut self) -> Result<Outcome, Error> {
        let mut overview = self.cluster.overview().await?;
        match overview.phase {
            Phase::Consul | Phase::ToQuorate => {}
            Phase::Quorate => return self.conclude(overview.epoch, Fence::from_note(&overview.note), None).await,
            Phase::ToConsul => {
                return Err(Error::Obstacles(vec![
                    "the cluster is moving back; finish or abort that first".to_owned(),
                ]));
            }
        }
        let resumed = self.resumable(&overview).await?;
        if let Some(fence) = &resumed {
            // The run that stopped them has compared their settings.
            overview.members.retain(|member| fence.spare.iter().all(|spare| spare.address != member.address));
        }
        // While Consul has no quorum, nothing is worth waiting for.
        let has_quorum = match &resumed {
            Some(fence) => self.running(&fence.partners).await?.len() == fence.partners.len(),
            None => true,
        };
        let locks = if has_quorum { self.require_ready(&overview).await? } else { Vec::new() };
        // An earlier run that is in its second hold, or has gone further, has tried the stop command.
        let is_tried = resumed.is_some() && overview.phase.is_moving() || !has_quorum;
        let (epoch, fence) = match resumed {
            Some(fence) => (overview.epoch, fence),
            None => self.stop_spare(&overview).await?,
        };
        if !is_tried {
            self.try_stop_command(&fence).await?;
        }
        if !has_quorum {
            self.cluster.show(Step::Fence);
        }

        self.cluster.show(Step::Hold);
        let began = Instant::now();
        let epoch = self.advance(epoch, Phase::ToQuorate, fence.to_note()).await?;
        if has_quorum {
            self.drain(epoch).await?;
            // Without an answer, all of them get a lock delay, which is safe.
            let _ = self.cluster.find_lock_delays(epoch, fence.survivor.address, locks).await;
            self.cluster.show(Step::Fence);
        }
        self.stop(&fence.partners).await?;
        if has_quorum && fence.spare.is_empty() {
            // The stop command has not been tried yet.
            self.require_no_restart(&fence.partners).await?;
        }
        self.copy(epoch, &fence).await?;

        self.cluster.show(Step::Release);
        let epoch = self.advance(epoch, Phase::Quorate, fence.to_note()).await?;
        self.conclude(epoch, Some(fence), Some(began.elapsed())).await
    }

    /// The fence of an earlier run, if it still stands.
    async fn resumable(&self, overview: &Overview) -> Result<Option<Fence>, Error> {
        let Some(fence) = Fence::from_note(&overview.note) else { return Ok(None) };
        Ok(self.stands(&fence).await?.then_some(fence))
    }

    async fn stands(&self, fence: &Fence) -> Result<bool, Error> {
        let survivor = self.cluster.examine(fence.survivor.address, Depth::Local).await?;
        Ok(matches!(survivor, Finding::Running(view) if fence.verify(&view).is_ok())
            && self.running(&fence.spare).await?.is_empty())
    }

    /// Leaves Consul with a bare majority, during a hold of its own. Returns the epoch after that hold.
    async fn stop_spare(&mut self, overview: &Overview) -> Result<(u64, Fence), Error> {
        self.cluster.show(Step::Hold);
        let epoch = self.advance(overview.epoch, Phase::ToQuorate, String::new()).await?;
        self.drain(epoch).await?;
        let fence = self.narrow(overview).await?;
        Ok((self.advance(epoch, Phase::Consul, fence.to_note()).await?, fence))
    }

    /// Makes sure that the spare servers stay down, while Consul serves.
    async fn try_stop_command(&self, fence: &Fence) -> Result<(), Error> {
        self.require_no_restart(&fence.spare).await?;
        if !self.stands(fence).await? {
            return Err(Error::Failed("Consul's servers have changed meanwhile".to_owned()));
        }
        Ok(())
    }

    /// Waits until no agent has a write under way, which would fail when its server stops.
    async fn drain(&self, epoch: u64) -> Result<(), Error> {
        let is_busy = |member: &Participant| {
            is_live(member, Kind::QuorateAgent) && !member.report.is_some_and(|it| it.epoch == epoch && it.is_drained)
        };
        let overview = self.watch(AGENTS_TIMEOUT, |it| it.epoch != epoch || !it.members.iter().any(is_busy)).await?;
        if overview.epoch != epoch {
            return Err(Error::Failed("the switch was called off, or a different run took it over".to_owned()));
        }
        match names(&overview, &is_busy) {
            Some(names) => Err(Error::Failed(format!("these agents did not hold their requests in time: {names}"))),
            None => Ok(()),
        }
    }

    /// Stops the spare servers, and has the leader prove that it still leads.
    async fn narrow(&self, overview: &Overview) -> Result<Fence, Error> {
        let leader = consul_leader(self.cluster, overview).await.map_err(|error| Error::Failed(error.to_string()))?;
        let peers = view(self.cluster, leader, Depth::Local).await?.peers;
        let running = self.running(&peers).await?;
        let spare = fence::spare(leader, &peers, &running);
        self.stop(&spare).await?;
        let confirmed = view(self.cluster, leader, Depth::Confirmed).await?;
        // The partners would leave, too, and the survivor would be a quorum by itself.
        let stopped = spare.iter().filter(|it| running.contains(&it.address));
        let left = stopped.filter(|it| confirmed.peers.iter().all(|peer| peer.id != it.id));
        if let Some(names) = listed(left.map(|it| &it.name)) {
            return Err(Error::Failed(format!("{names}: {}", fence::SHRUNK)));
        }
        Fence::new(leader, &confirmed, spare)
    }

    /// Restores the survivor's last state into Quorate's servers.
    async fn copy(&self, epoch: u64, fence: &Fence) -> Result<(), Error> {
        let snapshot = self.last_snapshot(fence).await?;
        self.cluster.show(Step::Restore(snapshot.index));
        self.cluster.restore(epoch, snapshot.archive).await?;
        // A service manager may have restarted a server meanwhile.
        self.prove(fence).await.map(drop)
    }

    async fn last_snapshot(&self, fence: &Fence) -> Result<Snapshot, Error> {
        let RaftPeer { name, address, .. } = &fence.survivor;
        self.cluster.show(Step::Save(name.clone()));
        let before = self.prove(fence).await?;
        let mut snapshot = self.cluster.save_consul(*address).await?;
        if snapshot.index >= before.last_index {
            return Ok(snapshot);
        }
        // A partner's last answer may still be on its way, and commit the rest of the log.
        self.cluster.show(Step::AwaitStepDown(name.clone()));
        let deadline = Instant::now() + self.options.timeout;
        while self.prove(fence).await?.leads {
            if Instant::now() >= deadline {
                return Err(Error::Failed(format!("{name} still leads, so some other Consul server must be running")));
            }
            sleep(POLL_INTERVAL).await;
        }
        // What was committed last is acknowledged when it is applied, which a snapshot can overtake. The log is finite.
        loop {
            let earlier = snapshot.index;
            snapshot = self.cluster.save_consul(*address).await?;
            if snapshot.index <= earlier || snapshot.index >= before.last_index {
                return fence.verify_snapshot(snapshot.index).map(|()| snapshot);
            }
        }
    }

    /// Checks that the fence is closed, and returns what the survivor says after that.
    async fn prove(&self, fence: &Fence) -> Result<RaftView, Error> {
        let running = self.running(&fence.others().cloned().collect::<Vec<_>>()).await?;
        if let Some(names) = listed(fence.others().filter(|it| running.contains(&it.address)).map(|it| &it.name)) {
            return Err(Error::Failed(format!("{names} may be running again; the stop command must prevent restarts")));
        }
        let view = view(self.cluster, fence.survivor.address, Depth::Local).await?;
        fence.verify(&view)?;
        Ok(view)
    }

    /// Stops the survivor, which would go on answering stale reads, and makes sure that no server comes back.
    async fn conclude(
        &mut self,
        mut epoch: u64,
        fence: Option<Fence>,
        held: Option<Duration>,
    ) -> Result<Outcome, Error> {
        if let Some(fence) = fence {
            self.stop(slice::from_ref(&fence.survivor)).await?;
            self.keep_stopped(&Vec::from_iter(fence.others().chain([&fence.survivor]).cloned())).await?;
            epoch = self.advance(epoch, Phase::Quorate, String::new()).await?;
        }
        Ok(Outcome { held, unaware: self.await_agents(epoch).await? })
    }

    /// Those of these servers that are not known to have stopped.
    pub(crate) async fn running(&self, servers: &[RaftPeer]) -> Result<Vec<SocketAddr>, Error> {
        let findings = servers.iter().zip(examine_all(self.cluster, servers).await?);
        Ok(findings.filter(|(_, finding)| *finding != Finding::Stopped).map(|(server, _)| server.address).collect())
    }

    /// Also runs the command for a server that is down already, since it may be about to restart.
    pub(crate) async fn stop(&self, servers: &[RaftPeer]) -> Result<(), Error> {
        let Some(names) = listed(servers.iter().map(|server| &server.name)) else { return Ok(()) };
        self.cluster.show(Step::Stop(names));
        join_all(servers.iter().map(|server| self.stop_one(server))).await.into_iter().collect()
    }

    async fn stop_one(&self, server: &RaftPeer) -> Result<(), Error> {
        self.cluster.stop(server).await?;
        let deadline = Instant::now() + EXIT_TIMEOUT;
        loop {
            let state = match self.cluster.examine(server.address, Depth::Local).await? {
                Finding::Stopped => return Ok(()),
                Finding::Running(_) => "it still runs".to_owned(),
                Finding::Unknown(reason) => format!("{} does not refuse connections: {reason}", server.address),
            };
            if Instant::now() >= deadline {
                return Err(Error::Failed(format!("the stop command for {} succeeded, but {state}", server.name)));
            }
            sleep(POLL_INTERVAL).await;
        }
    }
}

#[cfg(test)]
mod tests;
