//! The calls from a subsystem to one of those in it, which may have several instances. It is pure.
//!
//! With one instance, the channel is part of the caller's image. With several, it is not: after a death the same call
//! might go to a different instance. That does no harm, because instances have no states and can answer any call. So
//! the caller begins a new lineage with each, whenever it starts or their number changes.

use std::collections::VecDeque;
use std::iter::once;
use std::mem;

use super::caller::Caller;
use super::channel::Channel;
use super::items::Items;
use super::messages::{Generation, Lineage, Routers};
use crate::deployment::{Spread, instance_name};
use crate::engine::{Call, List, Machine, Row, Stage};

pub(super) struct Callee {
    pub(super) subsystem: usize,
    /// One for each instance, and never empty.
    lanes: Vec<Lane>,
    spread: Spread,
    /// How many calls have been dealt out.
    dealt: u64,
    last_lineage: Lineage,
}

struct Lane {
    caller: Caller,
    /// The calls without an answer, the oldest first.
    waiting: VecDeque<Waiting>,
}

#[derive(Clone, Copy)]
struct Waiting {
    /// The stage's number of the call, or of the row.
    number: u32,
    /// For a row, how many of its calls have no answer yet. They all go to one instance.
    row_len: Option<usize>,
    key: Option<u64>,
}

impl Callee {
    /// With one instance, at the other end of this channel. `generation` is that of the caller.
    pub(super) fn new(subsystem: usize, channel: Channel, generation: Generation) -> Self {
        let lanes = vec![Lane { caller: Caller::new(channel, generation), waiting: VecDeque::new() }];
        Self { subsystem, lanes, spread: Spread::default(), dealt: 0, last_lineage: (generation, 0) }
    }

    pub(super) fn configure(&mut self, routers: &Routers, instances: usize, spread: Spread) {
        self.spread = spread;
        if instances != self.lanes.len() {
            self.deal_again(instances);
        }
        self.callers_mut().for_each(|caller| caller.route(routers.get(&caller.channel.theirs)));
    }

    /// Replaces all lanes, and gives the new ones the calls that have no answer yet.
    fn deal_again(&mut self, instances: usize) {
        let lineage = self.next_lineage();
        let old = mem::take(&mut self.lanes);
        let first = &old[0].caller;
        let tries = old.iter().map(|lane| lane.caller.tries()).max().unwrap_or(0);
        let caller = |number| first.successor(instance_name(&first.channel.theirs, number), lineage, tries);
        self.lanes = (0..instances).map(|number| Lane { caller: caller(number), waiting: VecDeque::new() }).collect();
        for Lane { mut caller, waiting } in old {
            let mut items = caller.channel.unanswered().into_iter();
            for call in waiting {
                let channel = self.deal(call);
                items.by_ref().take(call.row_len.unwrap_or(1)).for_each(|item| channel.write_again(&item));
            }
        }
    }

    fn next_lineage(&mut self) -> Lineage {
        self.last_lineage.1 += 1;
        self.last_lineage
    }

    /// Chooses an instance for a call, and returns the channel to it.
    fn deal(&mut self, call: Waiting) -> &mut Channel {
        let lot = call.key.filter(|_| self.spread == Spread::Key).unwrap_or(self.dealt);
        let position = if self.is_spread() { lot % self.lanes.len() as u64 } else { 0 };
        self.dealt += 1;
        let lane = &mut self.lanes[position as usize];
        lane.waiting.push_back(call);
        &mut lane.caller.channel
    }

    pub(super) fn is_spread(&self) -> bool {
        self.lanes.len() > 1
    }

    /// Writes a call. Returns its size.
    pub(super) fn call(&mut self, items: &Items, machine: &mut Machine, call: Call) -> usize {
        let key = machine.system().0.code.codecs.keys.get(&(call.signal.contact as usize));
        let key = key.map(|key| key(&machine.slots[call.signal.contact as usize], &machine.owner, call.signal.slot));
        self.deal(Waiting { number: call.number, row_len: None, key }).write(items, machine, once(call.signal))
    }

    /// Writes a row of calls. Returns their size.
    pub(super) fn call_row(&mut self, items: &Items, machine: &mut Machine, row: Row) -> usize {
        let len = row.calls.len();
        let calls = List::of(machine, row.calls);
        let channel = self.deal(Waiting { number: row.number, row_len: Some(len), key: None });
        channel.write_list(items, machine, 0..len as u32, calls)
    }

    pub(super) fn has_answer(&self) -> bool {
        self.lanes.iter().any(|lane| !lane.waiting.is_empty() && lane.caller.channel.has_item())
    }

    /// Gives the stage the answers that have arrived. Returns their size.
    pub(super) fn answer(&mut self, items: &Items, stage: &mut Stage) -> usize {
        let mut bytes = 0;
        let is_spread = self.is_spread();
        for Lane { caller: Caller { channel, .. }, waiting } in &mut self.lanes {
            while let Some(call) = waiting.pop_front_if(|_| channel.has_item()) {
                let Some(len) = call.row_len else {
                    stage.answer(call.number, |machine, made| bytes += channel.read(items, machine, made));
                    continue;
                };
                let (outputs, read) = channel.read_list(items, &mut stage.machine, len);
                stage.answer_row(call.number, read.items, outputs);
                bytes += read.bytes;
                if read.items < len {
                    waiting.push_front(Waiting { row_len: Some(len - read.items), ..call });
                }
            }
            if is_spread {
                channel.ledger.released = channel.ledger.read;
            }
        }
        bytes
    }

    /// Begins a new series of calls if the callee is ahead. It would take the next calls for those that it has had, and
    /// give the old answers. No call may be under way.
    pub(super) fn give_up_replay(&mut self) {
        if self.callers().any(Caller::is_replaying) {
            let lineage = self.next_lineage();
            self.callers_mut().for_each(|caller| caller.restart(lineage));
        }
    }

    pub(super) fn callers(&self) -> impl Iterator<Item = &Caller> {
        self.lanes.iter().map(|lane| &lane.caller)
    }

    pub(super) fn callers_mut(&mut self) -> impl Iterator<Item = &mut Caller> {
        self.lanes.iter_mut().map(|lane| &mut lane.caller)
    }

    /// The channel that is part of the caller's image.
    pub(super) fn lasting_channel(&mut self) -> Option<&mut Channel> {
        if let [only] = &mut self.lanes[..] { Some(&mut only.caller.channel) } else { None }
    }
}
