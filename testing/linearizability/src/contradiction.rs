//! Explains why no order can explain a history: finds a minimal set of answers that contradict each other.
//!
//! Ignoring later events or some of the answers only makes a history easier to explain. So if the reduced history can't
//! be explained, neither can the full one. The history is cut at the first moment at which it can't be explained. Then
//! answers are dropped, many at a time and later one by one, as long as it remains inexplicable. What is left is the
//! contradiction.

use std::time::{Duration, Instant};

use super::search::{Outcome, Seen, search};
use super::{Model, Operation, Violation};

/// The limit for one search along the way.
const TIME_MAX: Duration = Duration::from_secs(5);

/// The limit in total. After that, whatever is left is reported as it is.
const TIME_MAX_OVERALL: Duration = Duration::from_mins(1);

/// Finds which answers of an inexplicable history contradict each other.
pub(super) fn find<M: Model>(model: &M, history: &[Operation<M::Call, M::Answer>]) -> Violation {
    let blame = Blame { model, started: Instant::now() };
    let mut calls: Vec<&Operation<_, _>> = history.iter().collect();
    calls.sort_by_key(|operation| operation.called);
    let answered = |operation: &Operation<_, _>| operation.answer.as_ref().map(|(answered, _)| *answered);

    let mut moments: Vec<u64> = calls.iter().filter_map(|operation| answered(operation)).collect();
    moments.sort_unstable();
    let known_at = |moment: u64| {
        let made = calls.iter().copied().filter(move |operation| operation.called <= moment);
        made.map(|operation| (operation, answered(operation).is_some_and(|at| at <= moment))).collect::<Vec<_>>()
    };
    let explained = moments.partition_point(|moment| !blame.is_unexplained(&known_at(*moment)));
    // If a search took too long, it may have missed that moment; then the last one is used.
    let mut known = known_at(moments.get(explained).copied().unwrap_or(u64::MAX));

    let mut chunk = known.len().next_power_of_two();
    while chunk > 0 {
        for start in (0..known.len()).step_by(chunk) {
            blame.forget(&mut known, start, chunk);
        }
        chunk /= 2;
    }
    let answers: Vec<_> =
        known.iter().filter(|(_, counts)| *counts).map(|(operation, _)| operation.to_string()).collect();
    Violation::NotLinearizable { others: known.len() - answers.len(), answers }
}

/// A call, and whether its answer is still taken into account.
type Known<'a, M> = (&'a Operation<<M as Model>::Call, <M as Model>::Answer>, bool);

struct Blame<'a, M> {
    model: &'a M,
    started: Instant,
}

impl<M: Model> Blame<'_, M> {
    /// Whether it is certain that no order explains the known answers.
    fn is_unexplained(&self, known: &[Known<'_, M>]) -> bool {
        let seen: Vec<Seen<'_, M>> = known
            .iter()
            .map(|(operation, counts)| {
                let seen = Seen::new(operation);
                if *counts { seen } else { Seen { answer: None, ..seen } }
            })
            .collect();
        let left = TIME_MAX_OVERALL.saturating_sub(self.started.elapsed());
        !left.is_zero() && search(self.model, &seen, TIME_MAX.min(left)).0 == Outcome::Unexplained
    }

    /// Drops the answers of some calls, if the others still can't be explained.
    fn forget(&self, known: &mut [Known<'_, M>], start: usize, count: usize) {
        let end = known.len().min(start + count);
        let before: Vec<bool> = known[start..end].iter().map(|(_, counts)| *counts).collect();
        if !before.contains(&true) {
            return;
        }
        known[start..end].iter_mut().for_each(|(_, counts)| *counts = false);
        if !self.is_unexplained(known) {
            known[start..end].iter_mut().zip(before).for_each(|((_, counts), before)| *counts = before);
        }
    }
}
