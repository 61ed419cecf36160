//! Answering pings.

use std::net::SocketAddr;

use super::Swim;
use crate::wire::message::{Claim, Condition, Message, Ping};

impl Swim {
    pub(super) fn hear_ping(&mut self, from: SocketAddr, ping: &Ping) {
        if !self.is_for_me(ping) {
            return;
        }
        let mut answer = vec![Message::Ack { sequence: ping.sequence, payload: self.ack_payload.clone() }];
        let source = ping.source.as_ref();
        if !self.is_everyone_alive() {
            answer.extend(source.and_then(|source| self.claim_about(&source.node)));
        }
        self.send(source.map_or(from, |source| source.address), answer);
    }

    fn is_everyone_alive(&self) -> bool {
        self.suspicions.is_empty() && self.table.present() == self.table.len()
    }

    pub(super) fn is_for_me(&self, ping: &Ping) -> bool {
        ping.node.is_empty() || ping.node == self.me.node
    }

    /// The claim to send to an active member that we don't consider alive, so that it can refute it.
    fn claim_about(&self, node: &str) -> Option<Message> {
        let entry = self.table.get(self.table.find(node)?);
        let node = entry.profile.node.clone();
        let claim = Claim { incarnation: entry.incarnation, node, from: self.me.node.clone() };
        match entry.condition {
            Condition::Alive => None,
            Condition::Suspect => Some(Message::Suspect(claim)),
            Condition::Dead | Condition::Left => Some(Message::Dead(claim)),
        }
    }
}
