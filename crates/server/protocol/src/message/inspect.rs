//! The layout of searches and explanations.

use crate::codec::wire::{Malformed, Reader, Wire, Writer, wire_enum, wire_field, wire_struct};
use crate::inspect::{
    AccessQuery, Explanation, Inspect, Inspected, KeyMatch, KeySearch, Lock, MatchedRule, SearchResult, Subject,
};
use crate::permissions::{Access, Resource};

wire_enum!(Inspect { 1 = Keys(search), 2 = Locks, 3 = Access(query), 4 = LoginMethods });
wire_enum!(Inspected { 1 = Keys(result), 2 = Locks(locks), 3 = Access(explanation), 4 = LoginMethods(methods) });
wire_struct!(KeySearch { text, prefix, limit });
wire_struct!(SearchResult { matches, is_truncated });
wire_struct!(KeyMatch { key, is_in_name, excerpt });
wire_struct!(Lock { key, session, lock_index, flags, modified });
wire_struct!(AccessQuery { subject, resource, access, name });
wire_struct!(Subject { accessor, grants, expires_ms });
wire_struct!(Explanation { is_allowed, reason, rules });
wire_struct!(MatchedRule { rule, policy, policy_id, role, decides });
wire_enum!(Access { 1 = Read, 2 = List, 3 = Write });
wire_enum!(Resource {
    1 = Acl,
    2 = Agent,
    3 = Event,
    4 = Intention,
    5 = Key,
    6 = Keyring,
    7 = Mesh,
    8 = Node,
    9 = Operator,
    10 = Peering,
    11 = Query,
    12 = Service,
    13 = Session,
});
