//! A server never goes back: to an earlier term or vote, or to fewer committed or applied entries.
//!
//! After a crash it may have to learn again what is committed, and its last vote counts only if another server could
//! have heard of it. A leader's votes always qualify. On an older copy of its disk, it starts over.

use std::collections::BTreeMap;

use quorate_consensus::LogId;
use quorate_protocol::NodeId;

use super::{Property, ServerView, View};

#[derive(Default)]
pub(super) struct OnlyForwards {
    /// By server, and how often its disk went back.
    last: BTreeMap<(NodeId, u64), Seen>,
}

#[derive(Clone, Copy, Debug)]
struct Seen {
    life: u64,
    /// The term, and whether its leader is known.
    vote: (u64, bool),
    committed: Option<LogId>,
    applied: Option<LogId>,
    /// The last term in which it led.
    led: u64,
}

impl Seen {
    fn now(server: &ServerView, led: u64) -> Self {
        let vote = server.inside.vote;
        Self {
            life: server.life,
            vote: (vote.term, vote.committed),
            committed: server.status.progress.committed,
            applied: server.inside.applied,
            led: if server.status.leads() { server.status.term } else { led },
        }
    }

    fn may_become(&self, now: &Self) -> bool {
        if self.life != now.life {
            return now.vote.0 >= self.led;
        }
        self.vote <= now.vote && self.committed <= now.committed && self.applied <= now.applied
    }
}

impl Property for OnlyForwards {
    fn check(&mut self, view: &View<'_>) -> Result<(), String> {
        for server in view.servers {
            let key = (server.id(), server.rewinds);
            let before = self.last.get(&key).copied();
            let now = Seen::now(server, before.map_or(0, |before| before.led));
            if let Some(before) = before.filter(|before| !before.may_become(&now)) {
                return Err(format!("{} went back from {before:?} to {now:?}", server.id()));
            }
            self.last.insert(key, now);
        }
        Ok(())
    }
}
