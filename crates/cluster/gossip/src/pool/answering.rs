//! Queries from other members: rebroadcasting them, and answering those that target this member.

use std::net::SocketAddr;
use std::time::Duration;

use bytes::Bytes;

use super::query::{Asked, QUERY_TIMEOUT_MAX};
use super::report::Report;
use super::{Pool, filter};
use crate::swim::{Class, TooLong};
use crate::wire::message::Name;
use crate::wire::serf::{Message, NamedMember, Query, Question, Response, decode_key};

/// The first version of memberlist's protocol whose members relay answers.
const RELAYS_SINCE: u8 = 5;

/// Why an answer was not sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum AnswerError {
    /// Nobody is waiting for it any more.
    #[error("the query's deadline has passed")]
    TooLate,
    /// It must fit into a datagram.
    #[error(transparent)]
    TooLong(#[from] TooLong),
}

impl Pool {
    /// Answers a query.
    pub fn answer(&mut self, now: Duration, asked: Asked, payload: Bytes) -> Result<(), AnswerError> {
        if now >= asked.until {
            return Err(AnswerError::TooLate);
        }
        self.respond(&asked, false, payload)?;
        self.settle(now);
        Ok(())
    }

    /// A query has arrived as a message. If it is new, it is rebroadcast.
    pub(super) fn pass_on_query(&mut self, now: Duration, query: Query, message: Bytes) {
        let is_for_others = !query.no_broadcast;
        if self.hear_query(now, query) && is_for_others {
            self.pass_on(now, Class::Query, None, message);
        }
    }

    /// Deals with a query, if it is new.
    pub(super) fn hear_query(&mut self, now: Duration, query: Query) -> bool {
        if !self.query_clock.witness(query.time) {
            self.counters.refused += 1;
            return false;
        }
        let is_new = self.queries.add(query.time, query.id);
        if is_new && filter::matches(&query.filters, &self.name, &self.tags) {
            self.deal_with(now, query);
        }
        is_new
    }

    fn deal_with(&mut self, now: Duration, query: Query) {
        let asked = Asked {
            name: query.name,
            payload: query.payload,
            from: query.source,
            until: now + query.timeout.min(QUERY_TIMEOUT_MAX),
            time: query.time,
            id: query.id,
            address: query.address,
            relay_factor: query.relay_factor,
        };
        if query.wants_ack {
            // An ack is always short enough.
            let _ = self.respond(&asked, true, Bytes::new());
        }
        match Question::of(&asked.name) {
            Some(Question::Ping) => {}
            Some(Question::Conflict) => self.tell_who_has_a_name(&asked),
            Some(question) => match decode_key(&asked.payload) {
                Ok(key) => self.report(Report::KeysAsked { question, key, asked }),
                Err(_) => self.counters.refused += 1,
            },
            // A newer release may have more questions.
            None if asked.name.starts_with(Question::PREFIX) => {}
            None => self.report(Report::Asked(asked)),
        }
    }

    fn tell_who_has_a_name(&mut self, asked: &Asked) {
        // The member whose name is disputed has no vote.
        let Ok(node) = std::str::from_utf8(&asked.payload).map(Name::from) else { return };
        if node != self.name {
            let known = self.members.get(&node).map(|entry| entry.member.named());
            // A member with many tags may not fit. Others will answer, or have the same problem.
            let _ = self.respond(asked, false, NamedMember::encode(known.as_ref()));
        }
    }

    fn respond(&mut self, asked: &Asked, is_ack: bool, payload: Bytes) -> Result<(), TooLong> {
        let response = Response { time: asked.time, id: asked.id, from: self.name.clone(), is_ack, payload };
        if asked.address == self.address {
            self.hear_response(response);
            return Ok(());
        }
        let message = Message::Response(response).encode();
        self.swim.tell(asked.address, message.clone())?;
        if asked.relay_factor > 0 {
            self.send_through_others(asked, message);
        }
        Ok(())
    }

    /// Sends an answer again through some other members, in case the direct path fails.
    fn send_through_others(&mut self, asked: &Asked, message: Bytes) {
        let relay = Message::Relay { to: asked.address, node: asked.from.clone(), message }.encode();
        let suits = |profile: &crate::swim::Profile| profile.versions[1] >= RELAYS_SINCE && profile.node != asked.from;
        for helper in self.swim.choose(asked.relay_factor.into(), suits) {
            // An answer with no room for the relay address is only sent directly.
            let _ = self.swim.tell(helper.address, relay.clone());
        }
    }

    /// Relays an answer, but only to a member at its known address, so nobody can make us send packets elsewhere.
    pub(super) fn hear_relay(&mut self, to: SocketAddr, node: &str, message: Bytes) {
        let is_known = self.members.get(node).is_some_and(|entry| entry.member.address() == to);
        if !is_known || self.swim.tell(to, message).is_err() {
            self.counters.refused += 1;
        }
    }
}
