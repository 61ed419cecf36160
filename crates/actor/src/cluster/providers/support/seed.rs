//! What members send to a support node, and how it answers.
//!
//! A member announces itself with the messages of Proto.Actor's Seed provider. The rest is our own. An announcement
//! puts nobody in the view: a member adds itself, which a Proto.Actor member doesn't do.

use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use super::holder::{Holder, Motion, Vote};
use crate::Reply;
use crate::cluster::membership::Member;
use crate::cluster::providers::announcements::{Announcements, TIME_TO_LIVE, host_and_port, node_of};
use crate::remote::Protocol;
pub(super) use crate::remote::housekeeping::SEED;

#[derive(Debug, Protocol)]
#[protocol(name = "quorate.seed")]
pub(super) enum Request {
    #[protocol(protobuf, name = "cluster.seed.JoinRequest", answer = "cluster.seed.JoinResponse")]
    Join(JoinRequest, Reply<JoinResponse>),
    /// Forgets the member with this id.
    Withdraw(String, Reply<()>),
    Discover(Reply<Discovered>),
    Vote(Motion, Reply<Vote>),
}

#[derive(Debug, Serialize, Deserialize)]
pub(super) enum Discovered {
    Alive(Vec<Member>),
    /// The support node has just started, so some members may not have announced themselves yet.
    TooEarly,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct JoinRequest {
    #[prost(message, optional, tag = "1")]
    joiner: Option<SeedMember>,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct JoinResponse {
    /// The support node itself.
    #[prost(message, optional, tag = "1")]
    member: Option<SeedMember>,
}

/// Proto.Actor's `cluster.Member`.
#[derive(Clone, PartialEq, prost::Message)]
struct SeedMember {
    #[prost(string, tag = "1")]
    host: String,
    #[prost(int32, tag = "2")]
    port: i32,
    #[prost(string, tag = "3")]
    id: String,
    #[prost(string, repeated, tag = "4")]
    kinds: Vec<String>,
}

impl JoinRequest {
    pub(super) fn of(joiner: &Member) -> Self {
        Self { joiner: SeedMember::of(joiner) }
    }
}

impl SeedMember {
    fn of(member: &Member) -> Option<Self> {
        let (host, port) = host_and_port(&member.node).ok()?;
        Some(Self { host: host.to_owned(), port: port.into(), id: member.id.clone(), kinds: member.kinds.clone() })
    }
}

/// All that a support node knows.
#[derive(Debug)]
pub(super) struct Seed {
    /// How it describes itself unless it is a member.
    itself: Member,
    holder: Holder,
    announcements: Announcements,
}

impl Seed {
    pub(super) fn new(now: Instant, itself: Member, first_epoch: u64) -> Self {
        Self { itself, holder: Holder::new(now, first_epoch), announcements: Announcements::default() }
    }

    pub(super) fn answer(&mut self, now: Instant, request: Request) {
        match request {
            Request::Join(JoinRequest { joiner }, reply) => {
                // Without a joiner, the dropped reply fails the request.
                let Some(SeedMember { host, port, id, kinds }) = joiner else { return };
                self.announcements.add(now, Member { id, node: node_of(&host, port), kinds, ..Member::default() });
                let member = self.announcements.alive(now).into_iter().find(|member| member.node == self.itself.node);
                reply.send(JoinResponse { member: SeedMember::of(member.as_ref().unwrap_or(&self.itself)) });
            }
            Request::Withdraw(id, reply) => {
                self.announcements.remove(&id);
                reply.send(());
            }
            Request::Discover(reply) if self.holder.age(now) < TIME_TO_LIVE => reply.send(Discovered::TooEarly),
            Request::Discover(reply) => reply.send(Discovered::Alive(self.announcements.alive(now))),
            Request::Vote(motion, reply) => reply.send(self.holder.vote(now, motion)),
        }
    }
}

#[cfg(test)]
mod tests {
    use prost::Message;

    use super::*;

    #[test]
    fn a_join_request_has_the_field_numbers_of_proto_actor() {
        let joiner = Member { id: "i".into(), node: "h:5".into(), kinds: vec!["k".into()], ..Member::default() };
        assert_eq!(JoinRequest::of(&joiner).encode_to_vec(), b"\x0a\x0b\x0a\x01h\x10\x05\x1a\x01i\x22\x01k");
    }
}
