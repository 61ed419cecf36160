//! The layout of what format 7 stores about other datacenters.

use quorate_state::{
    Change, CopyEnd, Cursor, Federation, FederationMember, FederationOperation, FederationRecord, Feed, OwnedPrefix,
    Replica, Revocation,
};

use super::wire::{Malformed, Reader, Wire, Writer, wire_enum, wire_field, wire_struct};

wire_enum!(FederationOperation {
    1 = Adopt { datacenter, incarnation, federation },
    2 = Copy { feed, step, changes, end },
    3 = Revoke(revocations),
    4 = OwnAcls(lineage),
    5 = NoteEmptyPrimary(primary) since 10,
});
wire_enum!(FederationRecord {
    1 = Member(member),
    2 = Replica(feed, replica),
    3 = Step(feed, changes),
    4 = Revoked(revocation, index),
});
wire_struct!(Federation {
    id,
    founded_ms,
    epoch,
    primary,
    revision,
    successor,
    datacenters,
    primaries,
    removed,
    prefixes,
    merges_into
});
wire_struct!(OwnedPrefix { prefix, owner });
wire_struct!(FederationMember {
    datacenter, incarnation, federation, restores, revocations_complete_after, empty_primary since 10 else None::<String>
});
wire_enum!(Feed { 1 = Acls, 2 = Keys(prefix), 3 = Config since 9 });
wire_struct!(Cursor { source, incarnation, index, has_tokens });
wire_struct!(Replica { lineage, cursor, copied_ms });
wire_struct!(Revocation { accessor, created_ns });
wire_enum!(Change {
    1 = Key(key, entry),
    2 = Acl(entry),
    3 = AclGone(id),
    4 = Revoked(token),
    5 = TokenChanged(id),
    6 = Config(edit) since 9,
});
wire_struct!(CopyEnd { planned_at, lineage, cursor, restores });
