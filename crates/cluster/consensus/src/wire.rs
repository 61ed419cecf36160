//! The messages between servers, in bytes: a version, a kind, and the fields in their order in [`crate::protocol`].
//! Numbers are little-endian, and lengths come first.
//!
//! The bytes come from a peer, so decoders never panic and never trust a length. Commands and chunks of snapshots are
//! not copied when they are decoded.

use bytes::Bytes;

use crate::codec::{self, Reader, put_text, put_u32, put_u64};
use crate::error::RpcError;
use crate::protocol::{
    AppendEntries, AppendReply, Entry, Generations, LogId, Payload, Position, Rpc, RpcReply, SnapshotChunk,
    SnapshotIdentity, SnapshotReply, TransferLeader, TransferReply, Vote, VoteReply, VoteRequest,
};

/// The version of all messages.
const VERSION: u8 = 1;

/// No cluster reaches a higher term, and one that was stored would soon overflow, again after each restart.
const TERM_MAX: u64 = 1 << 62;

/// Why a message can't be decoded.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Malformed {
    /// The sender speaks a different version.
    #[error("the message has version {0}, and this program reads version {VERSION}")]
    Version(u8),
    /// These bytes were never written as a message.
    #[error("the message is damaged")]
    Damaged,
}

pub fn encode_request(request: &Rpc) -> Bytes {
    let mut out = vec![VERSION];
    match request {
        Rpc::Vote(request) => put_vote_request(&mut out, 1, request),
        Rpc::PreVote(request) => put_vote_request(&mut out, 2, request),
        Rpc::EarlyPreVote(request) => put_vote_request(&mut out, 3, request),
        Rpc::Heartbeat(request) => put_append(&mut out, 4, request),
        Rpc::AppendEntries(request) => put_append(&mut out, 5, request),
        Rpc::InstallSnapshot(SnapshotChunk {
            vote,
            snapshot: SnapshotIdentity { last, length, checksum },
            offset,
            bytes,
        }) => {
            out.push(6);
            put_vote(&mut out, *vote);
            codec::put_log_id(&mut out, Some(*last));
            put_u64(&mut out, *length);
            put_u32(&mut out, *checksum);
            put_u64(&mut out, *offset);
            put_bytes(&mut out, bytes);
        }
        Rpc::TransferLeader(TransferLeader { from, to, last_log }) => {
            out.push(7);
            put_vote(&mut out, *from);
            out.push(to.is_some() as u8);
            out.extend_from_slice(to.unwrap_or_default().as_bytes());
            codec::put_log_id(&mut out, *last_log);
        }
        Rpc::CheckMembership { known } => {
            out.push(8);
            codec::put_log_id(&mut out, *known);
        }
        Rpc::Compare { generations, renew } => {
            out.push(9);
            put_generations(&mut out, *generations);
            out.push(*renew as u8);
        }
    }
    out.into()
}

pub fn decode_request(bytes: &Bytes) -> Result<Rpc, Malformed> {
    decode(bytes, |reader| {
        Some(match reader.u8()? {
            1 => Rpc::Vote(vote_request(reader)?),
            2 => Rpc::PreVote(vote_request(reader)?),
            3 => Rpc::EarlyPreVote(vote_request(reader)?),
            4 => Rpc::Heartbeat(append(reader, bytes)?),
            5 => Rpc::AppendEntries(append(reader, bytes)?),
            6 => Rpc::InstallSnapshot(SnapshotChunk {
                vote: vote(reader)?,
                snapshot: SnapshotIdentity {
                    last: codec::log_id(reader)??,
                    length: reader.u64()?,
                    checksum: reader.u32()?,
                },
                offset: reader.u64()?,
                bytes: shared(reader, bytes)?,
            }),
            7 => {
                let from = vote(reader)?;
                let is_chosen = flag(reader)?;
                let to = reader.node()?;
                Rpc::TransferLeader(TransferLeader {
                    from,
                    to: is_chosen.then_some(to),
                    last_log: codec::log_id(reader)?,
                })
            }
            8 => Rpc::CheckMembership { known: codec::log_id(reader)? },
            9 => Rpc::Compare { generations: generations(reader)?, renew: flag(reader)? },
            _ => return None,
        })
    })
}

/// Encodes the answer to a request.
pub fn encode_reply(reply: &Result<RpcReply, RpcError>) -> Bytes {
    let mut out = vec![VERSION];
    match reply {
        Ok(RpcReply::Vote(reply)) => put_vote_reply(&mut out, 1, reply),
        Ok(RpcReply::PreVote(reply)) => put_vote_reply(&mut out, 2, reply),
        Ok(RpcReply::EarlyPreVote(reply)) => put_vote_reply(&mut out, 3, reply),
        Ok(RpcReply::Heartbeat(reply)) => put_append_reply(&mut out, 4, reply),
        Ok(RpcReply::AppendEntries(reply)) => put_append_reply(&mut out, 5, reply),
        Ok(RpcReply::InstallSnapshot(SnapshotReply::Continue { offset })) => {
            out.extend([6, 0]);
            put_u64(&mut out, *offset);
        }
        Ok(RpcReply::InstallSnapshot(SnapshotReply::Done { vote })) => {
            out.extend([6, 1]);
            put_vote(&mut out, *vote);
        }
        Ok(RpcReply::TransferLeader(TransferReply::Accepted)) => out.extend([7, 0]),
        Ok(RpcReply::TransferLeader(TransferReply::Refused(why))) => {
            out.extend([7, 1]);
            put_text(&mut out, why);
        }
        Ok(RpcReply::CheckMembership { removed_at }) => {
            out.push(8);
            codec::put_log_id(&mut out, *removed_at);
        }
        Ok(RpcReply::Compare { generations, position: Position { term, last_log, members } }) => {
            out.push(9);
            put_generations(&mut out, *generations);
            put_u64(&mut out, *term);
            codec::put_log_id(&mut out, *last_log);
            codec::put_membership(&mut out, members);
        }
        Err(RpcError::DiskFull) => out.push(64),
        Err(RpcError::Storage { reason }) => {
            out.push(65);
            put_text(&mut out, reason);
        }
        Err(RpcError::Malformed(what)) => {
            out.push(66);
            put_text(&mut out, what);
        }
        Err(RpcError::Stopped { reason }) => {
            out.push(67);
            put_text(&mut out, reason);
        }
    }
    out.into()
}

/// Decodes the answer to a request.
pub fn decode_reply(bytes: &Bytes) -> Result<Result<RpcReply, RpcError>, Malformed> {
    decode(bytes, |reader| {
        Some(Ok(match reader.u8()? {
            1 => RpcReply::Vote(vote_reply(reader)?),
            2 => RpcReply::PreVote(vote_reply(reader)?),
            3 => RpcReply::EarlyPreVote(vote_reply(reader)?),
            4 => RpcReply::Heartbeat(append_reply(reader)?),
            5 => RpcReply::AppendEntries(append_reply(reader)?),
            6 => RpcReply::InstallSnapshot(match flag(reader)? {
                false => SnapshotReply::Continue { offset: reader.u64()? },
                true => SnapshotReply::Done { vote: vote(reader)? },
            }),
            7 => RpcReply::TransferLeader(match flag(reader)? {
                false => TransferReply::Accepted,
                true => TransferReply::Refused(reader.text()?),
            }),
            8 => RpcReply::CheckMembership { removed_at: codec::log_id(reader)? },
            9 => RpcReply::Compare {
                generations: generations(reader)?,
                position: Position {
                    term: reader.u64()?,
                    last_log: codec::log_id(reader)?,
                    members: codec::membership(reader)?,
                },
            },
            64 => return Some(Err(RpcError::DiskFull)),
            65 => return Some(Err(RpcError::Storage { reason: reader.text()? })),
            66 => return Some(Err(RpcError::Malformed(reader.text()?))),
            67 => return Some(Err(RpcError::Stopped { reason: reader.text()? })),
            _ => return None,
        }))
    })
}

fn decode<T>(bytes: &Bytes, read: impl FnOnce(&mut Reader<'_>) -> Option<T>) -> Result<T, Malformed> {
    let mut reader = Reader::new(bytes);
    match reader.u8() {
        Some(VERSION) => {}
        Some(version) => return Err(Malformed::Version(version)),
        None => return Err(Malformed::Damaged),
    }
    let value = read(&mut reader).ok_or(Malformed::Damaged)?;
    reader.end().map(|()| value).ok_or(Malformed::Damaged)
}

fn flag(reader: &mut Reader<'_>) -> Option<bool> {
    match reader.u8()? {
        0 => Some(false),
        1 => Some(true),
        _ => None,
    }
}

fn put_bytes(out: &mut Vec<u8>, bytes: &[u8]) {
    put_u32(out, bytes.len() as u32);
    out.extend_from_slice(bytes);
}

/// Takes bytes with their length off the front, as a part of `all`.
fn shared(reader: &mut Reader<'_>, all: &Bytes) -> Option<Bytes> {
    let length = reader.u32()? as usize;
    Some(all.slice_ref(reader.take(length)?))
}

fn put_generations(out: &mut Vec<u8>, generations: Generations) {
    put_u64(out, generations.own);
    put_u64(out, generations.heard);
}

fn generations(reader: &mut Reader<'_>) -> Option<Generations> {
    Some(Generations { own: reader.u64()?, heard: reader.u64()? })
}

fn put_vote(out: &mut Vec<u8>, vote: Vote) {
    put_u64(out, vote.term);
    out.extend_from_slice(vote.node.as_bytes());
    out.push(vote.committed as u8);
}

fn vote(reader: &mut Reader<'_>) -> Option<Vote> {
    let term = reader.u64().filter(|term| *term <= TERM_MAX)?;
    Some(Vote { term, node: reader.node()?, committed: flag(reader)? })
}

fn put_vote_request(out: &mut Vec<u8>, kind: u8, request: &VoteRequest) {
    out.push(kind);
    put_vote(out, request.vote);
    codec::put_log_id(out, request.last_log);
    out.push(request.leadership_transfer as u8);
}

fn vote_request(reader: &mut Reader<'_>) -> Option<VoteRequest> {
    Some(VoteRequest { vote: vote(reader)?, last_log: codec::log_id(reader)?, leadership_transfer: flag(reader)? })
}

fn put_vote_reply(out: &mut Vec<u8>, kind: u8, reply: &VoteReply) {
    out.push(kind);
    put_vote(out, reply.vote);
    out.push(reply.granted as u8);
    codec::put_log_id(out, reply.last_log);
}

fn vote_reply(reader: &mut Reader<'_>) -> Option<VoteReply> {
    Some(VoteReply { vote: vote(reader)?, granted: flag(reader)?, last_log: codec::log_id(reader)? })
}

fn put_append(out: &mut Vec<u8>, kind: u8, request: &AppendEntries) {
    out.push(kind);
    put_vote(out, request.vote);
    codec::put_log_id(out, request.previous);
    codec::put_log_id(out, request.committed);
    put_u32(out, request.entries.len() as u32);
    for Entry { id: LogId { term, index }, payload } in &request.entries {
        put_u64(out, *term);
        put_u64(out, *index);
        match payload {
            Payload::Blank => out.push(0),
            Payload::Command(command) => {
                out.push(1);
                put_bytes(out, command.bytes());
            }
            Payload::Membership(membership) => {
                out.push(2);
                codec::put_membership(out, membership);
            }
        }
    }
}

fn append(reader: &mut Reader<'_>, all: &Bytes) -> Option<AppendEntries> {
    let vote = vote(reader)?;
    let previous = codec::log_id(reader)?;
    let committed = codec::log_id(reader)?;
    let mut entries = Vec::new();
    let mut last = previous;
    for _ in 0..reader.u32()? {
        let id = LogId { term: reader.u64()?, index: reader.u64()? };
        // Raft stops at a gap in its log.
        let follows = |last: LogId| last.index.checked_add(1) == Some(id.index) && last.term <= id.term;
        if !last.replace(id).map_or(id.index == 0, follows) {
            return None;
        }
        let payload = match reader.u8()? {
            0 => Payload::Blank,
            1 => Payload::Command(shared(reader, all)?.into()),
            2 => Payload::Membership(codec::membership(reader)?),
            _ => return None,
        };
        entries.push(Entry { id, payload });
    }
    Some(AppendEntries { vote, previous, entries, committed })
}

fn put_append_reply(out: &mut Vec<u8>, kind: u8, reply: &AppendReply) {
    out.push(kind);
    match reply {
        AppendReply::Success => out.push(0),
        AppendReply::PartialSuccess(last) => {
            out.push(1);
            codec::put_log_id(out, *last);
        }
        AppendReply::Conflict => out.push(2),
        AppendReply::HigherVote(vote) => {
            out.push(3);
            put_vote(out, *vote);
        }
    }
}

fn append_reply(reader: &mut Reader<'_>) -> Option<AppendReply> {
    Some(match reader.u8()? {
        0 => AppendReply::Success,
        1 => AppendReply::PartialSuccess(codec::log_id(reader)?),
        2 => AppendReply::Conflict,
        3 => AppendReply::HigherVote(vote(reader)?),
        _ => return None,
    })
}

#[cfg(test)]
mod tests;
