//! Names what connects to the server port by mistake, from the first byte.

use crate::wire::{ENROLMENT, PROTOCOL, SECURED};

/// The kind of connection that begins with this byte; `None` if it is one of ours.
pub(crate) fn name(first: u8) -> Option<&'static str> {
    Some(match first {
        PROTOCOL | SECURED | ENROLMENT => return None,
        // The kinds of connection between Consul's own nodes.
        0 | 3 | 4 | 5 | 7 | 8 => "a Consul agent, which needs allow_consul_agents or allow_consul_datacenters here",
        1 | 9 => "a Consul server (Raft); Consul's servers and Quorate's can't be members of one cluster",
        2 | 6 => "a Consul agent that is very old or uses network areas; neither is supported",
        0x16 => "a TLS client, such as Consul's or a browser; this port is only for Quorate's own nodes",
        b'A'..=b'Z' => "perhaps an HTTP client; HTTP has a port of its own (8500 by default)",
        _ => "unknown; this port is only for Quorate's own nodes",
    })
}

#[cfg(test)]
mod tests {
    use super::name;

    #[test]
    fn only_other_protocols_are_named() {
        assert_eq!((name(b'Q'), name(b'T')), (None, None));
        assert!((0..10).all(|byte| name(byte).unwrap().contains("Consul")));
        assert!(name(b'G').unwrap().contains("HTTP"));
    }
}
