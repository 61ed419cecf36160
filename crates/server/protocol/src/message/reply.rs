//! The layout of replies.

use quorate_consensus::{LogId, Member, Progress, Role};
use quorate_state::{Response, TxnError, TxnResult, ValueShown};
use tokio::sync::mpsc;

use super::plain::NEVER_SENT;
use crate::certificates::Grant;
use crate::codec::wire::{Malformed, Reader, Wire, Writer, wire_enum, wire_field, wire_struct};
use crate::dry_run::{DryRun, EntryKind, PlannedChange};
use crate::events::EventList;
use crate::freshness::Freshness;
use crate::permissions::Holder;
use crate::pool::PoolReply;
use crate::request::{Answered, Archive, Reply};
use crate::status::{Counts, Server, ServerHealth, Status};
use crate::txn::TxnAnswer;

wire_enum!(Reply {
    1 = Written(response),
    2 = Txn(answer),
    3 = Answered(answered),
    4 = Session(session),
    5 = Done,
    6 = Events(events),
    7 = Status(status),
    8 = Counts(counts),
    9 = Datacenters(names),
    10 = Archive(archive),
    11 = ReadIndex(index),
    12 = Servers(servers),
    13 = Acl(entry),
    14 = Holder(holder),
    15 = Control(answer),
    16 = Federation(reply),
    17 = Inspected(found, freshness),
    18 = ServiceCa(reply),
    19 = Configured(outcome),
    20 = Doctor(reply),
    21 = History(outcome, freshness),
    22 = DryRun(outcome) since 18,
    23 = JoinToken(token) since 19,
    24 = Cluster(overview) since 19,
    25 = FederationAccess(access) since 20,
    29 = Restore(plan) since 22,
    30 = AuthUrl(url),
    40 = Roots(roots),
    41 = Grant(grant),
    255 = Pool(reply),
});

/// Older formats leave it out, and the answer is still right.
const FORMAT_OF_PERMISSIONS_INDEX: quorate_state::Format = 22;

/// Whether the answer is shared or cached matters only on this server.
impl Wire for Answered {
    fn put(&self, out: &mut Writer<'_>) {
        self.answer.put(out);
        self.freshness.put(out);
        self.has_new_permissions.put(out);
        if out.knows(FORMAT_OF_PERMISSIONS_INDEX) {
            self.permissions_index.put(out);
        }
    }

    fn take(from: &mut Reader<'_>) -> Result<Self, Malformed> {
        let answered = Self::new(Wire::take(from)?, Wire::take(from)?);
        let has_new_permissions = Wire::take(from)?;
        let permissions_index = if from.knows(FORMAT_OF_PERMISSIONS_INDEX) { Wire::take(from)? } else { 0 };
        Ok(Self { has_new_permissions, permissions_index, ..answered })
    }
}

/// Its bytes follow in pieces of their own.
impl Wire for Archive {
    fn put(&self, out: &mut Writer<'_>) {
        self.index.put(out);
        self.freshness.put(out);
    }

    fn take(from: &mut Reader<'_>) -> Result<Self, Malformed> {
        Ok(Self { index: Wire::take(from)?, freshness: Wire::take(from)?, pieces: mpsc::channel(1).1 })
    }
}

/// It never leaves the agent.
impl Wire for PoolReply {
    fn put(&self, _: &mut Writer<'_>) {}

    fn take(_: &mut Reader<'_>) -> Result<Self, Malformed> {
        Err(Malformed::Tag(NEVER_SENT))
    }
}

wire_struct!(Holder { accessor, expires_ms, rules, allows_by_default });
wire_struct!(Grant { certificate, roots, configuration, token, access since 19 else None });
wire_struct!(EventList { index, events, is_filtered });
wire_struct!(TxnAnswer { outcome, freshness, is_filtered });
wire_struct!(DryRun { errors, changes, count });
wire_struct!(PlannedChange { kind, action, name, node });
wire_enum!(EntryKind { 1 = Key, 2 = Node, 3 = Service, 4 = Check, 5 = Session });
wire_struct!(TxnError { operation, reason });
wire_enum!(TxnResult { 1 = Key(key, entry, shown), 2 = Node(node), 3 = Service(service), 4 = Check(check) });
wire_enum!(ValueShown { 1 = Yes, 2 = No });
wire_struct!(Freshness { known_leader, last_contact_ms });
wire_enum!(Response { 1 = Done, 2 = Flag(flag), 3 = Session(id), 4 = Txn(outcome), 5 = Refused(refusal), 6 = Acl(entry) });
wire_struct!(Member { name, address });
wire_struct!(Counts { keys, nodes, services, instances });
wire_struct!(Status { id, name, datacenter, role, term, format_newest, servers, progress, fatal, disk_full });
wire_struct!(Server { id, name, address, leader, voter });
wire_struct!(ServerHealth {
    id,
    name,
    address,
    leader,
    voter,
    healthy,
    alive,
    last_contact_ms,
    last_log,
    stable_since_ms,
    placement,
});
wire_enum!(Role { 1 = Learner, 2 = Follower, 3 = Candidate, 4 = Leader, 5 = Stopped });
wire_struct!(Progress { last_log, committed, applied, snapshot, purged });
wire_struct!(LogId { term, index });
