//! The caller of the outermost system: it turns what comes through an inlet into calls, and answers into outputs.

use std::collections::VecDeque;
use std::iter::once;
use std::sync::Arc;

use super::caller::Caller;
use super::channel::{Channel, Ledger, Outbox};
use super::items::Items;
use super::messages::{FEEDERS, GATEWAY, Generation};
use super::post::{Inbox, LETTERS_MAX, Letter, Post, ticks};
use super::troubles::stall;
use crate::engine::{BATCH_LEN_MIN, List, Machine};
use crate::flow::{ErrorKind, Feed, FlowError, Inlet, Outlet, boundary};
use crate::schema::ROOT;
use crate::signals::Signals;

/// How many signals may wait for their outputs: enough to keep three hosts in a row busy.
const WINDOW: usize = 32_768;

pub(super) fn open(post: &Arc<Post>, generation: Generation) -> (Inlet, Outlet) {
    let layout = &post.layout;
    let tasks = post.remote.system().clone();
    let (inlet, outlet, feed) =
        boundary(&post.system, WINDOW, post.lags.clone(), move |task| drop(tasks.spawn_task(task)));
    let ledger = Ledger::new((generation, 0));
    let ends = [GATEWAY, layout.path(ROOT)];
    let channel = Channel::new(layout.schema(), ledger, ends, &layout.inputs(ROOT), &layout.outputs(ROOT));
    // It runs no link, and only holds values.
    let machine = Machine::new(&post.system, &post.system.initial_states());
    let items = Items::new(&machine);
    let caller = Caller::new(channel, generation);
    let gateway = Gateway { post: post.clone(), generation, feed, machine, items, caller, batches: VecDeque::new() };
    post.remote.system().spawn_task(gateway.run(post.inbox(GATEWAY, generation)));
    (inlet, outlet)
}

struct Gateway {
    post: Arc<Post>,
    generation: Generation,
    feed: Feed,
    machine: Machine,
    items: Items,
    caller: Caller,
    /// For each batch from the inlet, how many of its signals have no answer yet.
    batches: VecDeque<usize>,
}

impl Gateway {
    async fn run(mut self, mut inbox: Inbox) {
        let mut guidance = self.post.guidance.subscribe();
        let mut ticks = ticks();
        let mut letters = Vec::new();
        let mut troubles = self.post.troubles.all.subscribe();
        let mut has_drained = false;
        troubles.mark_changed();
        guidance.mark_changed();
        while !self.is_closed() {
            tokio::select! {
                biased;
                _ = guidance.changed() => {
                    let guidance = guidance.borrow();
                    if guidance.has_stopped {
                        return self.fail(ErrorKind::HostStopped, "its host has stopped");
                    }
                    if guidance.routers.get(GATEWAY).is_some_and(|newest| newest.generation > self.generation) {
                        return self.fail(ErrorKind::Replaced, "the deployment was opened again");
                    }
                    if guidance.routers.contains_key(FEEDERS) {
                        return self.fail(ErrorKind::Replaced, "the deployment has feeders, so it takes signals only through `Host::feeder`");
                    }
                    self.caller.route(guidance.routers.get(self.post.layout.path(ROOT)));
                }
                _ = troubles.changed() => self.feed.set_stall(stall(&troubles.borrow())),
                _ = ticks.tick() => self.caller.tick(),
                _ = inbox.letters.recv_many(&mut letters, LETTERS_MAX) => {}
                () = self.feed.room(), if self.caller.channel.has_item() && !self.batches.is_empty() => {}
                batch = self.feed.next(), if !has_drained && self.caller.channel.has_room() => match batch {
                    Some(batch) => self.call(batch),
                    None => has_drained = true,
                },
            }
            for letter in letters.drain(..) {
                if let Letter::Frame(_, frame) = letter {
                    self.caller.receive(frame);
                }
            }
            self.deliver();
            self.caller.channel.is_closing = has_drained && self.batches.is_empty();
            let mut outbox = Outbox::new();
            self.caller.flush(&mut outbox);
            self.post.dispatch(outbox).await;
        }
        self.feed.end();
    }

    /// Until snapshots cover the last call, a death would need it again.
    fn is_closed(&self) -> bool {
        let has_snapshots = || self.post.guidance.borrow().snapshot_every_ticks().is_some();
        self.caller.channel.is_closing && (self.caller.is_saved() || !has_snapshots())
    }

    fn call(&mut self, batch: Signals) {
        self.batches.push_back(batch.len());
        for (contact, count) in self.machine.load(batch) {
            if count >= BATCH_LEN_MIN {
                let lane = self.machine.admit_lane(contact, count);
                let calls = List::of(&mut self.machine, lane);
                self.caller.channel.write_list(&self.items, &mut self.machine, 0..count as u32, calls);
                continue;
            }
            for _ in 0..count {
                let signal = self.machine.admit(contact);
                self.caller.channel.write(&self.items, &mut self.machine, once(signal));
            }
        }
    }

    fn deliver(&mut self) {
        let channel = &mut self.caller.channel;
        while let Some(unanswered) = self.batches.front_mut().filter(|_| channel.has_item() && self.feed.has_room()) {
            let mut outputs = Signals::new();
            let mut runs = 0;
            while runs < *unanswered && channel.has_item() {
                let (answers, read) = channel.read_list(&self.items, &mut self.machine, *unanswered - runs);
                answers.gather(&mut self.machine, &mut outputs);
                runs += read.items;
            }
            *unanswered -= runs;
            self.batches.pop_front_if(|unanswered| *unanswered == 0);
            self.feed.deliver(runs, self.machine.unload(outputs));
        }
        channel.ledger.released = channel.ledger.read;
    }

    fn fail(&self, kind: ErrorKind, message: &str) {
        self.feed.fail(FlowError::new(kind, self.post.layout.path(ROOT), message));
    }
}
