//! How nodes talk to each other: servers among themselves, and client agents with servers.

use std::time::Duration;

use quorate_node::RequestRate;
use quorate_peer::Limits;

use super::resolver::DAY;
use super::{NodeTls, Resolver};

/// How nodes talk to each other: servers among themselves, and client agents with servers.
#[derive(Clone, Debug, PartialEq)]
pub struct PeerSettings {
    /// How these connections are encrypted, and who may open them.
    pub tls: NodeTls,
    /// What a server grants to other nodes.
    pub limits: Limits,
    /// How long another node may take for a request, apart from the time that a blocking query waits; 60 s by default.
    pub request_timeout: Duration,
    /// How long a request waits for the cluster to have a leader; 7 s by default. If this is shorter than an election,
    /// clients see each change of leader.
    pub leader_wait: Duration,
    /// How long a read waits for a leader: just under a second, unless `leader_wait` is configured.
    pub read_wait: Duration,
    /// The rate limit on a client agent's requests to servers; unlimited by default.
    pub request_rate: Option<RequestRate>,
}

/// The burst size for a rate-limited client agent.
const BURST: u32 = 1_000;

impl Resolver<'_> {
    /// `server_name` is the name that server certificates are valid for.
    pub(super) fn peers(&self, server_name: String) -> PeerSettings {
        let request_timeout = match self.duration("limits.rpc_client_timeout", Duration::from_secs(60)) {
            // In Consul this means no time-out. Here every request times out eventually.
            Duration::ZERO => DAY.to_std(),
            given => given,
        };
        const HOLD: &str = "performance.rpc_hold_timeout";
        let leader_wait = self.duration(HOLD, Duration::from_secs(7));
        PeerSettings {
            tls: self.node_tls(server_name),
            limits: self.peer_limits(),
            request_timeout,
            leader_wait,
            read_wait: self.entry(HOLD).map_or(quorate_node::READ_WAIT, |_| leader_wait),
            request_rate: self.request_rate(),
        }
    }

    fn peer_limits(&self) -> Limits {
        let defaults = Limits::default();
        let per_address = self.entry("limits.rpc_max_conns_per_client").and_then(|entry| entry.value.as_i64());
        // As in Consul, zero or a negative value means no limit.
        let per_address = per_address.map(|max| usize::try_from(max).ok().filter(|max| *max > 0).unwrap_or(usize::MAX));
        Limits {
            connections_per_address_max: per_address.unwrap_or(defaults.connections_per_address_max),
            // Without a time-out, a peer that connects and sends nothing would be waited for forever.
            greeting_timeout: self.nonzero_duration("limits.rpc_handshake_timeout", defaults.greeting_timeout),
            ..defaults
        }
    }

    /// As in Consul, zero or a negative value means no limit.
    fn request_rate(&self) -> Option<RequestRate> {
        let per_second = self.entry("limits.rpc_rate")?.value.as_f64().filter(|rate| *rate > 0.0)?;
        let burst = self.number("limits.rpc_max_burst", BURST.into(), i64::MIN..=u32::MAX.into());
        let burst = u32::try_from(burst).ok().filter(|burst| *burst > 0).unwrap_or(BURST);
        Some(RequestRate { per_second, burst })
    }
}
