//! The search for an order: Wing and Gong's algorithm, with Lowe's cache.
//!
//! Take a call that no other call must precede, check whether the model allows its answer, continue from there, and
//! backtrack when that leads nowhere. The same set of calls leading to the same state is never tried twice. All
//! remaining calls have a beginning and an end in a list of events. The calls that may come next are those that begin
//! before the first end in that list. Taking a call removes its two events; backtracking puts them back.
//!
//! **Calls without an answer** have no end, so each could be tried everywhere. But in an order that explains a history
//! with as few of them as possible, each is followed by a call whose outcome depends on it; otherwise the order would
//! do without it. So only such orders are tried, and calls with an answer are tried first. An outage leaves dozens
//! without one, so two more rules keep their subsets from being tried. Neither loses an order:
//!
//! - Of equal calls, the oldest is as good as any.
//! - A position is no better than one that was reached with only some of the same such calls.

use std::collections::HashMap;
use std::time::{Duration, Instant};

use super::{Effect, Model, Operation};

/// A call as the search sees it.
pub(super) struct Seen<'a, M: Model> {
    pub(super) called: u64,
    pub(super) call: &'a M::Call,
    pub(super) answer: Option<(u64, &'a M::Answer)>,
}

impl<'a, M: Model> Seen<'a, M> {
    pub(super) fn new(operation: &'a Operation<M::Call, M::Answer>) -> Self {
        let answer = operation.answer.as_ref().map(|(answered, answer)| (*answered, answer));
        Self { called: operation.called, call: &operation.call, answer }
    }
}

/// The result of a search.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Outcome {
    /// There is an order.
    Explained,
    /// There is none.
    Unexplained,
    /// The search took longer than allowed.
    TooLong,
}

/// Looks for an order, for at most this long. Also returns how many steps that took. Those would make no limit,
/// because each takes longer with more calls that have no answer.
pub(super) fn search<M: Model>(model: &M, calls: &[Seen<'_, M>], time_max: Duration) -> (Outcome, u64) {
    let started = Instant::now();
    let mut search = Search::new(model, calls);
    let mut candidate = search.first_candidate();
    let mut steps = 0;
    while search.answers_left > 0 {
        steps += 1;
        if started.elapsed() >= time_max {
            return (Outcome::TooLong, steps);
        }
        candidate = match search.call(&mut candidate) {
            Some(call) if search.take(candidate, call) => search.first_candidate(),
            Some(_) => search.next_candidate(candidate),
            None => match search.go_back() {
                Some(last) => search.next_candidate(last),
                None => return (Outcome::Unexplained, steps),
            },
        };
    }
    (Outcome::Explained, steps)
}

/// A call that may come next, and where it was found.
#[derive(Clone, Copy)]
enum Candidate {
    /// The position of its beginning in the list of events.
    Answered(usize),
    /// Its position among the calls without an answer.
    Unanswered(usize),
}

/// A position in the search.
#[derive(Clone, PartialEq, Eq, Hash)]
struct Position<S> {
    /// The answered calls taken, one bit each.
    taken: Vec<u64>,
    /// The state they lead to.
    state: S,
    /// If the last call taken has no answer, this is the state before it. The outcome of the next call must depend on
    /// it.
    unused: Option<S>,
}

struct Search<'a, M: Model> {
    model: &'a M,
    calls: &'a [Seen<'a, M>],
    /// The beginnings and ends of the answered calls that are not taken yet.
    events: Events,
    /// Where each call's events are.
    places: Vec<Option<(usize, usize)>>,
    /// The calls without an answer that could change something, by their moments.
    unanswered: Vec<usize>,
    position: Position<M::State>,
    /// The calls without an answer that are taken, in that order.
    assumed: Vec<usize>,
    /// For each position, the sets of those with which it was reached.
    tried: HashMap<Position<M::State>, Vec<Vec<usize>>>,
    path: Vec<Choice<M::State>>,
    answers_left: usize,
}

/// A call that was taken, and the position before that.
struct Choice<S> {
    candidate: Candidate,
    call: usize,
    state: S,
    unused: Option<S>,
}

impl<'a, M: Model> Search<'a, M> {
    fn new(model: &'a M, calls: &'a [Seen<'a, M>]) -> Self {
        // At the same moment, beginnings come before ends: calls that touch count as overlapping.
        let mut timeline: Vec<(u64, bool, usize)> = Vec::new();
        for (number, call) in calls.iter().enumerate() {
            let Some((answered, _)) = call.answer else { continue };
            timeline.extend([(call.called, false, number), (answered, true, number)]);
        }
        timeline.sort_unstable();
        let mut places = vec![None; calls.len()];
        for (place, (_, is_end, call)) in timeline.iter().enumerate() {
            match (&mut places[*call], *is_end) {
                (Some((_, end)), true) => *end = place,
                (beginning, _) => *beginning = Some((place, place)),
            }
        }
        let event = |(moment, is_end, call)| if is_end { Event::End(moment) } else { Event::Beginning(call) };
        let could_matter = |call: &usize| {
            let call = &calls[*call];
            call.answer.is_none() && model.effect(call.call) != Effect::Reads
        };
        let mut unanswered: Vec<usize> = (0..calls.len()).filter(could_matter).collect();
        unanswered.sort_by_key(|call| calls[*call].called);
        Self {
            model,
            calls,
            events: Events::new(timeline.into_iter().map(event).collect()),
            places,
            unanswered,
            position: Position { taken: vec![0; calls.len().div_ceil(64)], state: model.initial(), unused: None },
            assumed: Vec::new(),
            tried: HashMap::new(),
            path: Vec::new(),
            answers_left: calls.iter().filter(|call| call.answer.is_some()).count(),
        }
    }

    fn first_candidate(&self) -> Candidate {
        Candidate::Answered(self.events.first())
    }

    fn next_candidate(&self, candidate: Candidate) -> Candidate {
        match candidate {
            Candidate::Answered(place) => Candidate::Answered(self.events.after(place)),
            Candidate::Unanswered(place) => Candidate::Unanswered(place + 1),
        }
    }

    /// The candidate's call, or the next one that may come now.
    fn call(&self, candidate: &mut Candidate) -> Option<usize> {
        if let Candidate::Answered(place) = *candidate {
            // Nothing that begins after this end can come before it.
            if let Some(Event::Beginning(call)) = self.events.get(place) {
                return Some(call);
            }
            *candidate = Candidate::Unanswered(0);
        }
        let Candidate::Unanswered(first) = *candidate else { return None };
        let horizon = self.horizon();
        let begun = self.unanswered[first..].iter().take_while(|call| self.calls[**call].called <= horizon);
        let (skipped, call) = begun.enumerate().find(|(_, call)| self.is_oldest_left(**call))?;
        *candidate = Candidate::Unanswered(first + skipped);
        Some(*call)
    }

    /// The first remaining end.
    fn horizon(&self) -> u64 {
        let mut place = self.events.first();
        while let Some(Event::Beginning(_)) = self.events.get(place) {
            place = self.events.after(place);
        }
        match self.events.get(place) {
            Some(Event::End(moment)) => moment,
            _ => u64::MAX,
        }
    }

    /// Takes a call, if it may get its answer now and the search hasn't been in the resulting position before.
    fn take(&mut self, candidate: Candidate, number: usize) -> bool {
        let call = &self.calls[number];
        if self.position.unused.is_some() && self.model.effect(call.call) == Effect::Overwrites {
            return false;
        }
        let answer = call.answer.map(|(_, answer)| answer);
        let Some(after) = self.model.step(&self.position.state, call.call, answer) else {
            return false;
        };
        let same_without = |before: &M::State| self.model.step(before, call.call, answer).as_ref() == Some(&after);
        if self.position.unused.as_ref().is_some_and(same_without) {
            return false;
        }
        if answer.is_none() && after == self.position.state {
            return false;
        }
        let state = std::mem::replace(&mut self.position.state, after);
        let unused = std::mem::replace(&mut self.position.unused, answer.is_none().then(|| state.clone()));
        self.flip(number);
        if !self.visit() {
            self.flip(number);
            (self.position.state, self.position.unused) = (state, unused);
            return false;
        }
        if let Some((beginning, end)) = self.places[number] {
            self.answers_left -= 1;
            self.events.take_out(beginning);
            self.events.take_out(end);
        }
        self.path.push(Choice { candidate, call: number, state, unused });
        true
    }

    /// Undoes the last choice and returns it.
    fn go_back(&mut self) -> Option<Candidate> {
        let Choice { candidate, call, state, unused } = self.path.pop()?;
        if let Some((beginning, end)) = self.places[call] {
            // In reverse order of their removal.
            self.events.put_in(end);
            self.events.put_in(beginning);
            self.answers_left += 1;
        }
        self.flip(call);
        (self.position.state, self.position.unused) = (state, unused);
        Some(candidate)
    }

    /// Whether a call without an answer is the oldest of its equals that is not taken.
    fn is_oldest_left(&self, call: usize) -> bool {
        let mut equals = self.unanswered.iter().filter(|other| self.calls[**other].call == self.calls[call].call);
        equals.find(|other| !self.assumed.contains(other)) == Some(&call)
    }

    /// Whether the position is worth a try. If so, it is not worth a second one.
    fn visit(&mut self) -> bool {
        let earlier = self.tried.entry(self.position.clone()).or_default();
        let is_new = !earlier.iter().any(|fewer| fewer.iter().all(|call| self.assumed.contains(call)));
        earlier.extend(is_new.then(|| self.assumed.clone()));
        is_new
    }

    /// Marks a call as taken, or the last one as no longer taken.
    fn flip(&mut self, call: usize) {
        if self.places[call].is_some() {
            self.position.taken[call / 64] ^= 1 << (call % 64);
        } else if self.assumed.pop_if(|last| *last == call).is_none() {
            self.assumed.push(call);
        }
    }
}

/// The beginning of a call, or the moment when one ends.
#[derive(Clone, Copy)]
enum Event {
    Beginning(usize),
    End(u64),
}

/// The remaining events in order: a linked list in which removing and reinserting costs nothing, as long as the last
/// one removed is reinserted first. An event keeps its position in `events`; after the last one, the links close to a
/// ring.
struct Events {
    events: Vec<Event>,
    next: Vec<usize>,
    previous: Vec<usize>,
}

impl Events {
    fn new(events: Vec<Event>) -> Self {
        let ring = events.len() + 1;
        let next = (1..=ring).map(|place| place % ring).collect();
        let previous = (0..ring).map(|place| (place + ring - 1) % ring).collect();
        Self { events, next, previous }
    }

    fn first(&self) -> usize {
        self.next[self.events.len()]
    }

    fn after(&self, place: usize) -> usize {
        self.next[place]
    }

    fn get(&self, place: usize) -> Option<Event> {
        self.events.get(place).copied()
    }

    fn take_out(&mut self, place: usize) {
        let (previous, next) = (self.previous[place], self.next[place]);
        self.next[previous] = next;
        self.previous[next] = previous;
    }

    fn put_in(&mut self, place: usize) {
        let (previous, next) = (self.previous[place], self.next[place]);
        self.next[previous] = place;
        self.previous[next] = place;
    }
}
