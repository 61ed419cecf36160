//! Tests which ports of other nodes this one can reach. Each probe opens a connection of its own, because a firewall
//! may keep the established ones and still refuse new ones.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{OptionFuture, join, join_all, join3};
use futures_util::stream::FuturesUnordered;
use futures_util::{StreamExt as _, TryFutureExt as _};
use quorate_doctor::{Path, PortError, UdpProbe};
use quorate_gossip::{Gossip, PingError};
use quorate_peer::{CallError, DialProblem};
use quorate_protocol::Refusal;
use tokio::time::{Instant, sleep};

use super::Doctor;
use super::direct::SERVERS_MAX;
use crate::routing::members::Member;

/// How many client agents a server probes at a time. Beyond that it refuses.
pub(super) const AGENTS_MAX: usize = 64;
/// How often a port is tried. Attempts are counted instead of timed, so that a pause of this process fails only one.
const ATTEMPTS: u32 = 4;
/// The time between attempts. Earlier ones go on meanwhile.
const ATTEMPT_INTERVAL: Duration = Duration::from_millis(400);
/// How long the probes of a port take if all of them fail.
pub(super) const PROBE_TIME: Duration = ATTEMPT_INTERVAL.saturating_mul(ATTEMPTS);
/// For how long from their start the probes of the servers are shared. It is less than [`PROBE_TIME`], so a second
/// look never gets the failures of the first.
const PATHS_TTL: Duration = Duration::from_secs(1);

impl Doctor {
    /// The paths to the other servers, and to the client agent with this name.
    pub(super) async fn probe(self: &Arc<Self>, agent: Option<&str>) -> Result<Vec<Path>, Refusal> {
        let doctor = self.clone();
        let to_servers = async move {
            let expires = Instant::now() + PATHS_TTL;
            let servers = doctor.other_servers();
            let paths = join_all(servers.iter().take(SERVERS_MAX).map(|server| doctor.path_to(server))).await;
            (paths.into_iter().flatten().collect(), expires)
        };
        let to_servers = self.server_paths.get(&self.local.host, Box::pin(to_servers));
        let (to_servers, to_agent) = join(to_servers, self.path_to_agent(agent)).await;
        Ok(to_servers?.iter().cloned().chain(to_agent?).collect())
    }

    async fn path_to_agent(&self, name: Option<&str>) -> Result<Option<Path>, Refusal> {
        let Some(agent) = name.and_then(|name| self.gossip.as_ref()?.member(name)) else { return Ok(None) };
        let busy = |_| Refusal::Failed(format!("it is already probing {AGENTS_MAX} client agents"));
        let _permit = self.agent_probes.try_acquire().map_err(busy)?;
        Ok(self.path_to(&Member::from(&agent)).await)
    }

    async fn path_to(&self, member: &Member) -> Option<Path> {
        let to = member.id()?;
        let gossip = self.gossip.as_ref()?;
        let peers = self.role.router().peers()?;
        let server = member.server().map(|server| server.raft_member());
        let server_port =
            server.as_ref().map(|server| first_success(move || peers.handshake(to, server).map_err(of_handshake)));
        let gossip_tcp = first_success(|| gossip.ping_by_stream(&member.name).map_err(of_ping));
        let (server_port, gossip_tcp, gossip_udp) =
            join3(OptionFuture::from(server_port), gossip_tcp, probe_udp(gossip, &member.name)).await;
        Some(Path { to, server_port, gossip_tcp, gossip_udp })
    }
}

/// Leaves out the address, which the finding names already.
fn of_handshake(error: CallError) -> PortError {
    let CallError::Unreachable(dial) = error else { return PortError::Unreachable(error.to_string()) };
    let why = dial.problem.to_string();
    match dial.problem {
        DialProblem::Unresolved(_)
        | DialProblem::NobodyListens
        | DialProblem::Unreachable(_)
        | DialProblem::NotGreeted(_) => PortError::Unreachable(why),
        DialProblem::Denied(denial) => PortError::Refused(denial),
        DialProblem::Tls(_) | DialProblem::Duplicate | DialProblem::WrongNode { .. } => PortError::Refused(why),
    }
}

fn of_ping(error: PingError) -> PortError {
    match error {
        PingError::UnknownMember | PingError::Unanswered(_) => PortError::Unreachable(error.to_string()),
        PingError::Refused => PortError::Refused(error.to_string()),
    }
}

async fn probe_udp(gossip: &Gossip, member: &str) -> UdpProbe {
    let pings = gossip.datagram_pings(member);
    let ping = || async {
        pings.ping().await;
        Ok(())
    };
    match first_success(ping).await {
        Ok(()) => UdpProbe::Answered,
        Err(_) if pings.has_heard_member() => UdpProbe::OnlyHeard,
        Err(_) => UdpProbe::Silent,
    }
}

/// Starts attempts until one succeeds. Otherwise returns the last error.
async fn first_success<F: Future<Output = Result<(), PortError>>>(attempt: impl Fn() -> F) -> Result<(), PortError> {
    let mut running = FuturesUnordered::new();
    let mut last_error = PortError::Unreachable(format!("no answer within {:.1} s", PROBE_TIME.as_secs_f64()));
    for _ in 0..ATTEMPTS {
        running.push(attempt());
        let mut interval = pin!(sleep(ATTEMPT_INTERVAL));
        loop {
            tokio::select! {
                biased;
                Some(outcome) = running.next() => match outcome {
                    Ok(()) => return Ok(()),
                    Err(error) => last_error = error,
                },
                () = &mut interval => break,
            }
        }
    }
    Err(last_error)
}
