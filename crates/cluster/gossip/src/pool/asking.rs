//! This member's queries: who has answered, and when they time out.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bytes::Bytes;

use super::query::{Ask, Purpose, QUERY_TIMEOUT_MAX, QueryId, Response};
use super::report::Report;
use super::{Pool, filter};
use crate::swim::{Class, MEMBERS_MAX, TooLong};
use crate::wire::message::Name;
use crate::wire::serf::{self, LamportTime, Message, Query};

/// The maximum number of queries of this member in progress.
pub const QUERIES_MAX: usize = 64;

/// How many rounds of gossip the members have to hear a query and to answer, for each digit of the pool's size: 3.2 s
/// in a pool of up to 9 members, 6.4 s up to 99. Serf allows the same.
const ROUNDS_TO_ANSWER: u32 = 16;

/// The maximum number of members to which a query is repeated at a time. If more are silent, the rumour is still on its
/// way.
const REPEATS_MAX: usize = 64;

/// Why a query was not sent.
#[derive(Clone, Debug, PartialEq, thiserror::Error)]
pub enum AskError {
    /// Others must end first.
    #[error("this member is already waiting for answers to {QUERIES_MAX} queries; try again later")]
    TooMany,
    /// It must fit into a datagram.
    #[error(transparent)]
    TooLong(#[from] TooLong),
    /// No member could read it.
    #[error("a filter has an invalid regular expression: {0}")]
    Expression(#[from] regex::Error),
}

/// A query in progress.
pub(super) struct Running {
    time: LamportTime,
    until: Duration,
    /// The query, encoded.
    message: Bytes,
    purpose: Purpose,
    acknowledged: BTreeSet<Name>,
    answered: BTreeSet<Name>,
}

/// The queries in progress.
pub(super) type Queries = BTreeMap<QueryId, Running>;

impl Pool {
    /// Asks the members. [`Report::Responded`] and finally [`Report::QueryEnded`] follow.
    pub fn ask(&mut self, now: Duration, ask: Ask) -> Result<QueryId, AskError> {
        filter::check(&ask.filters)?;
        let id = self.begin_query(now, ask, Purpose::Owner)?;
        self.settle(now);
        Ok(id)
    }

    /// Sends a query straight to the members that have not answered it: a rumour misses a member now and then. Those
    /// that have heard it ignore it.
    pub fn repeat_query(&mut self, now: Duration, id: QueryId) {
        let Some(running) = self.asking.get(&id) else { return };
        let present = self.members.values().map(|entry| &entry.member).filter(|member| !member.is_gone());
        for member in present.filter(|member| !running.answered.contains(member.name())).take(REPEATS_MAX) {
            // It fitted the first time.
            let _ = self.swim.tell(member.address(), running.message.clone());
        }
        self.settle(now);
    }

    pub(super) fn begin_query(&mut self, now: Duration, ask: Ask, purpose: Purpose) -> Result<QueryId, AskError> {
        if self.asking.len() >= QUERIES_MAX {
            return Err(AskError::TooMany);
        }
        let timeout = ask.timeout.unwrap_or_else(|| self.time_to_answer()).min(QUERY_TIMEOUT_MAX);
        // A node can't answer without knowing the id.
        let id = self.random.small();
        let query = Query {
            time: self.query_clock.next(),
            id,
            address: self.address,
            source: self.name.clone(),
            filters: ask.filters,
            wants_ack: ask.wants_ack,
            no_broadcast: false,
            relay_factor: ask.relay_factor,
            timeout,
            name: ask.name,
            payload: ask.payload,
        };
        let message = Message::Query(query.clone()).encode();
        self.swim.broadcast(now, Class::Query, None, message.clone())?;
        let time = query.time;
        let acknowledged = BTreeSet::new();
        let answered = BTreeSet::new();
        self.asking.insert(id, Running { time, until: now + timeout, message, purpose, acknowledged, answered });
        self.hear_query(now, query);
        Ok(id)
    }

    fn time_to_answer(&self) -> Duration {
        let digits = self.swim.present().checked_ilog10().unwrap_or(0) + 1;
        self.config.swim.gossip_interval * ROUNDS_TO_ANSWER * digits
    }

    /// Counts each member's answer once.
    pub(super) fn hear_response(&mut self, response: serf::Response) {
        let serf::Response { time, id, from, is_ack, payload } = response;
        let Some(running) = self.asking.get_mut(&id).filter(|running| running.time == time) else {
            return;
        };
        let heard = if is_ack { &mut running.acknowledged } else { &mut running.answered };
        // There can't be more members that answer.
        if heard.len() >= MEMBERS_MAX || !heard.insert(from.clone()) {
            return;
        }
        match &mut running.purpose {
            Purpose::Name(votes) => votes.count(&payload),
            Purpose::Owner if is_ack => self.report(Report::Responded(id, Response::Received(from))),
            Purpose::Owner => self.report(Report::Responded(id, Response::Answered(from, payload))),
        }
    }

    /// When the next query ends.
    pub(super) fn next_query_end(&self) -> Option<Duration> {
        self.asking.values().map(|running| running.until).min()
    }

    /// Ends the queries that have timed out.
    pub(super) fn end_queries(&mut self, now: Duration) {
        let ended: Vec<_> = self.asking.extract_if(.., |_, running| running.until <= now).collect();
        for (id, running) in ended {
            match running.purpose {
                Purpose::Owner => self.report(Report::QueryEnded(id)),
                Purpose::Name(votes) => self.decide_conflict(&votes),
            }
        }
    }

    pub(super) fn asks_for_its_name(&self) -> bool {
        self.asking.values().any(|running| matches!(running.purpose, Purpose::Name(_)))
    }
}
