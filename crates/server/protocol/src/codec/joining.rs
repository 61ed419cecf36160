//! The layout of what formats 19 and 20 add: nodes and datacenters that join with tokens.

use quorate_state::{
    ClusterKeys, Federate, FederationAccess, JoinRole, JoinToken, JoinedDatacenter, JoinedNode, RemoteServer, Roster,
    RosterOperation, Rotation,
};

use super::wire::{Malformed, Reader, Wire, Writer, wire_enum, wire_field, wire_struct};
use crate::certificates::{
    Application, ClusterAccess, ClusterBootstrap, ClusterOverview, DatacenterApplication, DatacenterReport,
    NewJoinToken,
};

wire_struct!(ClusterKeys { chain, gossip, rotation, removals });
wire_enum!(Rotation {
    1 = Complete,
    2 = Announced,
    3 = Switched,
    4 = Open since 20,
    5 = Closing since 20,
    6 = Closed since 20,
});
wire_struct!(Roster { tokens, nodes, revoked, removals, last_server_removal, federation since 20 else None });
wire_enum!(JoinRole { 0 = Client, 1 = Server, 2 = Datacenter(name) since 20 });
wire_struct!(JoinToken { id, role, expires_ms, uses_left });
wire_struct!(JoinedNode { id, name, is_server, joined_ms, token });
wire_enum!(RosterOperation {
    1 = AddToken(token, now_ms),
    2 = RemoveToken(id),
    3 = Join(node),
    4 = Remove(id),
    5 = Federate(change) since 20,
});
wire_struct!(Federate { replaces, access, token, is_removal });
wire_struct!(FederationAccess { primary, gossip_keys, replication_token, dns_token, version, datacenters });
wire_struct!(JoinedDatacenter { roots, servers, token, is_removed });
wire_struct!(RemoteServer { id, address, member });

wire_struct!(Application { credential, is_server, join_token, revision, cluster since 20 else None });
wire_struct!(DatacenterApplication { name, root, join_token, management_token });
wire_struct!(DatacenterReport { name, roots, servers, version });
wire_struct!(ClusterAccess {
    revision, chain, gossip_keys, ca_key, server_ids, servers, members,
    is_open since 20 else false,
    federation since 20 else None,
});
wire_struct!(ClusterBootstrap {
    ca, node, tokens, management_token,
    federation since 20 else None,
    admits_anonymous since 20 else false,
});
wire_struct!(NewJoinToken { token, text, members, server_port });
wire_struct!(ClusterOverview { roster, rotation, behind });
