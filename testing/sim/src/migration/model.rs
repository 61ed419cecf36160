//! A model of Consul's three servers, with what makes a move hard: a deposed leader that doesn't know it, a follower that
//! lags, and a restore that lands long after its sender has gone.

use std::net::SocketAddr;
use std::time::Duration;

use quorate_protocol::migration::{Depth, Finding, RaftPeer, RaftView};
use quorate_state::{Changes, Command, Operation, Response, State};
use tokio::time::Instant;

pub(super) const SERVERS: usize = 3;
/// How long a leader without a quorum goes on believing that it leads, as in Consul.
const LEASE: Duration = Duration::from_millis(2_500);
/// How long the last follower takes to install a snapshot.
const INSTALL_TIME: Duration = Duration::from_millis(400);

pub(super) fn address(server: usize) -> SocketAddr {
    ([10, 0, 1, server as u8 + 1], 8300).into()
}

pub(super) fn server_at(address: SocketAddr) -> usize {
    (0..SERVERS).find(|server| self::address(*server) == address).expect("only Consul's servers are asked")
}

/// What one server has on its disk.
#[derive(Clone, Default)]
pub(super) struct Log {
    pub(super) state: State,
    pub(super) index: u64,
    term: u64,
}

#[derive(Default)]
pub(super) struct Consul {
    /// How often the data directories were emptied.
    pub(super) generation: u64,
    /// Whether these servers were started again after a switch. The programs that used them directly have moved on.
    pub(super) is_retired: bool,
    pub(super) logs: [Log; SERVERS],
    pub(super) is_running: [bool; SERVERS],
    /// The server that the other two can't reach, and until when.
    pub(super) isolated: Option<(usize, Instant)>,
    /// The states that were uploaded, and when each is restored.
    pub(super) uploads: Vec<(Instant, State)>,
    /// The members of the pool that the leader knows.
    pub(super) members: Vec<String>,
    leader: usize,
    leases: [Option<Instant>; SERVERS],
}

impl Consul {
    pub(super) fn empty_directories(&mut self) {
        *self = Self { generation: self.generation + 1, ..Self::default() };
    }

    pub(super) fn peer(&self, server: usize) -> RaftPeer {
        let id = uuid::Uuid::from_u64_pair(self.generation + 1, server as u64).to_string();
        RaftPeer { id, name: format!("consul-{}-{server}", self.generation), address: address(server), is_voter: true }
    }

    fn quorum(&self) -> Vec<usize> {
        let isolated = self.isolated.filter(|(_, until)| Instant::now() < *until).map(|(server, _)| server);
        let connected: Vec<_> = (0..SERVERS).filter(|it| self.is_running[*it] && Some(*it) != isolated).collect();
        if connected.len() > SERVERS / 2 { connected } else { Vec::new() }
    }

    /// Elects, restores and replicates, as far as there is a quorum.
    pub(super) fn settle(&mut self) {
        let quorum = self.quorum();
        let now = Instant::now();
        let Some(best) = quorum.iter().copied().max_by_key(|it| self.logs[*it].index) else { return };
        if !quorum.contains(&self.leader) || !self.leads(self.leader) {
            self.leader = best;
            self.logs[best].term += 1;
            self.logs[best].index += 1;
        }
        if let Some(due) = self.uploads.iter().position(|(at, _)| *at <= now) {
            let log = &mut self.logs[self.leader];
            log.state = self.uploads.remove(due).1;
            log.index = log.index.max(log.state.index()) + 1;
            self.isolated = Some(((self.leader + 1) % SERVERS, now + INSTALL_TIME));
        }
        for server in self.quorum() {
            self.logs[server] = self.logs[self.leader].clone();
            self.leases[server] = (server == self.leader).then_some(now + LEASE);
        }
    }

    fn leads(&self, server: usize) -> bool {
        self.leases[server].is_some_and(|until| Instant::now() < until)
    }

    /// Whether a server can get something committed.
    pub(super) fn has_leader(&mut self, server: usize) -> bool {
        self.settle();
        self.quorum().contains(&server)
    }

    /// `None` if this server has no leader.
    pub(super) fn commit(&mut self, server: usize, operation: Operation) -> Option<Response> {
        self.has_leader(server).then(|| {
            let log = &mut self.logs[self.leader];
            log.index += 1;
            let response = log.state.apply(log.index, Command::new(0, operation), &mut Changes::default());
            self.settle();
            response
        })
    }

    pub(super) fn examine(&mut self, server: usize, depth: Depth) -> Finding {
        if !self.is_running[server] {
            return Finding::Stopped;
        }
        if !self.has_leader(server) && depth > Depth::Local {
            return Finding::Unknown("No cluster leader".to_owned());
        }
        let Log { state, index, term } = &self.logs[server];
        Finding::Running(RaftView {
            leads: self.leads(server),
            last_term: *term,
            last_index: *index,
            peers: (0..SERVERS).map(|server| self.peer(server)).collect(),
            nodes: self.members.iter().cloned().chain(state.nodes().map(|node| node.name.clone())).collect(),
            has_data: state.key_count() > 0,
            datacenters: vec!["dc1".to_owned()],
            acl_source: None,
            replication_error: None,
        })
    }
}
