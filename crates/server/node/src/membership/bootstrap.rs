//! Carries out what [`formation`](super::formation) decides: asks the initial servers, and writes the first membership.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use quorate_base::panics::OrAbort as _;
use quorate_base::throttle::LogThrottle;
use quorate_consensus::BootstrapError;
use quorate_gossip::Gossip;
use tokio::time::Instant;
use tracing::{error, info, warn};
use uuid::Uuid;

use super::connections::Connections;
use super::formation::{Agreement, InitialServers, Prospect, has_bootstrapped, prospect, salted};
use super::identity::ClusterId;
use crate::routing::calls::BOOTSTRAP;
use crate::routing::members::{self, Own, Server};
use crate::server::Server as LocalServer;

/// How long an initial server may take to answer.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(1);
/// The pause before retrying when not all initial servers agreed.
const RETRY: Duration = Duration::from_millis(100);
/// How long the others wait for the first server's log before they write the same membership. The first server may
/// have stopped right after starting.
const FIRST_LOG_TIMEOUT: Duration = Duration::from_secs(2);
/// How often a server that stays unreachable is logged.
const LOG_INTERVAL: Duration = Duration::from_secs(10);
/// How often the others check for the first server's log.
const LOOK: Duration = Duration::from_millis(50);

/// A new server's part in forming a cluster.
pub(crate) struct Bootstrap {
    own: Uuid,
    /// Whether this server would have the same id after the loss of its disk.
    is_id_fixed: bool,
    is_read_replica: bool,
    cluster: Arc<ClusterId>,
    agreement: Mutex<Agreement>,
    has_formed: AtomicBool,
    started: Instant,
    unreachable: LogThrottle<Uuid>,
}

impl Bootstrap {
    pub(crate) fn new(own: &Own, is_id_fixed: bool, cluster: Arc<ClusterId>) -> Self {
        let is_read_replica = own.server.is_some_and(|server| server.is_read_replica);
        Self {
            own: own.id,
            is_id_fixed,
            is_read_replica,
            cluster,
            agreement: Mutex::default(),
            has_formed: AtomicBool::new(false),
            started: Instant::now(),
            unreachable: LogThrottle::new(LOG_INTERVAL),
        }
    }

    /// Whether this server agrees that these initial servers form a cluster.
    pub(crate) fn agree(&self, node: &LocalServer, initial: &[Uuid]) -> bool {
        let mut agreement = self.agreement.lock().or_abort();
        // The first server may have lost power after the others had joined it, but before it had anything on its disk.
        let is_free = self.cluster.get().is_none_or(|cluster| {
            initial.first().is_some_and(|first| has_bootstrapped(*first, cluster)) && node.has_no_log()
        });
        is_free && !self.is_read_replica && agreement.agree(initial, Instant::now())
    }

    /// Whether this server has a part in forming a cluster: it belongs to none, or has formed one but has no log yet.
    fn is_pending(&self, node: &LocalServer) -> bool {
        self.cluster.get().is_none_or(|cluster| has_bootstrapped(self.own, cluster) && node.has_no_log())
    }

    /// Forms a cluster with the others as soon as there are enough. Ends when this server belongs to one.
    pub(crate) async fn run(self: Arc<Self>, node: Arc<LocalServer>, gossip: Gossip, connections: Arc<Connections>) {
        let mut servers = connections.servers.clone();
        let mut cluster = self.cluster.watch();
        let mut reported = None;
        while self.is_pending(&node) {
            servers.mark_unchanged();
            // That list lags behind the pool, and a cluster that was found just now must count.
            let found = members::servers(&gossip);
            let prospect = prospect(self.own, &found);
            if reported.as_ref() != Some(&prospect) {
                report(prospect.as_ref());
                reported = Some(prospect.clone());
            }
            if let Some(Prospect::Form(initial)) = prospect
                && !self.form(&node, &connections, &initial).await
            {
                tokio::time::sleep(RETRY).await;
                continue;
            }
            tokio::select! {
                changed = servers.changed() => if changed.is_err() { return },
                _ = cluster.changed() => {}
            }
        }
    }

    /// Forms a cluster with these initial servers, if all agree. Returns false if the caller should retry after a pause
    /// rather than wait for a change.
    async fn form(&self, node: &LocalServer, connections: &Connections, initial: &InitialServers) -> bool {
        let ids = initial.ids();
        let Some(first) = initial.first().filter(|_| self.agree(node, &ids)) else { return false };
        let others = initial.to_ask().filter(|server| server.id != self.own);
        let answers = futures_util::future::join_all(others.map(|server| self.ask(connections, server, &ids))).await;
        if !answers.into_iter().all(|agrees| agrees) {
            return false;
        }
        let begun = async {
            while node.has_no_log() && self.cluster.get().is_none_or(|cluster| cluster == first) {
                tokio::time::sleep(LOOK).await;
            }
        };
        if first != self.own && tokio::time::timeout(FIRST_LOG_TIMEOUT, begun).await.is_ok() {
            return true;
        }
        let id = match self.cluster.get() {
            Some(begun) if has_bootstrapped(first, begun) => begun,
            // No other server was consulted, so a cluster that this server formed earlier may still be running without
            // it.
            _ if self.is_id_fixed && ids.len() == 1 => salted(first, connections.host.random.uuid()),
            _ => first,
        };
        if let Err(problem) = self.cluster.join(id).await {
            error!("forming the cluster failed: {problem}");
            return false;
        }
        let members = initial.servers().iter().map(|server| (server.id, server.raft_member())).collect();
        match node.consensus.bootstrap(members).await {
            Ok(()) | Err(BootstrapError::AlreadyMember) => {
                // The log may take a moment to reflect this, and the server retries until it does.
                if !self.has_formed.swap(true, Ordering::Relaxed) {
                    info!(servers = ids.len(), "formed a new cluster");
                }
            }
            Err(error) => error!(%error, "forming the cluster failed; restart this server to try again"),
        }
        true
    }

    /// Whether a server agrees to these initial servers.
    async fn ask(&self, connections: &Connections, server: &Server, initial: &[Uuid]) -> bool {
        let request: Bytes = initial.iter().flat_map(|id| id.into_bytes()).collect();
        let target = connections.target(server.id, &server.address.to_string());
        match connections.call(target, BOOTSTRAP, request, ANSWER_TIMEOUT).await {
            Ok(answer) => *answer == [1],
            Err(error) => {
                self.unreachable.write(self.started.elapsed(), server.id, |_| {
            warn!(server = server.name, %error, "a server needed to bootstrap the cluster is not reachable yet");
            });
                false
            }
        }
    }
}

/// Logs what a new server is waiting for.
fn report(prospect: Option<&Prospect>) {
    match prospect {
        None => info!("waiting to be added to a cluster"),
        Some(Prospect::Form(initial)) => info!(servers = initial.servers().len(), "found all expected servers"),
        Some(Prospect::TooFew { present, expected }) => {
            info!(present, expected, "waiting for more servers before they form a new cluster (bootstrap_expect)");
        }
        Some(Prospect::Join(server)) => info!(server, "waiting for the leader of the cluster to add this server"),
        Some(Prospect::Disagreement { name, expected }) => {
            warn!(server = name, expected, "no cluster can be formed: that server has a different bootstrap_expect");
        }
    }
}
