//! One start of the intake. It works in rounds: it takes answers and requests, logs what has come of them, and only
//! then replies and calls.

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::mem;
use std::sync::Arc;

use bytes::Bytes;
use quorate_actor::persistence::Journal;
use quorate_actor::{Epoch, Reply};
use tokio::sync::mpsc;

use super::REQUESTS_MAX;
use super::accounts::{Account, Accounts, Event};
use super::log::Log;
use super::requests::{Action, BATCH_BYTES_MAX, Holder, Parcel, Piece, Request, Response, ToIntake};
use crate::deployment::TroubleKind;
use crate::hosts::caller::Caller;
use crate::hosts::channel::{Channel, Ledger, Outbox};
use crate::hosts::items::{LENGTH_BYTES, each_item};
use crate::hosts::messages::{FEEDERS, FEEDERS_SERIES, Generation};
use crate::hosts::post::{LETTERS_MAX, Letter, Post, ticks};
use crate::hosts::retry::{FAILURE_PAUSE, OUTAGE_MAX, Retry};
#[cfg(feature = "sabotage")]
use crate::hosts::sabotage::Sabotage;
use crate::hosts::troubles::Problem;
use crate::lock;
use crate::schema::ROOT;

/// How many names a deployment may ever have. Each is part of every checkpoint.
const FEEDERS_MAX: usize = 1_024;

/// A feeder's next batch waits while so many of its bytes are unanswered or unacknowledged.
const FEEDER_BYTES_MAX: usize = 16 << 20;

/// No answers are taken while so many bytes are unacknowledged in all. Small inputs can have large outputs.
const UNACKNOWLEDGED_BYTES_MAX: usize = 128 << 20;

/// A feeder's next batch also waits while it is fetching more deliveries than this. It gets one per round, and a round
/// that takes a batch waits for the journal, so it would never catch up.
const UNREAD_MAX: usize = 8;

const LOST: &str = "the journal has lost what it had stored for it; was it replaced, or restored from a backup?";

pub(super) struct Intake<'a> {
    post: &'a Post,
    generation: Generation,
    accounts: Accounts,
    caller: Caller,
    /// Those that the accounts have, and the log does not.
    events: Vec<Event>,
    /// The requests that can't be answered yet: for each feeder, one that sends and one that receives.
    waiting: Vec<(Request, Reply<Response>)>,
    /// By feeder, the first pieces of its next batch.
    partial: BTreeMap<String, Vec<u8>>,
    /// Whether this round takes batches. It takes those of all feeders or none, so that none is starved.
    has_room: bool,
    /// The feeders that have fetched a delivery since the last tick, and have too many left.
    catching_up: BTreeSet<String>,
}

impl<'a> Intake<'a> {
    pub(super) async fn run(
        post: &'a Arc<Post>,
        journal: &Arc<dyn Journal>,
        generation: Generation,
        requests: &mut mpsc::Receiver<ToIntake>,
    ) -> Result<Infallible, Problem> {
        let retry = Retry { troubles: &post.troubles, name: FEEDERS, tries_max: usize::MAX, holds_up: true };
        let Generation { view, serial } = generation;
        let mut log = Log::new(&**journal, &post.layout.schema().name, Epoch { view, serial }, retry);
        let accounts = log.load().await?;
        for batch in accounts.batches.iter().filter(|batch| batch.end > accounts.answers) {
            check_inputs(post, &batch.calls).map_err(|problem| Problem::new(TroubleKind::NeedsBuild, problem))?;
        }
        let backlog = accounts.backlog(&post.system);
        // A new descriptor may discard them.
        while let Err(problem) = post.check_backlog(&backlog, retry).await {
            post.troubles.note(FEEDERS, &problem);
            post.troubles.escalate(FEEDERS, problem.kind, FAILURE_PAUSE);
            tokio::time::sleep(FAILURE_PAUSE).await;
        }
        post.troubles.clear(FEEDERS, TroubleKind::State);
        let mut intake = Self::new(post, generation, accounts);
        let mut inbox = post.inbox(FEEDERS, generation);
        let mut ticks = ticks();
        let mut letters = Vec::new();
        let mut asked = Vec::new();
        loop {
            tokio::select! {
                biased;
                _ = ticks.tick(), if intake.accounts.lineage.is_some() => {
                    intake.caller.tick();
                    intake.catching_up.clear();
                }
                1.. = requests.recv_many(&mut asked, REQUESTS_MAX) => {}
                _ = inbox.letters.recv_many(&mut letters, LETTERS_MAX) => {}
            }
            letters.extend((0..LETTERS_MAX).map_while(|_| inbox.letters.try_recv().ok()));
            for letter in letters.drain(..) {
                if let Letter::Frame(_, frame) = letter {
                    intake.caller.receive(frame);
                }
            }
            post.send(intake.flush()).await;
            let responses = intake.round(asked.drain(..));
            let events = mem::take(&mut intake.events);
            #[cfg(feature = "sabotage")]
            let events = Vec::from_iter(
                events.into_iter().filter(|it| !Sabotage::SkipsLog.is_on() || matches!(it, Event::Joined { .. })),
            );
            // Only a write proves that no later start knows better.
            if !events.is_empty() || responses.iter().any(|(_, it)| matches!(it, Response::Refused(_))) {
                log.store(&events, &intake.accounts).await?;
            }
            if events
                .iter()
                .any(|it| matches!(it, Event::Joined { .. } | Event::Acknowledged { pipeline: Some(_), .. }))
            {
                *lock(&post.unfinished_pipelines) = intake.accounts.unfinished_pipelines();
            }
            responses.into_iter().for_each(|(reply, response)| reply.send(response));
            post.send(intake.flush()).await;
        }
    }

    fn new(post: &'a Post, generation: Generation, accounts: Accounts) -> Self {
        *lock(&post.unfinished_pipelines) = accounts.unfinished_pipelines();
        let mut ledger = Ledger::new(accounts.lineage.unwrap_or((generation, FEEDERS_SERIES)));
        ledger.oldest = accounts.batches.front().map_or(accounts.calls, |batch| batch.first);
        (ledger.written, ledger.read, ledger.read_digest) = (ledger.oldest, accounts.answers, accounts.digest);
        let layout = &post.layout;
        let ends = [FEEDERS, post.layout.path(ROOT)];
        let mut channel = Channel::new(layout.schema(), ledger, ends, &layout.inputs(ROOT), &layout.outputs(ROOT));
        accounts.batches.iter().for_each(|batch| write_calls(&mut channel, &batch.calls));
        let caller = Caller::new(channel, generation);
        let (events, waiting, partial, catching_up) = Default::default();
        Self { post, generation, accounts, caller, events, waiting, partial, has_room: false, catching_up }
    }

    /// All events must be logged. Until a feeder has joined, it leaves the outermost system to gateways.
    fn flush(&mut self) -> Outbox {
        let mut outbox = Outbox::new();
        if self.accounts.lineage.is_some() {
            self.post.register_here(FEEDERS, self.generation);
            self.caller.route(self.post.guidance.borrow().routers.get(&self.caller.channel.theirs));
            let is_closing = |(it, _): &(Request, _)| matches!(it.action, Action::Receive { last_batch: Some(_), .. });
            self.caller.channel.is_closing = self.accounts.awaited().is_none() && self.waiting.iter().any(is_closing);
            self.caller.channel.ledger.released = self.accounts.answers;
            self.caller.flush(&mut outbox);
        }
        outbox
    }

    fn round(&mut self, asked: impl Iterator<Item = ToIntake>) -> Vec<(Reply<Response>, Response)> {
        self.accounts.release(self.caller.channel.ledger.oldest);
        self.take_answers();
        self.has_room = self.caller.channel.has_room();
        let mut responses = Vec::new();
        let asked = asked.map(|ToIntake::Ask(request, reply)| (request, reply));
        let requests = Vec::from_iter(self.waiting.drain(..).chain(asked));
        requests.iter().for_each(|(request, _)| self.note_backlog(request));
        for (request, reply) in requests {
            if let Some(response) = self.respond(&request) {
                responses.push((reply, response));
            } else {
                let action = mem::discriminant(&request.action);
                self.waiting.retain(|(it, _)| mem::discriminant(&it.action) != action || it.name != request.name);
                self.waiting.push((request, reply));
            }
        }
        responses
    }

    fn note_backlog(&mut self, Request { name, action, .. }: &Request) {
        let (Action::Receive { number, .. }, Some(account)) = (action, self.accounts.feeders.get(name)) else { return };
        let read = number.saturating_sub(account.acknowledged) as usize;
        if account.deliveries.len().saturating_sub(read) > UNREAD_MAX {
            self.catching_up.insert(name.clone());
        } else {
            self.catching_up.remove(name);
        }
    }

    fn record(&mut self, event: Event) {
        self.accounts.apply(event.clone()).expect("it was made to fit");
        self.events.push(event);
    }

    fn take_answers(&mut self) {
        let unacknowledged = self.accounts.feeders.iter().map(|(name, account)| (account.unacknowledged_bytes, name));
        let total: usize = unacknowledged.clone().map(|(bytes, _)| bytes).sum();
        if let Some((_, name)) = unacknowledged.max().filter(|_| total > UNACKNOWLEDGED_BYTES_MAX) {
            let message = format!("all feeders wait until {name:?} acknowledges its outputs");
            self.post.troubles.note(FEEDERS, &Problem::new(TroubleKind::Hung, message));
            return self.post.troubles.escalate(FEEDERS, TroubleKind::Hung, OUTAGE_MAX);
        }
        self.post.troubles.clear(FEEDERS, TroubleKind::Hung);
        while let Some(awaited) = self.accounts.awaited().filter(|_| self.caller.channel.has_item()) {
            let channel = &mut self.caller.channel;
            let mut bytes = Vec::new();
            let mut count = 0;
            while count < awaited && channel.has_item() {
                let append = |answer: &[u8], _: &[Option<u32>]| bytes.extend(&answer[LENGTH_BYTES..]);
                count += channel.read_with((awaited - count) as usize, append).items as u64;
            }
            let outputs = Parcel { paths: channel.their_paths().to_vec(), bytes: bytes.into() };
            self.record(Event::Answered { count, outputs, digest: self.caller.channel.ledger.read_digest });
        }
    }

    /// `None` if the request has to wait.
    fn respond(&mut self, Request { name, holder, action, pipeline }: &Request) -> Option<Response> {
        let account = self.accounts.feeders.get(name);
        if let Some(other) = account.map(|it| &it.holder).filter(|it| it.term >= holder.term && *it != holder) {
            return Some(Response::Replaced(other.term));
        }
        match (action, account.filter(|it| it.holder == *holder)) {
            (Action::Join, _) => Some(self.join(name, holder)),
            (_, None) => Some(Response::Refused(LOST.into())),
            (_, Some(account)) if is_ahead(action, account) => Some(Response::Refused(LOST.into())),
            (Action::Send { piece, .. }, Some(account)) if piece.number <= account.batches => Some(Response::Done),
            (Action::Send { piece, position }, Some(account)) => {
                let has_room =
                    self.has_room && account.unanswered_bytes + account.unacknowledged_bytes < FEEDER_BYTES_MAX;
                (has_room && !self.catching_up.contains(name)).then(|| self.take_piece(name, piece, position))
            }
            (&Action::Receive { number, offset, last_batch }, Some(account)) => {
                let number = number.max(account.acknowledged + 1);
                match account.deliveries.get((number - account.acknowledged - 1) as usize) {
                    Some(outputs) => Some(Response::Piece(outputs.piece(number, offset))),
                    None => (last_batch.is_some() && self.is_drained(account)).then_some(Response::Drained),
                }
            }
            (&Action::Acknowledge(number), Some(account)) => {
                let last = account.acknowledged + account.deliveries.len() as u64;
                if number > last {
                    return Some(Response::Refused(format!("can't acknowledge delivery {number}: the last is {last}")));
                }
                self.record(Event::Acknowledged { name: name.clone(), number, pipeline: *pipeline });
                Some(Response::Done)
            }
        }
    }

    /// The last feeder to finish also waits for all snapshots, so that a new build has nothing to repeat.
    fn is_drained(&self, account: &Account) -> bool {
        account.unanswered_bytes == 0 && (self.accounts.awaited().is_some() || self.caller.is_saved())
    }

    fn join(&mut self, name: &str, holder: &Holder) -> Response {
        if self.accounts.feeders.len() >= FEEDERS_MAX && !self.accounts.feeders.contains_key(name) {
            return Response::Refused(format!("the deployment has had {FEEDERS_MAX} feeders; use one of their names"));
        }
        self.partial.remove(name);
        self.record(Event::Joined {
            name: name.into(),
            holder: holder.clone(),
            lineage: self.caller.channel.ledger.lineage,
        });
        let Account { batches, position, acknowledged, deliveries, .. } = &self.accounts.feeders[name];
        let last_delivery = acknowledged + deliveries.len() as u64;
        Response::Joined { batches: *batches, last_delivery, position: position.clone() }
    }

    fn take_piece(&mut self, name: &str, piece: &Piece, position: &Bytes) -> Response {
        let mut bytes = self.partial.remove(name).unwrap_or_default();
        if piece.offset > bytes.len() {
            return Response::StartOver;
        }
        bytes.truncate(piece.offset);
        bytes.extend_from_slice(&piece.part.bytes);
        if bytes.len() > BATCH_BYTES_MAX {
            return Response::Refused(format!("a batch has more than {BATCH_BYTES_MAX} bytes"));
        }
        if piece.is_last {
            let calls = Parcel { paths: piece.part.paths.clone(), bytes: bytes.into() };
            if let Err(problem) = check_inputs(self.post, &calls) {
                return Response::Refused(problem);
            }
            write_calls(&mut self.caller.channel, &calls);
            self.record(Event::Sent { name: name.into(), calls, position: position.clone() });
        } else {
            self.partial.insert(name.into(), bytes);
        }
        Response::Done
    }
}

impl Drop for Intake<'_> {
    fn drop(&mut self) {
        // The next start reports them, on whichever host.
        lock(&self.post.unfinished_pipelines).clear();
    }
}

/// Whether the feeder knows of a batch that its account lacks.
fn is_ahead(action: &Action, account: &Account) -> bool {
    match *action {
        Action::Send { ref piece, .. } => piece.number > account.batches + 1,
        Action::Receive { last_batch, .. } => last_batch > Some(account.batches),
        Action::Join | Action::Acknowledge(_) => false,
    }
}

fn check_inputs(post: &Post, batch: &Parcel) -> Result<(), String> {
    let lacking = batch.unknown_paths(post.layout.schema()).find(|path| batch.calls().any(|it| it.0 == *path));
    lacking.map_or(Ok(()), |path| Err(format!("the build that runs / lacks the input {path}, which a batch needs")))
}

/// Writes them with the channel's numbers of contacts. One for an input that this build lacks is answered by an error.
fn write_calls(channel: &mut Channel, calls: &Parcel) {
    let ours = channel.contacts();
    let mut item = Vec::new();
    let numbers = Vec::from_iter(calls.paths.iter().map(|path| ours.iter().position(|it| it == path)));
    for call in each_item(&calls.bytes) {
        call.clone_into(&mut item);
        if let Some(number) = item[LENGTH_BYTES..].first_chunk_mut() {
            let known = numbers.get(usize::from(u16::from_le_bytes(*number))).copied().flatten();
            *number = known.map_or(u16::MAX, |it| it as u16).to_le_bytes();
        }
        channel.write_again(&item);
    }
}
