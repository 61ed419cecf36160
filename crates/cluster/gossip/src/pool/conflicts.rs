//! Two members with the same name. Each asks the others who has it. A member loses if most of them know the name at
//! another address: they ignore it, so its owner must give it a different name.

use std::net::SocketAddr;
use std::time::Duration;

use super::Pool;
use super::query::{Ask, Purpose, Votes};
use super::report::Report;
use crate::wire::message::Name;
use crate::wire::serf::Question;

impl Pool {
    pub(super) fn hear_conflict(&mut self, now: Duration, node: &Name, known: SocketAddr, other: SocketAddr) {
        self.report(Report::Conflict { node: node.clone(), known, other });
        if *node == self.name {
            self.vote_on_name(now);
        }
    }

    /// Whether this member has lost the last vote on its name.
    pub fn has_lost_name(&self) -> bool {
        self.has_lost_name
    }

    /// Asks the others who has this member's name.
    pub fn vote_on_name(&mut self, now: Duration) {
        if self.departure.is_some() || self.asks_for_its_name() {
            return;
        }
        let votes = Votes { address: self.address, for_me: 0, against_me: 0 };
        let name = Question::Conflict.name().to_owned();
        let payload = self.name.as_bytes().to_vec().into();
        // If there are too many queries, the conflict will still be there later.
        let _ = self.begin_query(now, Ask { name, payload, ..Ask::default() }, Purpose::Name(votes));
    }

    pub(super) fn decide_conflict(&mut self, votes: &Votes) {
        // Serf wants a majority, too, so in a draw both lose.
        self.has_lost_name = votes.against_me > 0 && votes.against_me >= votes.for_me;
        if self.has_lost_name {
            self.report(Report::NameLost);
        }
    }
}
