//! The layout of replies.

use quorate_consensus::{LogId, Member, Progress, Role};
use quorate_state::{Response, TxnError, TxnResult, ValueShown};
use tokio::sync::mpsc;

use super::plain::{NEVER_SENT, put_hint, tagged_since, take_hint};
use crate::certificates::Grant;
use crate::codec::wire::{Malformed, Reader, Wire, Writer, tagged, wire_enum, wire_field, wire_struct};
use crate::events::EventList;
use crate::freshness::Freshness;
use crate::permissions::Holder;
use crate::request::{Answered, Archive, Reply};
use crate::status::{Counts, Server, ServerHealth, Status};
use crate::txn::TxnAnswer;

impl Wire for Reply {
    fn put(&self, out: &mut Writer<'_>) {
        match self {
            Self::Written(response) => tagged(1, response, out),
            Self::Txn(answer) => tagged(2, answer, out),
            // Whether the answer is shared or cached matters only on this server.
            Self::Answered(Answered { answer, freshness, has_new_permissions, .. }) => {
                tagged(3, answer, out);
                freshness.put(out);
                put_hint(*has_new_permissions, out);
            }
            Self::Session(session) => tagged(4, session, out),
            Self::Done => out.push(5),
            Self::Events(events) => tagged(6, events, out),
            Self::Status(status) => tagged(7, status, out),
            Self::Counts(counts) => tagged(8, counts, out),
            Self::Datacenters(names) => tagged(9, names, out),
            // Its bytes follow in pieces of their own.
            Self::Archive(Archive { index, freshness, .. }) => {
                tagged(10, index, out);
                freshness.put(out);
            }
            Self::ReadIndex(index) => tagged(11, index, out),
            Self::Servers(servers) => tagged(12, servers, out),
            Self::Acl(entry) => tagged_since(5, 13, entry, out),
            Self::Holder(holder) => tagged_since(5, 14, holder, out),
            Self::Control(answer) => tagged_since(6, 15, answer, out),
            Self::Federation(reply) => tagged_since(7, 16, reply, out),
            Self::Inspected(found, freshness) => {
                tagged_since(8, 17, found, out);
                freshness.put(out);
            }
            Self::ServiceCa(reply) => tagged_since(9, 18, reply, out),
            Self::Configured(outcome) => tagged_since(9, 19, outcome, out),
            Self::AuthUrl(url) => tagged_since(5, 30, url, out),
            Self::Roots(roots) => tagged_since(5, 40, roots, out),
            Self::Grant(grant) => tagged_since(5, 41, grant, out),
            Self::Pool(_) => out.push(NEVER_SENT),
        }
    }

    fn take(from: &mut Reader<'_>) -> Result<Self, Malformed> {
        Ok(match from.byte()? {
            1 => Self::Written(Wire::take(from)?),
            2 => Self::Txn(Wire::take(from)?),
            3 => {
                let answered = Answered::new(Wire::take(from)?, Wire::take(from)?);
                Self::Answered(Answered { has_new_permissions: take_hint(from)?, ..answered })
            }
            4 => Self::Session(Wire::take(from)?),
            5 => Self::Done,
            6 => Self::Events(Wire::take(from)?),
            7 => Self::Status(Wire::take(from)?),
            8 => Self::Counts(Wire::take(from)?),
            9 => Self::Datacenters(Wire::take(from)?),
            10 => {
                let index = Wire::take(from)?;
                let freshness = Wire::take(from)?;
                Self::Archive(Archive { index, freshness, pieces: mpsc::channel(1).1 })
            }
            11 => Self::ReadIndex(Wire::take(from)?),
            12 => Self::Servers(Wire::take(from)?),
            13 if from.knows(5) => Self::Acl(Wire::take(from)?),
            14 if from.knows(5) => Self::Holder(Wire::take(from)?),
            15 if from.knows(6) => Self::Control(Wire::take(from)?),
            16 if from.knows(7) => Self::Federation(Wire::take(from)?),
            17 if from.knows(8) => Self::Inspected(Wire::take(from)?, Wire::take(from)?),
            18 if from.knows(9) => Self::ServiceCa(Wire::take(from)?),
            19 if from.knows(9) => Self::Configured(Wire::take(from)?),
            30 if from.knows(5) => Self::AuthUrl(Wire::take(from)?),
            40 if from.knows(5) => Self::Roots(Wire::take(from)?),
            41 if from.knows(5) => Self::Grant(Wire::take(from)?),
            tag => return Err(Malformed::Tag(tag)),
        })
    }
}

wire_struct!(Holder { accessor, expires_ms, rules, allows_by_default });
wire_struct!(Grant { certificate, roots, configuration, token });
wire_struct!(EventList { index, events, is_filtered since 5 else false });
wire_struct!(TxnAnswer { outcome, freshness, is_filtered since 5 else false });
wire_struct!(TxnError { operation, reason });
wire_enum!(TxnResult { 1 = Key(key, entry, shown), 2 = Node(node), 3 = Service(service), 4 = Check(check) });
wire_enum!(ValueShown { 1 = Yes, 2 = No });
wire_struct!(Freshness { known_leader, last_contact_ms });
wire_enum!(Response { 1 = Done, 2 = Flag(flag), 3 = Session(id), 4 = Txn(outcome), 5 = Refused(refusal), 6 = Acl(entry) since 5 });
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
