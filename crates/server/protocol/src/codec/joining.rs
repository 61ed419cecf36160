//! The layout of what format 19 adds: nodes that join with tokens.

use quorate_state::{ClusterKeys, JoinToken, JoinedNode, Roster, RosterOperation, Rotation};

use super::wire::{Malformed, Reader, Wire, Writer, wire_enum, wire_field, wire_struct};
use crate::certificates::{Application, ClusterAccess, ClusterOverview, Founding, NewJoinToken};

wire_struct!(ClusterKeys { chain, gossip, rotation, removals });
wire_enum!(Rotation { 1 = Complete, 2 = Announced, 3 = Switched });
wire_struct!(Roster { tokens, nodes, revoked, removals, last_server_removal });
wire_struct!(JoinToken { id, is_for_servers, expires_ms, uses_left });
wire_struct!(JoinedNode { id, name, is_server, joined_ms, token });
wire_enum!(RosterOperation { 1 = AddToken(token, now_ms), 2 = RemoveToken(id), 3 = Join(node), 4 = Remove(id) });

wire_struct!(Application { credential, is_server, join_token, revision });
wire_struct!(ClusterAccess { revision, chain, gossip_keys, ca_key, server_ids, servers, members });
wire_struct!(Founding { ca, node, tokens, management_token });
wire_struct!(NewJoinToken { token, text, members, server_port });
wire_struct!(ClusterOverview { roster, rotation, behind });
