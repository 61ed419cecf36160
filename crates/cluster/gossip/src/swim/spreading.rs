//! Passing on the news.
//!
//! Each datagram has room to piggyback some. There are also gossip rounds, in which some random members get a datagram
//! of their own. The first round starts immediately when something is new, so the news crosses a quiet pool from member
//! to member within a tenth of a second, where it would otherwise wait for the next round at each of them. Then there
//! is a pause between rounds, so the number of packets stays the same.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use super::Swim;
use super::effect::Effect;
use super::member::Profile;
use super::rumours::Class;
use super::size::{FILLED_BYTES, ROOM_BYTES, bytes_max};
use super::suspicion::digits;
use super::table::{Entry, moment};
use crate::wire::message::{Message, Name};

/// News that arrives together is sent together.
const GATHERING: Duration = Duration::from_millis(10);

/// Each member passes on a rumour to `retransmit_mult` others for each digit of the pool's size, as in memberlist. With
/// 5 % loss, up to one rumour in a hundred then misses a member. That does no harm if it says that a member is dead, as
/// others say so, too. But a member that misses that a suspect is alive will declare it dead. So that is passed on as
/// if the pool's size had two more digits, and fewer than one in ten thousand miss a member.
const DIGITS_FOR_THE_ALIVE: u32 = 2;

/// The maximum number of tries to find a suitable random member.
const TRIES_MAX: usize = 32;

/// Up to this many recently dead members receive gossip along with the live ones.
const LATELY_DEAD_MAX: usize = 64;

impl Swim {
    /// Sends messages to one member, and some news with them.
    pub(super) fn send(&mut self, to: SocketAddr, mut messages: Vec<Message>) {
        if !self.rumours.is_empty() {
            let used: usize = messages.iter().map(bytes_max).sum();
            let room = FILLED_BYTES.saturating_sub(used);
            self.rumours.fill(&mut messages, room, 1);
        }
        self.effects.push_back(Effect::Send { to, messages });
    }

    /// Gossips a message until enough members have heard it.
    pub(super) fn spread(&mut self, class: Option<Class>, subject: Option<Name>, message: Message) {
        let mut times = digits(self.table.present());
        if matches!(message, Message::Alive(_)) {
            times += DIGITS_FOR_THE_ALIVE;
        }
        let dropped = self.rumours.add(class, subject, message, self.config.retransmit_mult * times);
        self.counters.rumours_dropped += u64::from(dropped);
        self.plan_round();
    }

    /// Makes sure that there will be a round if there is news.
    pub(super) fn plan_round(&mut self) {
        if self.next_round.is_none() && !self.rumours.is_empty() {
            let earliest = self.clock.now() + GATHERING;
            self.next_round = Some(earliest.max(self.last_round + self.config.gossip_interval));
        }
    }

    /// Runs a gossip round, if one is due.
    pub(super) fn run_round(&mut self) {
        let now = self.clock.now();
        if self.next_round.is_none_or(|round| now < round) {
            return;
        }
        self.last_round = now;
        self.next_round = None;
        let to = self.pick_listeners();
        if to.is_empty() {
            // The next member to join will receive it.
            return;
        }
        let mut messages = Vec::new();
        // There are at most 32.
        let receivers = to.len() as u32;
        self.rumours.fill(&mut messages, FILLED_BYTES, receivers);
        if messages.is_empty() {
            // Only very long rumours are left.
            self.rumours.fill(&mut messages, ROOM_BYTES, receivers);
        }
        if !messages.is_empty() {
            self.effects.push_back(Effect::Spread { to, messages });
        }
        self.plan_round();
    }

    /// Members for one round, among them some that died recently: if that is wrong, they hear of it.
    fn pick_listeners(&mut self) -> Vec<SocketAddr> {
        let wanted = self.config.gossip_nodes as usize;
        let since = moment(self.clock.now().saturating_sub(self.config.gossip_to_the_dead_time));
        let dead: Vec<Name> = self.graves.died_since(since).take(LATELY_DEAD_MAX).cloned().collect();
        let all = self.table.present() - 1 + dead.len();
        let to_the_dead = (0..wanted).filter(|_| self.random.below(all) < dead.len()).count();
        let living = self.pick(wanted - to_the_dead, |_| true);
        let dead = (0..to_the_dead).filter_map(|_| self.table.find(&dead[self.random.below(dead.len())]));
        let dead: Vec<SocketAddr> = dead.map(|place| self.table.get(place).profile.address).collect();
        living.iter().map(|profile| profile.address).chain(dead).collect()
    }

    /// Up to `wanted` random members that are present and match the predicate.
    pub(super) fn pick(&mut self, wanted: usize, suits: impl Fn(&Entry) -> bool) -> Vec<Arc<Profile>> {
        let mut picked: Vec<Arc<Profile>> = Vec::with_capacity(wanted);
        if self.is_alone() {
            return picked;
        }
        for _ in 0..TRIES_MAX {
            if picked.len() == wanted {
                break;
            }
            let entry = self.table.get(self.random.below(self.table.present()));
            let is_taken = || picked.iter().any(|profile| Arc::ptr_eq(profile, &entry.profile));
            if !Arc::ptr_eq(&entry.profile, &self.me) && !is_taken() && suits(entry) {
                picked.push(entry.profile.clone());
            }
        }
        picked
    }
}
