//! Every message is read back, damage is refused, and version 1 never changes: while a cluster is upgraded, servers of
//! two releases talk to each other. `fixtures/messages/v1.txt` has one message a line, as version 1 writes it.
//! `v1-compare.txt` has the kind that was added after release 0.1.3.

use std::fmt::Write as _;
use std::path::Path;

use proptest::prelude::*;
use quorate_transcript::frozen;

use super::*;
use crate::protocol::{Member, Membership, NodeId};

fn node(number: u128) -> NodeId {
    NodeId::from_u128(0x1111_2222_3333_4444_5555_6666_7777_8800 + number)
}

fn id(index: u64) -> LogId {
    LogId { term: 3, index }
}

fn vote() -> Vote {
    Vote { term: 3, node: node(1), committed: true }
}

fn members() -> Membership {
    Membership {
        voters: vec![[node(1)].into()],
        members: [(node(1), Member { name: "a".to_owned(), address: "10.0.0.1:8300".to_owned() })].into(),
    }
}

fn requests() -> Vec<(&'static str, Rpc)> {
    let request = VoteRequest { vote: vote(), last_log: Some(id(7)), leadership_transfer: true };
    let payloads =
        [Payload::Blank, Payload::Command(Bytes::from_static(b"a command").into()), Payload::Membership(members())];
    let entries = payloads.into_iter().zip(8..).map(|(payload, index)| Entry { id: id(index), payload }).collect();
    let append = AppendEntries { vote: vote(), previous: Some(id(7)), entries, committed: None };
    let heartbeat = AppendEntries { vote: vote(), previous: None, entries: Vec::new(), committed: Some(id(7)) };
    let snapshot = SnapshotIdentity { last: id(5), length: 99, checksum: 0x1234_5678 };
    let chunk = SnapshotChunk { vote: vote(), snapshot, offset: 4, bytes: Bytes::from_static(b"chunk") };
    let transfer = TransferLeader { from: vote(), to: Some(node(2)), last_log: Some(id(7)) };
    vec![
        ("vote", Rpc::Vote(request.clone())),
        ("pre-vote", Rpc::PreVote(VoteRequest { last_log: None, leadership_transfer: false, ..request.clone() })),
        ("early-pre-vote", Rpc::EarlyPreVote(request)),
        ("heartbeat", Rpc::Heartbeat(heartbeat)),
        ("append-entries", Rpc::AppendEntries(append)),
        ("install-snapshot", Rpc::InstallSnapshot(chunk)),
        ("transfer-leader", Rpc::TransferLeader(transfer.clone())),
        ("resign", Rpc::TransferLeader(TransferLeader { to: None, last_log: None, ..transfer })),
        ("check-membership", Rpc::CheckMembership { known: Some(id(7)) }),
        ("compare", Rpc::Compare { generations: Generations { own: 5, heard: 6 }, renew: true }),
    ]
}

fn replies() -> Vec<(&'static str, Result<RpcReply, RpcError>)> {
    let reply = VoteReply { vote: vote(), granted: true, last_log: Some(id(7)) };
    let reason = || "why".to_owned();
    let position = Position { term: 3, last_log: Some(id(7)), members: members() };
    vec![
        ("vote", Ok(RpcReply::Vote(reply.clone()))),
        ("pre-vote", Ok(RpcReply::PreVote(VoteReply { granted: false, last_log: None, ..reply.clone() }))),
        ("early-pre-vote", Ok(RpcReply::EarlyPreVote(reply))),
        ("heartbeat", Ok(RpcReply::Heartbeat(AppendReply::Success))),
        ("append-entries-partial", Ok(RpcReply::AppendEntries(AppendReply::PartialSuccess(Some(id(7)))))),
        ("append-entries-conflict", Ok(RpcReply::AppendEntries(AppendReply::Conflict))),
        ("append-entries-higher-vote", Ok(RpcReply::AppendEntries(AppendReply::HigherVote(vote())))),
        ("install-snapshot-continue", Ok(RpcReply::InstallSnapshot(SnapshotReply::Continue { offset: 9 }))),
        ("install-snapshot-done", Ok(RpcReply::InstallSnapshot(SnapshotReply::Done { vote: vote() }))),
        ("transfer-leader-accepted", Ok(RpcReply::TransferLeader(TransferReply::Accepted))),
        ("transfer-leader-refused", Ok(RpcReply::TransferLeader(TransferReply::Refused(reason())))),
        ("check-membership", Ok(RpcReply::CheckMembership { removed_at: Some(id(7)) })),
        ("compare", Ok(RpcReply::Compare { generations: Generations { own: 6, heard: 5 }, position })),
        ("disk-full", Err(RpcError::DiskFull)),
        ("storage", Err(RpcError::Storage { reason: reason() })),
        ("malformed", Err(RpcError::Malformed(reason()))),
        ("stopped", Err(RpcError::Stopped { reason: reason() })),
    ]
}

/// Whether bytes are refused.
type IsRefused = fn(&Bytes) -> bool;

/// Each message, and a check of whether its decoder rejects given bytes.
fn messages() -> Vec<(String, Bytes, IsRefused)> {
    let requests = requests().into_iter().map(|(name, request)| {
        let bytes = encode_request(&request);
        assert_eq!(decode_request(&bytes), Ok(request), "{name}");
        let is_refused: IsRefused = |bytes| decode_request(bytes).is_err();
        (format!("request {name}"), bytes, is_refused)
    });
    let replies = replies().into_iter().map(|(name, reply)| {
        let bytes = encode_reply(&reply);
        assert_eq!(decode_reply(&bytes), Ok(reply), "{name}");
        let is_refused: IsRefused = |bytes| decode_reply(bytes).is_err();
        (format!("reply {name}"), bytes, is_refused)
    });
    requests.chain(replies).collect()
}

#[test]
fn messages_are_written_as_before() {
    let (added, first): (Vec<_>, Vec<_>) = messages().into_iter().partition(|(name, ..)| name.ends_with("compare"));
    for (file, messages) in [("v1.txt", first), ("v1-compare.txt", added)] {
        let mut text = String::new();
        for (name, bytes, _) in messages {
            write!(text, "{name} ").unwrap();
            bytes.iter().for_each(|byte| write!(text, "{byte:02x}").unwrap());
            text.push('\n');
        }
        frozen(&Path::new(env!("CARGO_MANIFEST_DIR")).join("fixtures/messages").join(file), text.as_bytes());
    }
}

#[test]
fn a_message_cut_anywhere_too_long_or_of_another_version_is_refused() {
    for (name, bytes, is_refused) in messages() {
        for length in 0..bytes.len() {
            assert!(is_refused(&bytes.slice(..length)), "{name} cut to {length}");
        }
        assert!(is_refused(&[&bytes[..], &[0]].concat().into()), "{name} with one byte more");
        let newer: Bytes = [&[VERSION + 1], &bytes[1..]].concat().into();
        assert!(is_refused(&newer));
    }
}

#[test]
fn what_would_stop_raft_is_refused() {
    let vote_for_ever = Vote { term: u64::MAX, ..vote() };
    let append = |previous, id| {
        let entries = vec![Entry { id, payload: Payload::Blank }];
        Rpc::AppendEntries(AppendEntries { vote: vote(), previous, entries, committed: None })
    };
    for request in [
        Rpc::Vote(VoteRequest { vote: vote_for_ever, last_log: None, leadership_transfer: true }),
        append(None, id(5_000)),
        append(Some(id(7)), id(9)),
        append(Some(id(7)), LogId { term: 2, index: 8 }),
    ] {
        assert_eq!(decode_request(&encode_request(&request)), Err(Malformed::Damaged), "{request:?}");
    }
}

proptest! {
    #[test]
    fn no_bytes_cause_a_panic(mut bytes in proptest::collection::vec(any::<u8>(), 2..200), kind in 0..10u8) {
        (bytes[0], bytes[1]) = (VERSION, kind);
        let bytes = Bytes::from(bytes);
        let _ = decode_request(&bytes);
        let _ = decode_reply(&bytes);
    }
}
