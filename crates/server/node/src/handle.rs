//! The handle: everything above a node goes through it.

use std::collections::BTreeMap;
use std::future::Future;
use std::net::IpAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::Duration;

use arc_swap::{ArcSwap, Guard};
use bytes::Bytes;
use quorate_auth::Methods;
use quorate_base::{Account, Host};
use quorate_consensus::{
    BootstrapError, Consensus, Member, NodeId, Role, Rpc, RpcError, RpcReply, StartError, Transport,
};
use quorate_gossip::Gossip;
use quorate_state::{Autopilot, Format, Registration, Session, SessionId, State, Topic};
use tokio::sync::{mpsc, watch};
use tokio::time::Instant;
use uuid::Uuid;

use crate::application::{Replicated, Shared};
use crate::archive::{self, Origin};
use crate::asked::Asked;
use crate::caller::Caller;
use crate::certificates::Issuing;
use crate::client::{Client, Part, Sight};
use crate::clocks::{LeaderClock, SessionClock};
use crate::config::Config;
use crate::controller::Controller;
use crate::coordinates::Reports;
use crate::events::Events;
use crate::kept::AnswerCache;
use crate::metrics::Metrics;
use crate::parked::{Parked, WaitPlace};
use crate::peers::Peers;
use crate::positions::Positions;
use crate::prepared::Templates;
use crate::rights::{self, AclConfig, AgentToken, AgentTokens};
use crate::shown::Shown;
use crate::status::ServerHealth;
use crate::turns::Turns;
use crate::watch::{TooManyWatches, Watch, WatchTable};

/// A running node: a server, or a client agent, which forwards requests to servers. Clones are cheap and share the
/// node.
#[derive(Clone)]
pub struct Handle {
    inner: Arc<Inner>,
    /// How long requests through this handle wait for a leader.
    leader_wait: Duration,
}

/// The same, without keeping the node alive.
pub(crate) struct WeakHandle {
    inner: Weak<Inner>,
    leader_wait: Duration,
}

impl WeakHandle {
    pub(crate) fn upgrade(&self) -> Option<Handle> {
        Some(Handle { inner: self.inner.upgrade()?, leader_wait: self.leader_wait })
    }
}

struct Inner {
    host: Host,
    /// `None` on a client agent.
    consensus: Option<Consensus<Replicated>>,
    /// `None` on a server.
    client: Option<Client>,
    shared: Arc<Shared>,
    events: Events,
    parked: Parked,
    account: Arc<Account>,
    kept: AnswerCache,
    turns: Turns,
    templates: Templates,
    auth_methods: Methods,
    acl: Option<AclConfig>,
    tokens: Arc<AgentTokens>,
    rights: rights::Cache,
    peers: Option<Arc<dyn Peers>>,
    gossip: Option<Gossip>,
    issuing: Option<Issuing>,
    controller: Mutex<Option<Weak<dyn Controller>>>,
    positions: Positions,
    shown: Shown,
    /// The network coordinates that nodes have reported to this server.
    reports: Reports,
    /// The health of the servers, while this one is the leader.
    servers_health: Mutex<Vec<ServerHealth>>,
    started: Instant,
    id: NodeId,
    name: String,
    datacenter: String,
    registration: watch::Sender<Arc<Registration>>,
    autopilot: Autopilot,
    format_newest: Format,
    tombstone_ttl: Duration,
    restore_step_bytes: usize,
    /// The restore that was unfinished when this server started.
    interrupted_restore: Option<Uuid>,
    election_timeout: Duration,
    read_wait: Duration,
    request_timeout: Duration,
}

/// How long to look for a leader on behalf of another node. That node can try other servers, too, and this one may be
/// cut off.
pub(crate) const LEADER_WAIT_FOR_OTHERS: Duration = Duration::from_millis(250);

/// How many pieces of an archive are buffered for a slow reader.
const ARCHIVE_PIECES_WAITING: usize = 4;

impl Handle {
    /// Starts a node with the application that `application` returns, but without its duties as a leader.
    pub(crate) async fn launch(
        config: Config,
        host: Host,
        transport: Arc<dyn Transport>,
        application: impl FnOnce(Arc<Shared>) -> Replicated,
    ) -> Result<Self, StartError> {
        let shared = Arc::new(Shared {
            published: ArcSwap::from_pointee(State::default()),
            watches: WatchTable::new(config.watches_max),
            sessions: SessionClock::default(),
            clock: LeaderClock::default(),
            metrics: Metrics::new(&config.metrics),
        });
        let auth_methods = Methods::new(host.clone(), config.web);
        let election_ms = config.consensus.as_ref().map_or(0, |consensus| consensus.election_ms_max);
        let consensus = match config.consensus {
            Some(consensus) => {
                let settings =
                    quorate_consensus::Config { metrics: config.metrics.clone(), id: config.id, ..consensus };
                Some(Consensus::start(settings, host.clone(), transport, application(shared.clone())).await?)
            }
            None => None,
        };
        let inner = Arc::new(Inner {
            interrupted_restore: shared.published.load().restore_under_way().map(|(id, _)| id),
            client: consensus.is_none().then(|| Client::new(&host, config.request_rate, &config.metrics)),
            host,
            consensus,
            shared,
            events: Events::new(config.gossip.as_ref().map(Gossip::events)),
            parked: Parked::new(config.parked_max, config.account.clone()),
            account: config.account,
            kept: AnswerCache::new(config.kept_answer_bytes_max),
            turns: Turns::default(),
            templates: Templates::default(),
            auth_methods,
            acl: config.acl,
            tokens: config.tokens,
            rights: rights::Cache::default(),
            peers: config.peers,
            gossip: config.gossip,
            issuing: config.issuing,
            controller: Mutex::default(),
            positions: Positions::default(),
            shown: Shown::default(),
            reports: Reports::default(),
            servers_health: Mutex::default(),
            started: Instant::now(),
            id: config.id,
            name: config.name,
            datacenter: config.datacenter,
            registration: watch::Sender::new(Arc::new(config.registration)),
            autopilot: config.autopilot,
            format_newest: config.format_newest,
            tombstone_ttl: Duration::from_millis(config.tombstone_ttl_ms),
            restore_step_bytes: config.restore_step_bytes,
            election_timeout: Duration::from_millis(election_ms),
            read_wait: config.read_wait,
            request_timeout: config.request_timeout,
        });
        Ok(Self { inner, leader_wait: Duration::from_millis(config.leader_wait_ms) })
    }

    /// The same node, for requests from other nodes.
    pub(crate) fn for_others(&self) -> Self {
        Self { leader_wait: self.leader_wait.min(LEADER_WAIT_FOR_OTHERS), ..self.clone() }
    }

    /// Writes the first membership of a new cluster. All of its first members may do so, as long as they list the same
    /// members.
    pub async fn form(&self, members: BTreeMap<NodeId, Member>) -> Result<(), BootstrapError> {
        match self.consensus() {
            Some(consensus) => consensus.bootstrap(members).await,
            None => Err(BootstrapError::NotIncluded),
        }
    }

    /// Stops participating in consensus and releases the data directory.
    pub async fn shutdown(&self) {
        if let Some(consensus) = self.consensus() {
            consensus.shutdown().await;
        }
    }

    /// Waits until the node has stopped for good, and returns the reason. A node that stopped at a command it can't
    /// read doesn't count: after a restart it would stop there again, so it stays up and gives the reason when asked.
    pub async fn stopped(&self) -> String {
        let Some(consensus) = self.consensus() else { return std::future::pending().await };
        let mut status = consensus.status();
        match status
            .wait_for(|status| !status.unreadable && (status.fatal.is_some() || status.role == Role::Stopped))
            .await
        {
            Ok(status) => status.fatal.clone().unwrap_or_else(|| "it was shut down".to_owned()),
            Err(_) => "its consensus task ended".to_owned(),
        }
    }

    /// The state that this server has now, for a quick look. Costs a few nanoseconds; don't hold it across an await.
    pub(crate) fn published(&self) -> Guard<Arc<State>> {
        self.inner.shared.published.load()
    }

    /// The state that this server has now, to keep.
    pub(crate) fn snapshot(&self) -> Arc<State> {
        self.inner.shared.published.load_full()
    }

    /// The part of the state on which a client agent answers a question.
    pub(crate) fn part_for(&self, asked: &Asked) -> Option<Arc<Part>> {
        self.client()?.views.get(&Sight::of(asked)?)
    }

    /// Starts watching these topics. Call this before evaluating the question.
    pub(crate) fn watch(&self, topics: &[Topic]) -> Result<Watch, TooManyWatches> {
        self.inner.shared.watches.register(topics)
    }

    /// Gives a session its full lifetime again. `None` if it doesn't exist or is being ended. Only for a leader whose
    /// lease was checked.
    pub(crate) fn renew_session(&self, id: SessionId) -> Option<Arc<Session>> {
        self.published().session(id).filter(|session| self.inner.shared.sessions.renew(session)).cloned()
    }

    /// Reserves a blocking-query slot for a request that waits on something other than the node's state.
    pub fn wait_place(&self, client: Option<IpAddr>) -> Result<WaitPlace, crate::Refusal> {
        self.inner.parked.take_place(client)
    }

    /// The newest format that this server claims to read.
    pub(crate) fn format_newest(&self) -> Format {
        self.inner.format_newest
    }

    /// The memory that this server holds on behalf of clients.
    pub fn account(&self) -> &Arc<Account> {
        &self.inner.account
    }

    /// Ends all waits for changes, before the server stops. Each is answered with the current state.
    pub fn end_waits(&self) {
        self.inner.parked.nudge_all();
        self.inner.events.nudge_all();
        if let Some(client) = self.client() {
            client.waits.end();
        }
    }

    /// The state as an archive, in pieces. It is a point-in-time copy; writes continue meanwhile.
    pub(crate) fn save_archive(&self) -> mpsc::Receiver<Bytes> {
        let term = self.consensus().map_or(0, |consensus| consensus.status().borrow().term);
        let origin = Origin { datacenter: self.inner.datacenter.clone(), term };
        let (pieces, receiver) = mpsc::channel(ARCHIVE_PIECES_WAITING);
        let saving = archive::save(self.inner.host.clone(), self.snapshot(), origin, pieces);
        self.inner.host.spawn(async move {
            // If it ends early, there is nobody left to report that to.
            let _ = saving.await;
        });
        receiver
    }

    /// Brings the gauges up to date before they are read.
    pub fn refresh_metrics(&self) {
        let metrics = &self.inner.shared.metrics;
        metrics.watches.set(self.inner.shared.watches.count() as f64);
        metrics.parked.set(self.inner.parked.waiters() as f64);
        self.inner.account.refresh_metrics();
        metrics.session_deadlines.set(self.inner.shared.sessions.count() as f64);
    }

    /// Answers another server's request. A client agent has none to answer.
    pub fn handle_rpc(
        &self,
        from: NodeId,
        rpc: Rpc,
    ) -> impl Future<Output = Result<RpcReply, RpcError>> + Send + use<> {
        let consensus = self.consensus().cloned();
        async move {
            match consensus {
                #[cfg(feature = "sabotage")]
                Some(consensus) => crate::sabotage::handle_rpc(&consensus, from, rpc).await,
                #[cfg(not(feature = "sabotage"))]
                Some(consensus) => consensus.handle(from, rpc).await,
                None => Err(RpcError::Malformed("this node is not a server".into())),
            }
        }
    }

    /// What the server registers about itself when it leads.
    pub fn registration(&self) -> Arc<Registration> {
        self.inner.registration.borrow().clone()
    }

    /// Changes what the server registers about itself. The node's name and id can't change.
    pub fn set_registration(&self, registration: Registration) {
        self.inner.registration.send_if_modified(|current| {
            let is_new = **current != registration;
            if is_new {
                *current = Arc::new(registration);
            }
            is_new
        });
    }

    /// Sets what answers [`ask_controller`](Self::ask_controller) while this server leads. The reference is weak,
    /// because a controller holds its node.
    pub fn set_controller(&self, controller: Weak<dyn Controller>) {
        *self.inner.controller.lock().unwrap_or_else(PoisonError::into_inner) = Some(controller);
    }

    pub(crate) fn controller(&self) -> Option<Arc<dyn Controller>> {
        self.inner.controller.lock().unwrap_or_else(PoisonError::into_inner).as_ref()?.upgrade()
    }

    /// The machine that the node runs on.
    pub fn host(&self) -> &Host {
        &self.inner.host
    }

    /// Whether this node is a server, and not a client agent.
    pub fn is_server(&self) -> bool {
        self.inner.consensus.is_some()
    }

    /// This server's part in consensus. A client agent has none.
    pub(crate) fn consensus(&self) -> Option<&Consensus<Replicated>> {
        self.inner.consensus.as_ref()
    }

    /// What a client agent has instead of a part in consensus.
    pub(crate) fn client(&self) -> Option<&Client> {
        self.inner.client.as_ref()
    }

    pub(crate) fn downgrade(&self) -> WeakHandle {
        WeakHandle { inner: Arc::downgrade(&self.inner), leader_wait: self.leader_wait }
    }

    pub(crate) fn positions(&self) -> &Positions {
        &self.inner.positions
    }

    pub(crate) fn shown(&self) -> &Shown {
        &self.inner.shown
    }

    pub(crate) fn reports(&self) -> &Reports {
        &self.inner.reports
    }

    /// The health of the servers, as last observed while this server was the leader.
    pub(crate) fn servers_health(&self) -> MutexGuard<'_, Vec<ServerHealth>> {
        // The data is replaced as a whole, so a panic elsewhere does no harm.
        self.inner.servers_health.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn shared(&self) -> &Shared {
        &self.inner.shared
    }

    pub(crate) fn registrations(&self) -> watch::Receiver<Arc<Registration>> {
        self.inner.registration.subscribe()
    }

    pub(crate) fn metrics(&self) -> &Metrics {
        &self.inner.shared.metrics
    }

    pub(crate) fn events(&self) -> &Events {
        &self.inner.events
    }

    pub(crate) fn parked(&self) -> &Parked {
        &self.inner.parked
    }

    pub(crate) fn kept(&self) -> &AnswerCache {
        &self.inner.kept
    }

    pub(crate) fn peers(&self) -> Option<&Arc<dyn Peers>> {
        self.inner.peers.as_ref()
    }

    pub(crate) fn gossip(&self) -> Option<&Gossip> {
        self.inner.gossip.as_ref()
    }

    pub(crate) fn issuing(&self) -> Option<&Issuing> {
        self.inner.issuing.as_ref()
    }

    pub(crate) fn leader_wait(&self) -> Duration {
        self.leader_wait
    }

    pub(crate) fn read_wait(&self) -> Duration {
        self.inner.read_wait
    }

    /// The longest that the leader can be silent before a server may start an election.
    pub(crate) fn election_timeout(&self) -> Duration {
        self.inner.election_timeout
    }

    /// The time-out for a request to another node, excluding a blocking query's wait.
    pub(crate) fn request_timeout(&self) -> Duration {
        self.inner.request_timeout
    }

    pub(crate) fn started(&self) -> Instant {
        self.inner.started
    }

    /// The node's id.
    pub fn id(&self) -> NodeId {
        self.inner.id
    }

    /// The autopilot configuration to use if the state has none.
    pub(crate) fn autopilot(&self) -> &Autopilot {
        &self.inner.autopilot
    }

    /// The node's name.
    pub fn name(&self) -> &str {
        &self.inner.name
    }

    /// The node's datacenter.
    pub fn datacenter(&self) -> &str {
        &self.inner.datacenter
    }

    /// Checks and fills in the templates of prepared queries.
    pub fn templates(&self) -> &Templates {
        &self.inner.templates
    }

    pub(crate) fn auth_methods(&self) -> &Methods {
        &self.inner.auth_methods
    }

    /// How ACLs are enforced; `None` if they are off.
    pub fn acl(&self) -> Option<&AclConfig> {
        self.inner.acl.as_ref()
    }

    /// The agent's own tokens.
    pub fn tokens(&self) -> &AgentTokens {
        &self.inner.tokens
    }

    /// The caller for what the agent does on its own behalf.
    pub fn agent_caller(&self) -> Caller {
        self.tokens().for_use(AgentToken::Agent)
    }

    pub(crate) fn rights_cache(&self) -> &rights::Cache {
        &self.inner.rights
    }

    /// Limits how many long answers are computed or encoded concurrently.
    pub fn turns(&self) -> &Turns {
        &self.inner.turns
    }

    /// Whether this server leads and holds its lease. If so, its state includes everything that was ever acknowledged.
    /// Never waits.
    pub fn leads(&self) -> bool {
        self.consensus().is_some_and(|consensus| consensus.check_lease().is_ok())
    }

    /// The format in which requests are sent: one that all servers can read.
    pub(crate) fn format(&self) -> Format {
        match (self.consensus(), self.peers()) {
            (None, Some(peers)) => peers.format().min(self.inner.format_newest),
            _ => self.published().format(),
        }
    }

    pub(crate) fn restore_step_bytes(&self) -> usize {
        self.inner.restore_step_bytes
    }

    pub(crate) fn interrupted_restore(&self) -> Option<Uuid> {
        self.inner.interrupted_restore
    }

    pub(crate) fn tombstone_ttl(&self) -> Duration {
        self.inner.tombstone_ttl
    }
}
