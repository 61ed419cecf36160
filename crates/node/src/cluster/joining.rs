//! Finds the pool: tries the configured addresses until one of them answers.
//!
//! The first attempts follow each other quickly, because servers are often started together. Later ones come at the configured interval. The
//! list may be the same on every node and at every start, and may contain this node itself.

use std::collections::BTreeMap;
use std::net::{SocketAddr, ToSocketAddrs as _};
use std::time::Duration;

use quorate_base::Host;
use quorate_gossip::Gossip;
use tokio::time::{Instant, sleep, timeout};
use tracing::{info, warn};

/// The pause after the first attempt; each next one is longer.
const PAUSE_MIN: Duration = Duration::from_millis(50);
/// How long a name server may take.
const RESOLVE_TIMEOUT: Duration = Duration::from_secs(5);
/// How many addresses of a name are tried.
const ADDRESSES_MAX: usize = 32;

/// How to find the pool.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Joining {
    /// Members of the pool, each `host` or `host:port`. A name is resolved for each attempt, and may have many addresses.
    pub addresses: Vec<String>,
    /// The longest pause between two attempts; 30 s in Consul.
    pub interval: Duration,
    /// After so many intervals beyond the first the node gives up; 0 for never.
    pub retries_max: u32,
}

/// Nobody could be reached.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("no member of the pool could be reached within {}: {}", quorate_base::duration::GoDuration::from_ms(*waited_ms), list(problems))]
pub struct NotJoined {
    /// How long it was tried.
    pub waited_ms: u64,
    /// What went wrong, by address.
    pub problems: BTreeMap<String, String>,
}

fn list(problems: &BTreeMap<String, String>) -> String {
    let lines: Vec<String> = problems.iter().map(|(address, problem)| format!("{address}: {problem}")).collect();
    lines.join("; ")
}

/// Tries until one of the addresses has answered. The error comes when there were too many attempts.
pub(super) async fn join(host: &Host, gossip: &Gossip, joining: &Joining, port: u16) -> Result<(), NotJoined> {
    let started = Instant::now();
    let give_up = (joining.retries_max > 0).then(|| started + joining.interval * joining.retries_max);
    let mut pause = PAUSE_MIN.min(joining.interval);
    let mut reported = BTreeMap::new();
    loop {
        let (joined, problems) = join_once(host, gossip, &joining.addresses, port).await;
        if joined > 0 {
            info!(joined, "joined the pool");
            return Ok(());
        }
        if problems != reported {
            problems
                .iter()
                .for_each(|(address, problem)| warn!(address, problem, "joining failed; it will be retried"));
            reported = problems.clone();
        }
        if give_up.is_some_and(|give_up| Instant::now() + pause > give_up) {
            return Err(NotJoined { waited_ms: started.elapsed().as_millis() as u64, problems });
        }
        sleep(pause).await;
        pause = (pause * 3 / 2).min(joining.interval);
    }
}

/// Tries each address once. Returns how many led to a pool, and what went wrong with the others.
pub(crate) async fn join_once(
    host: &Host,
    gossip: &Gossip,
    addresses: &[String],
    port: u16,
) -> (usize, BTreeMap<String, String>) {
    let joins = addresses.iter().map(async |text| {
        let joined = match resolve(host, text, port).await {
            Ok(found) => join_first(gossip, &found).await,
            Err(problem) => Err(problem),
        };
        (text.clone(), joined)
    });
    let mut problems = BTreeMap::new();
    let mut joined = 0;
    for (text, outcome) in futures_util::future::join_all(joins).await {
        match outcome {
            Ok(()) => joined += 1,
            Err(problem) => drop(problems.insert(text, problem)),
        }
    }
    (joined, problems)
}

/// Joins through the first of these that answers.
async fn join_first(gossip: &Gossip, addresses: &[SocketAddr]) -> Result<(), String> {
    let mut problem = "the name has no address".to_owned();
    for address in addresses.iter().filter(|address| **address != gossip.address()) {
        match gossip.join(*address).await {
            Ok(()) => return Ok(()),
            Err(error) => problem = error.to_string(),
        }
    }
    if addresses.contains(&gossip.address()) && addresses.len() == 1 {
        problem = "that is this node itself".to_owned();
    }
    Err(problem)
}

async fn resolve(host: &Host, text: &str, port: u16) -> Result<Vec<SocketAddr>, String> {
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
        Ok(Some(found)) => found.map_err(|error| format!("the name can't be resolved: {error}")),
        _ => Err("the name server took too long".to_owned()),
    }
}
