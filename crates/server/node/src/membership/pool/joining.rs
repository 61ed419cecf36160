//! Finds the pool: tries the configured addresses until one of them answers.
//!
//! The first attempts follow each other quickly, because servers are often started together. Later ones come at the
//! configured interval. The list may be the same on every node and at every start, and may contain this node itself.

use std::collections::BTreeMap;
use std::net::{SocketAddr, ToSocketAddrs as _};
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use quorate_base::network::without_node_name;
use quorate_base::{Backoff, Host};
use quorate_gossip::{Gossip, JoinError, JoinProblem};
use quorate_protocol::BoxFuture;
use tokio::sync::{Mutex, Notify};
use tokio::time::{Instant, sleep, timeout};
use tracing::{info, warn};

/// The pause after the first attempt; later pauses back off.
const PAUSE_MIN: Duration = Duration::from_millis(50);
/// How long an address waits for those before it, which may never answer.
const TURN_WAIT: Duration = Duration::from_millis(200);
/// How long a name server may take.
const RESOLVE_TIMEOUT: Duration = Duration::from_secs(5);
/// How many addresses of a name are tried.
const ADDRESSES_MAX: usize = 32;
/// From this many members on, a join is worth saving. In a smaller pool it is cheap, and faster than gossip.
const LARGE_POOL: usize = 32;

/// Which addresses an attempt contacts.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Targets {
    All,
    /// Not the live members of a large pool that this node is in by then. A join sends all members both ways, and
    /// after a mass restart every server would have to do that for every agent.
    Unknown,
}

/// Why the addresses to join are not known.
#[derive(Debug, thiserror::Error)]
pub enum LookupError {
    #[error("the name can't be resolved: {0}")]
    Resolve(std::io::Error),
    #[error("the name server took too long")]
    TimedOut,
    /// A [`Discovery`] has failed.
    #[error("{0}")]
    Discovery(String),
}

/// Knows where other nodes are, as a cloud does.
pub trait Discovery: Send + Sync {
    /// What is asked for, without secrets.
    fn name(&self) -> String;

    /// Where they are now. This is called for each attempt, so it must limit its own rate and time.
    fn addresses(&self) -> BoxFuture<'_, Result<Vec<SocketAddr>, LookupError>>;
}

/// How to find the pool.
#[derive(Clone)]
pub struct Joining {
    /// Members of the pool, each `[node/]host[:port]`. A host name is resolved for each attempt, and may have many
    /// addresses.
    pub addresses: Vec<String>,
    /// Where more members are looked up.
    pub discovery: Vec<Arc<dyn Discovery>>,
    /// The longest pause between two attempts; 30 s in Consul.
    pub interval: Duration,
    /// The node gives up this many intervals after the first attempt; 0 for never.
    pub retries_max: u32,
}

impl Joining {
    /// Whether there is nobody to look for.
    pub fn is_empty(&self) -> bool {
        self.addresses.is_empty() && self.discovery.is_empty()
    }
}

/// Nobody could be reached.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("no member of the pool could be reached within {}: {}", quorate_base::duration::GoDuration::from_ms(*waited_ms), list(problems))]
pub struct NotJoined {
    /// How long the node tried.
    pub waited_ms: u64,
    /// What went wrong, by address.
    pub problems: BTreeMap<String, String>,
}

/// What went wrong, in one line.
pub(crate) fn list(problems: &BTreeMap<String, String>) -> String {
    let lines: Vec<String> = problems.iter().map(|(address, problem)| format!("{address}: {problem}")).collect();
    lines.join("; ")
}

/// The outcome of trying each address once.
#[derive(Debug, Default)]
pub(crate) struct Attempt {
    /// How many led to other members.
    others: usize,
    /// How many are this node's own.
    own: usize,
    /// What went wrong with the rest, by address.
    problems: BTreeMap<String, String>,
}

impl Attempt {
    /// How many addresses have answered, if any has. This node's own counts, so the same list works on the first
    /// machine.
    pub(crate) fn answered(self) -> Result<usize, BTreeMap<String, String>> {
        Some(self.others + self.own).filter(|count| *count > 0).ok_or(self.problems)
    }
}

/// Tries until one of the addresses has led to other members. Fails once the retries are exhausted.
pub(crate) async fn join(host: &Host, gossip: &Gossip, joining: &Joining) -> Result<(), NotJoined> {
    let started = Instant::now();
    let give_up = (joining.retries_max > 0).then(|| started + joining.interval * joining.retries_max);
    let mut backoff = Backoff::new(PAUSE_MIN, joining.interval).gentle();
    let mut reported = BTreeMap::new();
    loop {
        let Attempt { others, problems, .. } =
            attempt(host, gossip, &joining.addresses, &joining.discovery, Targets::Unknown).await;
        if others > 0 {
            info!(joined = others, "joined the pool");
            return Ok(());
        }
        if problems != reported {
            problems
                .iter()
                .for_each(|(address, problem)| warn!(address, problem, "joining failed; it will be retried"));
            reported = problems.clone();
        }
        let pause = backoff.fail();
        if give_up.is_some_and(|give_up| Instant::now() + pause > give_up) {
            // Others may have found this node, and the first node of a pool may list only itself.
            if problems.is_empty() || gossip.statistics().members > 1 {
                return Ok(());
            }
            return Err(NotJoined { waited_ms: started.elapsed().as_millis() as u64, problems });
        }
        sleep(host.random.jittered(pause)).await;
    }
}

/// Tries each address once, and every address of a name: nodes that start together may not have found each other yet.
///
/// The joins run in turn, so a member of a different cluster sees which pool this node has already joined, and refuses
/// it.
pub(crate) async fn join_once(host: &Host, gossip: &Gossip, addresses: &[String]) -> Attempt {
    attempt(host, gossip, addresses, &[], Targets::All).await
}

async fn attempt(
    host: &Host,
    gossip: &Gossip,
    addresses: &[String],
    discovery: &[Arc<dyn Discovery>],
    targets: Targets,
) -> Attempt {
    let mut lookups = Vec::from_iter(discovery.iter().map(|it| (it.name(), it.addresses())));
    for text in addresses {
        lookups.push((text.clone(), Box::pin(resolve(host, text, gossip.address().port()))));
    }
    let turn = Mutex::new(());
    let join = async |address: SocketAddr| {
        if address == gossip.address() {
            return Err(JoinError { address, reason: JoinProblem::Itself });
        }
        join_in_turn(gossip, address, &turn, targets).await
    };
    let join = &join;
    let mut joins = Vec::new();
    for (text, lookup) in lookups {
        joins.push(async move {
            match lookup.await {
                Ok(found) => (text, Ok(join_all(found.into_iter().map(join)).await)),
                Err(problem) => (text, Err(problem)),
            }
        });
    }
    let mut attempt = Attempt::default();
    for (text, outcomes) in join_all(joins).await {
        let mut problems = Vec::from_iter(outcomes.as_ref().err().map(LookupError::to_string));
        for outcome in outcomes.into_iter().flatten() {
            match outcome {
                Ok(()) => attempt.others += 1,
                Err(JoinError { reason: JoinProblem::Itself, .. }) => attempt.own += 1,
                Err(error) => problems.push(error.to_string()),
            }
        }
        if !problems.is_empty() {
            attempt.problems.insert(text, problems.join("; "));
        }
    }
    attempt
}

/// Joins through one address, unless that is needless once its turn has come.
async fn join_in_turn(
    gossip: &Gossip,
    address: SocketAddr,
    turn: &Mutex<()>,
    targets: Targets,
) -> Result<(), JoinError> {
    let skipped = Notify::new();
    let own_turn = async {
        let guard = timeout(TURN_WAIT, turn.lock()).await;
        if targets == Targets::Unknown && is_in_large_pool(gossip, address) {
            skipped.notify_one();
            std::future::pending::<()>().await;
        }
        guard
    };
    tokio::select! {
        biased;
        joined = gossip.join_in_turn(address, own_turn) => joined,
        () = skipped.notified() => Ok(()),
    }
}

fn is_in_large_pool(gossip: &Gossip, address: SocketAddr) -> bool {
    gossip.member_count() >= LARGE_POOL
        && !gossip.members_where(|member| member.address() == address && !member.is_gone()).is_empty()
}

async fn resolve(host: &Host, text: &str, port: u16) -> Result<Vec<SocketAddr>, LookupError> {
    let text = without_node_name(text);
    if let Ok(address) = text.parse::<SocketAddr>() {
        return Ok(vec![address]);
    }
    if let Ok(ip) = text.trim_matches(['[', ']']).parse::<std::net::IpAddr>() {
        return Ok(vec![SocketAddr::new(ip, port)]);
    }
    let has_port = text.rsplit_once(':').is_some_and(|(_, port)| port.parse::<u16>().is_ok());
    let name = if has_port { text.to_owned() } else { format!("{text}:{port}") };
    let resolved = host.offload(move || name.to_socket_addrs().map(|found| found.take(ADDRESSES_MAX).collect()));
    match timeout(RESOLVE_TIMEOUT, resolved).await {
        Ok(Some(found)) => found.map_err(LookupError::Resolve),
        _ => Err(LookupError::TimedOut),
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::AtomicBool;

    use quorate_fakes::MemoryNetwork;

    use super::*;

    struct Anyone;

    impl quorate_gossip::Owner for Anyone {}

    #[tokio::test(start_paused = true)]
    async fn one_join_is_enough_in_a_large_pool() {
        let network = MemoryNetwork::new(1);
        let address = |number: u8| SocketAddr::from(([10, 0, 0, number], 8301));
        let start = |number: u8| {
            let powered = Arc::new(AtomicBool::new(true));
            let host =
                Host { network: network.switch_on(address(number).ip(), powered), ..Host::seeded(number.into()) };
            let settings = quorate_gossip::Settings::new(format!("n{number}"), address(number));
            Gossip::start(&host, settings, Arc::new(Anyone)).expect("it starts")
        };
        let pool: Vec<Gossip> = (1..=LARGE_POOL as u8).map(start).collect();
        for member in &pool[1..] {
            member.join(address(1)).await.expect("it joins");
        }
        let newcomer = start(100);
        // The second address can only count if it is not contacted.
        network.crash(address(2).ip());
        let addresses = [1, 2].map(|number| address(number).to_string());
        let host = Host::seeded(1);
        assert_eq!(attempt(&host, &newcomer, &addresses, &[], Targets::Unknown).await.others, 2);
        assert_eq!(join_once(&host, &newcomer, &addresses).await.others, 1);
    }
}
