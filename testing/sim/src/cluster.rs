//! The machines of a simulated cluster: starts, breaks and repairs them, and runs the real node on each.

use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use quorate_fakes::{MemoryNetwork, Weather};
use quorate_node::{Handle, LogWriter, start_cluster};
use quorate_protocol::NodeId;
use quorate_state::{FORMAT_BASELINE, FORMAT_NEWEST};
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep};

use crate::host::Life;
use crate::machine::{EndedServer, KeptCluster, Machine, OldDisk, Running, empty_disk};
use crate::roster::Roster;
use crate::settings;

/// The maximum number of servers that a cluster grows to.
const SERVERS_MAX: usize = 5;
/// How long a node that stops gracefully waits for others.
const GRACE: Duration = Duration::from_secs(5);
/// Where releases are mixed, one in this many starts is of the older one.
const OLDER_RELEASE_EVERY: u64 = 8;

pub struct Cluster {
    seed: u64,
    started: Instant,
    /// How many servers form it. More may join them later.
    pub(crate) initial_servers: usize,
    /// Whether its nodes enforce ACLs. None of them runs the first release then, since that can't.
    pub(crate) has_acls: bool,
    /// How long its nodes trust what they know about a token.
    pub(crate) acl_ttl: Duration,
    /// Whether each start picks this release or the last one without the change feed, so that nodes also go back.
    pub(crate) mixes_releases: bool,
    /// Whether no server writes its log on its own task.
    pub(crate) offloads_all_logs: bool,
    /// When a fault last began or ended, except for frozen machines.
    pub(crate) disturbed: Instant,
    pub(crate) weather: Weather,
    /// Whether any direction is cut.
    pub(crate) is_divided: bool,
    pub(crate) network: MemoryNetwork,
    /// The servers that the operator counts on.
    pub(crate) roster: Roster,
    /// What servers knew when they ended.
    pub(crate) ended: Vec<EndedServer>,
    /// A copy that a server may be started on again.
    pub(crate) old_disk: Option<OldDisk>,
    /// Its machines: the initial servers, then the servers that join them, then the client agents.
    pub machines: Vec<Machine>,
}

impl Cluster {
    /// A cluster of machines that are not running yet: the given number of initial servers and client agents, and
    /// perhaps some servers for later.
    pub fn new(seed: u64, initial_servers: usize, clients: usize) -> Self {
        let later = fastrand::Rng::with_seed(seed).usize(..=SERVERS_MAX.saturating_sub(initial_servers) / 2) * 2;
        let servers = initial_servers + later;
        Self {
            seed,
            started: Instant::now(),
            initial_servers,
            has_acls: false,
            acl_ttl: settings::ACL_TTL,
            mixes_releases: false,
            offloads_all_logs: false,
            disturbed: Instant::now(),
            weather: Weather::FAIR,
            is_divided: false,
            network: MemoryNetwork::new(seed),
            roster: Roster::default(),
            ended: Vec::new(),
            old_disk: None,
            machines: (0..servers + clients).map(|position| Machine::new(seed, position, position < servers)).collect(),
        }
    }

    /// The machines with servers.
    pub fn servers(&self) -> impl Iterator<Item = &Machine> {
        self.machines.iter().filter(|machine| machine.is_server)
    }

    /// Starts the initial machines.
    pub async fn begin(&mut self) -> Result<(), String> {
        for position in 0..self.machines.len() {
            if position < self.initial_servers || !self.machines[position].is_server {
                self.start(position).await?;
            }
        }
        Ok(())
    }

    /// Starts the node of a machine that is not running. An error means that it refuses to start. If the power is cut
    /// while it starts, it gives up silently.
    pub async fn start(&mut self, position: usize) -> Result<(), String> {
        self.disturb();
        self.repair_disk(position);
        let servers: Vec<IpAddr> = self.servers().map(|machine| machine.address).collect();
        let initial_servers = self.initial_servers;
        let machine = &mut self.machines[position];
        // A server that needs nobody else must not found a second cluster just because it can't reach the first one.
        let is_initial = position < initial_servers && !(initial_servers == 1 && machine.is_replacement);
        let expected = if is_initial { initial_servers } else { 0 };
        machine.starts += 1;
        let seed = self.seed.wrapping_mul(31) ^ (position as u64) << 32 ^ machine.starts;
        let life = Life::new(seed, &machine.disk, &self.network, machine.address, self.started);
        let lot = life.host.random.number();
        if self.mixes_releases {
            let is_older = lot.is_multiple_of(OLDER_RELEASE_EVERY);
            machine.format_newest = if is_older { FORMAT_BASELINE } else { FORMAT_NEWEST };
        } else if lot.is_multiple_of(2) || self.has_acls {
            // Some get the newer program, either at first or at a restart.
            machine.format_newest = FORMAT_NEWEST;
        }
        let mut config = quorate_node::Config {
            acl: self.has_acls.then(|| settings::acl(self.acl_ttl)),
            // Only a cluster that the older release has started can go back to it.
            format_of_new_cluster: if self.mixes_releases { FORMAT_BASELINE } else { FORMAT_NEWEST },
            ..settings::node(machine, &life)
        };
        if let Some(consensus) = &mut config.consensus {
            machine.offloads_log = self.offloads_all_logs || consensus.log_writer == LogWriter::Offload;
            consensus.log_writer = if machine.offloads_log { LogWriter::Offload } else { LogWriter::Inline };
        }
        let others = settings::others(machine, &life, &servers, expected);
        // Runs in a task of the host, so that everything the start itself spawns belongs to the host, too.
        let (sender, receiver) = oneshot::channel();
        let host = life.host.clone();
        life.host.spawn(async move {
            let _ = sender.send(start_cluster(config, others, Vec::new(), &host).await);
        });
        match receiver.await {
            Ok(Ok((node, others))) => {
                machine.running = Some(Running { life, node, others: Some(others) });
                Ok(())
            }
            Ok(Err(error)) if life.is_alive() => Err(format!("{} refuses to start: {error}", machine.name)),
            _ => {
                life.end();
                machine.disk.crash();
                Ok(())
            }
        }
    }

    /// Ends a machine immediately, whatever it is doing. Anything unsynced may be lost.
    pub async fn lose_power(&mut self, position: usize) {
        self.disturb();
        let machine = &mut self.machines[position];
        if let Some(running) = machine.running.take() {
            self.ended.extend(EndedServer::of(&running.node));
            running.life.end();
            // The runtime drops aborted tasks when their turn comes.
            tokio::task::yield_now().await;
            machine.disk.crash();
        }
    }

    /// Crashes a node as a power loss would, but leaves its machine up, so connections are refused.
    pub async fn kill(&mut self, position: usize) {
        self.lose_power(position).await;
        self.network.switch_on(self.machines[position].address, Arc::new(AtomicBool::new(true)));
    }

    /// Makes a node stop gracefully, or even leave its cluster. Its machine is off afterwards.
    pub fn stop(&mut self, position: usize, leaves: bool) {
        self.disturb();
        if leaves {
            self.roster.retire(self.machines[position].id);
        }
        let Some(Running { life, node, others }) = &mut self.machines[position].running else { return };
        let Some(mut others) = others.take() else { return };
        let node = node.clone();
        let power = life.power();
        life.host.spawn(async move {
            node.hand_over().await;
            if leaves {
                others.leave(&node, GRACE).await;
            }
            others.stop(GRACE).await;
            node.shutdown().await;
            power.store(false, Ordering::Release);
        });
    }

    /// Replaces a machine with an empty one, unless the cluster can't afford to lose it.
    pub async fn replace(&mut self, position: usize) {
        if !self.can_lose(position) {
            return;
        }
        self.lose_power(position).await;
        let machine = &mut self.machines[position];
        self.roster.retire(machine.id);
        let id = machine.id.as_u128() + (1 << 8);
        machine.id = NodeId::from_u128(id);
        machine.disk = empty_disk(self.seed ^ id as u64);
        machine.cluster = KeptCluster::default();
        machine.is_replacement = true;
    }

    /// Whether the other servers that are running are a majority of every membership that is in force or about to be.
    /// Nobody promises that a cluster survives the loss of half of its voters.
    pub(crate) fn can_lose(&self, position: usize) -> bool {
        let lost = &self.machines[position];
        let running = || self.servers().filter(|server| server.node().is_some());
        let intact = running().filter(|server| !server.lacks_its_past());
        let others = intact.map(|server| server.id).filter(|id| *id != lost.id).collect();
        let mut memberships = running().filter_map(Machine::node).flat_map(Handle::memberships).peekable();
        !lost.is_server || memberships.peek().is_some() && memberships.all(|it| it.is_majority(&others))
    }

    /// Crashes the machines whose power was cut or whose node stopped for good.
    pub async fn crash_dead(&mut self) {
        let ended = |machine: &Machine| {
            let running = machine.running.as_ref();
            running.is_some_and(|running| !running.life.is_alive() || running.node.status().fatal.is_some())
        };
        let positions: Vec<_> = (0..self.machines.len()).filter(|position| ended(&self.machines[*position])).collect();
        for position in positions {
            self.lose_power(position).await;
        }
    }

    /// Restarts the nodes that still have the older program with the newer one, one after the other.
    pub async fn upgrade(&mut self) -> Result<(), String> {
        self.mixes_releases = false;
        for position in 0..self.machines.len() {
            if self.machines[position].format_newest < FORMAT_NEWEST {
                self.lose_power(position).await;
                self.machines[position].format_newest = FORMAT_NEWEST;
                self.start(position).await?;
            }
        }
        Ok(())
    }

    /// Waits until no node is stopping any more.
    pub async fn finish_stops(&mut self) {
        let is_stopping = |machine: &Machine| machine.running.as_ref().is_some_and(|running| running.others.is_none());
        while self.machines.iter().any(is_stopping) {
            sleep(Duration::from_millis(100)).await;
            self.crash_dead().await;
        }
    }

    /// The positions of the machines that are not running.
    pub fn down(&self) -> Vec<usize> {
        (0..self.machines.len()).filter(|position| self.machines[*position].running.is_none()).collect()
    }
}
