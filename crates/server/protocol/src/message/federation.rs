//! The layout of requests and replies about several datacenters.

use quorate_gossip::KeyReport;

use crate::codec::wire::{Malformed, Reader, Wire, Writer, wire_enum, wire_field, wire_struct};
use crate::federation::{Amendment, FederationReply, Heartbeat, LinkState, LinkStatus, ReplicationStatus};
use crate::pool::KeyRequest;
use crate::query::Execution;
use crate::replication::{Delta, Pull};

wire_enum!(Amendment {
    1 = HandOver(datacenter),
    2 = Remove(datacenter),
    3 = Readmit(datacenter),
    4 = Replicate(owned),
    5 = StopReplicating(prefix),
    6 = Merge(id),
});
wire_enum!(FederationReply {
    1 = Heartbeat(heartbeat),
    2 = Overview(federation, links),
    3 = Replication(copies),
    4 = Coordinates(coordinates),
    5 = Keys(report),
    7 = Resolve(holder, grants, revocation, lineage),
    8 = Pull(delta),
    9 = LastDeletion(index),
    15 = IsRevoked(is_revoked),
});
wire_struct!(LinkStatus { datacenter, state, servers, round_trip, down_since_ms });
wire_enum!(LinkState { 1 = Local, 2 = Up, 3 = Connecting, 4 = NoLeader, 5 = Down(reason) });
wire_struct!(ReplicationStatus {
    feed,
    source,
    has_tokens,
    index,
    lag,
    last_success_ms,
    last_error,
    is_failing,
    conflicts
});
wire_struct!(Pull { feed, cursor, wants_tokens, wait });
wire_struct!(Delta { cursor, lineage, restores, is_full, rules, changes });
wire_enum!(KeyRequest { 1 = List, 2 = Install(key), 3 = Use(key), 4 = Remove(key) });
wire_struct!(KeyReport { members, answers, failures, remarks, keys, primary_keys });
wire_struct!(Heartbeat { has_leader, configured_primary, federation, has_config });
wire_struct!(Execution { service, peer, dns_ttl, instances, datacenter, failovers });
