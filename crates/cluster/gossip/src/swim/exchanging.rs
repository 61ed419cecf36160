//! The full state exchange with one member: when joining, and from time to time, in case some news was missed.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;

use super::effect::Effect;
use super::news::{Audience, is_valid};
use super::{NotAdmitted, Presence, Swim};
use crate::wire::message::{Claim, Condition, Exchange, Name, NodeState};

/// Up to this many members, exchanges are as frequent as configured. In a larger pool each one is larger, so they are
/// less frequent in proportion.
const MEMBERS_AT_FULL_RATE: usize = 64;

/// With this many queued rumours about members, gossip is behind: a datagram holds only about four alive messages.
const BACKLOG_MIN: usize = 128;

/// When a pool joins a larger one of more members than this, its other members learn those in their own exchanges.
/// Rumours about them would mostly reach members that know them already.
const ANNOUNCED_MAX: usize = 32;

/// Why a remote pool can't merge with ours.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("member {node:?} at {address} is not accepted: {reason}")]
pub struct Refused {
    /// The member that is not accepted.
    pub node: Name,
    pub address: SocketAddr,
    /// Why, as a sentence.
    pub reason: NotAdmitted,
}

impl Swim {
    pub(super) fn all_states(&self, is_join: bool) -> Exchange {
        let leaves = self.presence != Presence::Here;
        let nodes = self.table.iter().map(|entry| {
            let is_leaving = leaves && Arc::ptr_eq(&entry.profile, &self.me);
            let condition = if is_leaving { Condition::Left } else { entry.condition };
            NodeState { node: entry.profile.alive(entry.incarnation), condition }
        });
        Exchange { is_join, nodes: nodes.collect(), user_state: Bytes::new() }
    }

    pub(super) fn take_over(&mut self, remote: &Exchange) -> Result<(), Refused> {
        let mut news = Vec::new();
        for state in &remote.nodes {
            if self.check_state(state, remote.is_join)? {
                news.push(state);
            }
        }
        // A newcomer has learned everything from the others, so nobody else needs to hear it. After a restart it is not
        // alone for long: datagrams name some members before the first exchange ends.
        let is_newcomer = self.is_alone() || news.len() > self.table.len().max(ANNOUNCED_MAX);
        let audience = if is_newcomer { Audience::Nobody } else { Audience::Everyone };
        if is_newcomer {
            self.table.reserve(news.len());
            self.effects.reserve(news.len());
        }
        // The newest rumour is sent first and dropped last, and that should be this member's refutation.
        news.sort_by_key(|state| state.node.node == self.me.node);
        for state in news {
            self.hear_state(state, audience);
        }
        if is_newcomer {
            let pause = self.exchange_pause();
            self.next_exchange = self.clock.now() + self.random.part_of(pause);
        }
        Ok(())
    }

    fn hear_state(&mut self, NodeState { node, condition }: &NodeState, audience: Audience) {
        let claim = |from| Claim { incarnation: node.incarnation, node: node.node.clone(), from };
        match condition {
            Condition::Alive => self.hear_alive(node, audience),
            Condition::Left => self.hear_dead(&claim(node.node.clone())),
            Condition::Suspect => self.hear_suspect(&claim(self.me.node.clone())),
            Condition::Dead => {
                // That may be outdated, so the member gets time to refute it.
                self.hear_suspect(&claim(self.me.node.clone()));
                let known = self.table.find(&node.node).map(|place| self.table.get(place).incarnation);
                if known.is_some_and(|known| node.incarnation >= known) {
                    self.suspicions.hurry(&node.node);
                }
            }
        }
    }

    /// Whether a state is news. It is refused if it is about a node that is not admitted.
    fn check_state(&self, state: &NodeState, is_join: bool) -> Result<bool, Refused> {
        let NodeState { node: alive, condition } = state;
        let is_present = matches!(condition, Condition::Alive | Condition::Suspect);
        if !is_present || alive.node == self.me.node || !is_valid(alive) {
            return Ok(true);
        }
        let known = self.table.find(&alive.node).map(|place| self.table.get(place));
        if let Some(known) = known.filter(|known| known.profile.is_in(alive)) {
            return Ok(*condition != Condition::Alive || alive.incarnation > known.incarnation);
        }
        let refused = |reason| Refused { node: alive.node.clone(), address: alive.address, reason };
        // A joining node can still be refused. Later, it is a conflict.
        if let Some(known) = known.filter(|known| is_join && known.profile.address != alive.address)
            && !self.may_move(known, alive)
        {
            let owner = known.profile.address;
            return Err(refused(
                format!("its name is taken by the member at {owner}, which is alive or was until recently").into(),
            ));
        }
        self.admit(alive).map(|()| true).map_err(refused)
    }

    /// Asks for an exchange with a random member, if it is time.
    pub(super) fn exchange_if_due(&mut self) {
        if self.clock.now() < self.next_exchange || self.is_alone() || self.presence != Presence::Here {
            return;
        }
        self.next_exchange = self.clock.now() + self.exchange_pause();
        let partner = self.pick(1, |entry| entry.condition == Condition::Alive).pop();
        if let Some(partner) = partner {
            self.effects.push_back(Effect::Exchange { with: partner.address, node: partner.node.clone() });
        }
    }

    /// Brings the next exchange forward if gossip is behind, as it is after a mass restart.
    pub(super) fn catch_up(&mut self) {
        let latest = self.clock.now() + self.config.push_pull_interval;
        if self.rumours.count(None) >= BACKLOG_MIN && self.next_exchange > latest {
            self.next_exchange = latest - self.random.part_of(self.config.push_pull_interval / 2);
        }
    }

    fn exchange_pause(&self) -> Duration {
        let times = self.table.len().div_ceil(MEMBERS_AT_FULL_RATE);
        // There are at most MEMBERS_MAX.
        self.config.push_pull_interval * times as u32
    }
}
