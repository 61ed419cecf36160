//! The values of format 7, with every field set to something of its own.

use std::sync::Arc;
use std::time::Duration;

use quorate_gossip::KeyReport;
use quorate_state::{
    AclEntry, AclId, Change, CopyEnd, Cursor, Federation, FederationMember, FederationOperation, FederationRecord,
    Feed, KeyEntry, NodeCoordinate, Operation, OwnedPrefix, Record, Replica, Response, Revocation, Stamp, Topic,
};
use uuid::Uuid;

use crate::query::Indexed;
use crate::{
    Amendment, Answer, Answered, Body, Consistency, Delta, Execution, FederationReply, FederationRequest, Freshness,
    Heartbeat, Holder, KeyRequest, LinkState, LinkStatus, Pull, ReplicationStatus, Reply,
};

pub(super) fn federation() -> Arc<Federation> {
    Arc::new(Federation {
        id: Uuid::from_u128(1),
        founded_ms: 2,
        epoch: 3,
        primary: "east".into(),
        revision: 4,
        successor: Some("west".into()),
        datacenters: vec!["east".into(), "west".into()],
        primaries: vec!["north".into()],
        removed: vec!["south".into()],
        prefixes: vec![owned()],
        merges_into: Some(Uuid::from_u128(5)),
    })
}

fn owned() -> OwnedPrefix {
    OwnedPrefix { prefix: "config/".into(), owner: "west".into() }
}

fn cursor() -> Cursor {
    Cursor { source: "east".into(), incarnation: Uuid::from_u128(6), index: 700, has_tokens: true }
}

const REVOKED: Revocation = Revocation { accessor: Uuid::from_u128(8), created_ns: 900 };
const LINEAGE: Uuid = Uuid::from_u128(10);

fn changes() -> Vec<Change> {
    let entry =
        KeyEntry { value: b"\x00\xff"[..].into(), flags: 1, session: None, lock_index: 2, stamp: Stamp::default() };
    vec![
        Change::Key("config/a".into(), Some(entry.into())),
        Change::Key("config/b".into(), None),
        Change::Acl(AclEntry::Policy(Arc::default())),
        Change::Acl(AclEntry::Token(Arc::default())),
        Change::AclGone(AclId::Role(Uuid::from_u128(11))),
        Change::Revoked(REVOKED),
        Change::TokenChanged(Uuid::from_u128(12)),
    ]
}

pub(crate) fn operations() -> Vec<(&'static str, Operation)> {
    let end = Some(CopyEnd { planned_at: 13, lineage: LINEAGE, cursor: cursor(), restores: 14 });
    [
        (
            "adopt",
            FederationOperation::Adopt { datacenter: "west".into(), incarnation: LINEAGE, federation: federation() },
        ),
        ("copy", FederationOperation::Copy { feed: Feed::Acls, step: 1, changes: changes().into(), end }),
        ("revoke", FederationOperation::Revoke(vec![REVOKED])),
        ("own-acls", FederationOperation::OwnAcls(LINEAGE)),
    ]
    .map(|(name, operation)| (name, Operation::Federation(operation.into())))
    .into()
}

pub(crate) fn records() -> Vec<(&'static str, Record)> {
    let member = FederationMember {
        datacenter: "west".into(),
        incarnation: LINEAGE,
        federation: federation(),
        restores: 1,
        revocations_complete_after: 2,
        empty_primary: None,
    };
    let records = [
        ("federation-member", FederationRecord::Member(member)),
        (
            "replica",
            FederationRecord::Replica(Feed::Acls, Replica { lineage: LINEAGE, cursor: Some(cursor()), copied_ms: 3 }),
        ),
        ("copy-step", FederationRecord::Step(Feed::Keys("config/".into()), changes().into())),
        ("revoked", FederationRecord::Revoked(REVOKED, 4)),
    ]
    .map(|(name, record)| (name, Record::Federation(record.into())));
    [
        &records[..],
        &[("mark-federation", Record::Mark(Topic::Federation, 4)), ("mark-replicas", Record::Mark(Topic::Replicas, 4))],
    ]
    .concat()
}

pub(crate) fn requests() -> Vec<(String, Body)> {
    let keys = |request| FederationRequest::Keys { is_wan: true, request, relay_factor: 2 };
    let pull = Pull { feed: Feed::Acls, cursor: Some(cursor()), wants_tokens: true, wait: Duration::from_secs(5) };
    [
        ("heartbeat", FederationRequest::Heartbeat(300)),
        ("overview", FederationRequest::Overview),
        ("replication", FederationRequest::Replication),
        ("coordinates", FederationRequest::Coordinates),
        ("list-keys", keys(KeyRequest::List)),
        ("install-key", keys(KeyRequest::Install("a".into()))),
        ("use-key", keys(KeyRequest::Use("b".into()))),
        ("remove-key", keys(KeyRequest::Remove("c".into()))),
        ("execute", FederationRequest::Execute(Box::default(), Box::default(), Consistency::STALE)),
        ("resolve", FederationRequest::Resolve("west".into())),
        ("pull", FederationRequest::Pull(pull)),
        ("last-deletion", FederationRequest::LastDeletion),
        ("revoke", FederationRequest::Revoke(vec![REVOKED])),
        ("hand-over", FederationRequest::Amend(Amendment::HandOver("west".into()))),
        ("remove", FederationRequest::Amend(Amendment::Remove("west".into()))),
        ("readmit", FederationRequest::Amend(Amendment::Readmit("west".into()))),
        ("replicate", FederationRequest::Amend(Amendment::Replicate(owned()))),
        ("stop-replicating", FederationRequest::Amend(Amendment::StopReplicating("config/".into()))),
        ("merge", FederationRequest::Amend(Amendment::Merge(LINEAGE))),
        ("promote", FederationRequest::Promote),
        ("is-revoked", FederationRequest::IsRevoked(REVOKED)),
        ("force-promote", FederationRequest::ForcePromote),
        ("accept", FederationRequest::Accept(Feed::Acls)),
    ]
    .map(|(name, request)| (name.to_owned(), request.into()))
    .into()
}

pub(crate) fn replies() -> Vec<(&'static str, Reply)> {
    let heartbeat = Heartbeat {
        has_leader: true,
        configured_primary: Some("north".into()),
        federation: Some(federation()),
        has_config: false,
    };
    let states =
        [LinkState::Local, LinkState::Up, LinkState::Connecting, LinkState::NoLeader, LinkState::Down("cut".into())];
    let links = states.map(|state| LinkStatus {
        datacenter: "west".into(),
        state,
        servers: 3,
        round_trip: Some(Duration::from_millis(50)),
        down_since_ms: None,
    });
    let status = ReplicationStatus {
        feed: Feed::Acls,
        source: "east".into(),
        has_tokens: false,
        index: 1,
        lag: Duration::from_secs(2),
        last_success_ms: Some(3),
        last_error: Some((4, "cut".into())),
        is_failing: true,
        conflicts: vec!["policy".into()],
    };
    let report = KeyReport {
        members: 2,
        answers: 1,
        failures: [("a".into(), "late".into())].into(),
        remarks: [("b".into(), "fine".into())].into(),
        keys: [("c".into(), 3)].into(),
        primary_keys: [("d".into(), 4)].into(),
    };
    let holder = Holder { accessor: REVOKED.accessor, expires_ms: None, rules: Vec::new(), allows_by_default: false };
    let delta = Delta {
        cursor: cursor(),
        lineage: LINEAGE,
        restores: 2,
        is_full: true,
        rules: Some(vec![AclId::Policy(LINEAGE)]),
        changes: changes(),
    };
    let found = Execution { datacenter: Some("west".into()), failovers: 2, ..Execution::default() };
    let found = Answered::new(Indexed::new(1, Answer::Execution(Some(found.into()))).into(), Freshness::LEADER);
    vec![
        ("heartbeat", FederationReply::Heartbeat(heartbeat).into()),
        ("overview", FederationReply::Overview(None, links.into()).into()),
        ("replication", FederationReply::Replication(vec![status]).into()),
        ("coordinates", FederationReply::Coordinates([("west".into(), vec![NodeCoordinate::default()])].into()).into()),
        ("keys", FederationReply::Keys(report).into()),
        ("resolve", FederationReply::Resolve(holder, Box::default(), REVOKED, Some(LINEAGE)).into()),
        ("is-revoked", FederationReply::IsRevoked(true).into()),
        ("pull", FederationReply::Pull(delta).into()),
        ("last-deletion", FederationReply::LastDeletion(300).into()),
        ("failed-over", Reply::Answered(found)),
        ("not-primary", Reply::Written(Response::Refused(quorate_state::Refusal::NotPrimary))),
    ]
}
