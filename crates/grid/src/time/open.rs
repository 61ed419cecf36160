//! The windows that are open, or that are kept for late events. Nothing remains of the others, not even their keys.
//!
//! Each window has its own bounds, so it still closes after a new build has changed the size or the gap.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::marks::{Retracting, check_unit};
use super::shape::{Bounds, Ends, Fixed, Pane, Shape};
use super::sliding::Sliding;
use super::{END, Gauged, Reason, Time, Window};
use crate::distinct;
use crate::picture::Watermark;

/// The valid settings of a [`Windowed`](super::Windowed).
#[derive(Clone, Copy)]
pub(super) struct Settings {
    pub(super) shape: Shape,
    pub(super) lateness: Time,
    pub(super) open_max: usize,
}

/// Version 1 has no `cutoff`, `kept` or `sliding`.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct OpenWindows<K: Ord + Clone, A> {
    watermark: Time,
    #[serde(default)]
    cutoff: Option<Time>,
    #[serde(default)]
    retracting: Retracting,
    /// All windows that are not in `sliding`. Each is also in `due` or in `kept`, so equal keys show here.
    #[serde(deserialize_with = "distinct::map")]
    values: BTreeMap<(K, Bounds), A>,
    /// Those of them that owe a result, in the order in which they close: by end, key and start.
    due: BTreeSet<(Time, K, Time)>,
    /// The others, in the same order.
    #[serde(default = "BTreeSet::new", skip_serializing_if = "BTreeSet::is_empty")]
    kept: BTreeSet<(Time, K, Time)>,
    #[serde(default = "Option::default", skip_serializing_if = "Option::is_none")]
    sliding: Option<Sliding<K, A>>,
    #[serde(skip)]
    pane: Option<Pane>,
    /// The pane of the last event, if no time in it can be rejected or have a further result.
    #[serde(skip)]
    timely: Option<Pane>,
}

/// Where an event goes.
#[derive(Clone, Copy)]
pub(super) enum Admitted {
    Windows(Fixed, Ends),
    /// The session that it would be alone.
    Session(Bounds),
}

impl<K: Ord + Clone + Serialize, A: Clone> OpenWindows<K, A> {
    pub(super) fn new() -> Self {
        Self {
            watermark: Time::MIN,
            cutoff: None,
            retracting: Retracting::NO,
            values: BTreeMap::new(),
            due: BTreeSet::new(),
            kept: BTreeSet::new(),
            sliding: None,
            pane: None,
            timely: None,
        }
    }

    #[cfg(feature = "hosts")]
    pub(super) fn map<B>(self, convert: impl Fn(A) -> B) -> OpenWindows<K, B> {
        let Self { watermark, cutoff, retracting, values, due, kept, sliding, pane, timely } = self;
        let values = values.into_iter().map(|(window, value)| (window, convert(value))).collect();
        let sliding = sliding.map(|it| it.map(&convert));
        OpenWindows { watermark, cutoff, retracting, values, due, kept, sliding, pane, timely }
    }

    /// Windows that end up to this time take no more events. A longer lateness can't bring back those that are gone.
    #[inline]
    fn raise_cutoff(&mut self, settings: Settings) -> Time {
        let wanted = if self.watermark == END { END } else { self.watermark.saturating_sub(settings.lateness) };
        let cutoff = wanted.max(self.cutoff.unwrap_or(self.watermark));
        self.cutoff = Some(cutoff);
        cutoff
    }

    /// Arranges the windows of an earlier build for these settings.
    #[inline]
    pub(super) fn adapt(&mut self, settings: Settings) {
        self.raise_cutoff(settings);
        if self.sliding.as_ref().map(|it| it.shape) != settings.shape.fixed() {
            self.reshape(settings.shape.fixed());
        }
        if settings.lateness == 0 && !self.kept.is_empty() {
            self.expire(END);
        }
    }

    /// Arranges stored windows for this shape. Returns whether they had a different one.
    #[cfg(feature = "hosts")]
    pub(super) fn refit(&mut self, shape: Shape) -> bool {
        let differs = match (&self.sliding, shape.fixed()) {
            (Some(sliding), wanted) => Some(sliding.shape) != wanted,
            (None, None) => false,
            // Any signal sets the cutoff, and leaves only sessions without `sliding`.
            (None, Some(_)) if self.cutoff.is_some() => true,
            // Version 1 has only the bounds, and may still have some windows of an earlier shape.
            (None, Some(wanted)) => {
                !self.values.is_empty() && !self.values.keys().any(|(_, bounds)| wanted.has(*bounds))
            }
        };
        if differs {
            self.reshape(shape.fixed());
        }
        differs
    }

    /// Drops all windows if two of one key overlap, and returns whether it has. Sessions must not overlap: an event
    /// would join them, and count what they share twice.
    #[cfg(feature = "hosts")]
    pub(super) fn clear_if_overlapping(&mut self) -> bool {
        let mut neighbours = self.values.keys().zip(self.values.keys().skip(1));
        let overlaps = neighbours.any(|((key, one), (next, other))| key.cmp(next).is_eq() && other.start < one.end);
        if overlaps {
            self.values.clear();
            self.due.clear();
            self.kept.clear();
        }
        overlaps
    }

    #[cold]
    fn reshape(&mut self, shape: Option<Fixed>) {
        for (key, bounds, value) in self.sliding.take().into_iter().flat_map(Sliding::into_windows) {
            self.insert(key, bounds, value);
        }
        let Some(shape) = shape else { return };
        let mut sliding = Sliding::new(shape);
        for (end, key, start) in self.due.extract_if(.., |&(end, _, start)| shape.has(Bounds { start, end })) {
            if let Some(((key, _), value)) = self.values.remove_entry(&(key, Bounds { start, end })) {
                sliding.add(key, Ends { first: end, last: end }, value, |_, _| unreachable!("each comes once"));
            }
        }
        self.sliding = Some(sliding);
    }

    /// The aggregate that an event is to be merged into, if that is all there is to do and it is quick to find.
    #[inline]
    pub(super) fn shortcut(&mut self, key: &K, time: Time) -> Option<&mut A> {
        let pane = self.timely.as_ref().filter(|pane| (pane.start..pane.end).contains(&time))?;
        self.sliding.as_mut()?.latest(key, pane.windows)
    }

    #[inline]
    pub(super) fn admit(&mut self, settings: Settings, key: &K, time: Time) -> Result<Admitted, Reason> {
        check_unit(time, self.watermark)?;
        let cutoff = self.raise_cutoff(settings);
        let late = Reason::Late { watermark: self.watermark };
        let room = settings.open_max.saturating_sub(self.len());
        match settings.shape {
            Shape::Fixed(shape) => {
                let all = shape.windows(time, &mut self.pane).ok_or(Reason::OutOfRange)?;
                let ends = shape.after(all, cutoff).ok_or(late)?;
                let is_timely =
                    |pane: &Pane| self.watermark < all.first && check_unit(pane.end, self.watermark).is_ok();
                self.timely = self.pane.filter(is_timely);
                let is_roomy = ((ends.last - ends.first) as u64) < (room as u64).saturating_mul(shape.step as u64);
                let fits = is_roomy || self.missing(shape, key, ends) <= room;
                if fits { Ok(Admitted::Windows(shape, ends)) } else { Err(Reason::Full) }
            }
            Shape::Session { gap } => {
                let alone = Bounds { start: time, end: time.checked_add(gap).ok_or(Reason::OutOfRange)? };
                if time < cutoff && self.overlapping(key, alone).is_none_or(|session| time < session.start) {
                    return Err(late);
                }
                let fits = room > 0 || self.overlapping(key, alone).is_some();
                if fits { Ok(Admitted::Session(alone)) } else { Err(Reason::Full) }
            }
        }
    }

    /// Returns whether the event is behind the watermark. Windows that have closed may then be [due](Self::close) again.
    #[inline]
    pub(super) fn add(&mut self, admitted: Admitted, key: K, value: A, merge: impl Fn(&mut A, A)) -> bool {
        let watermark = self.watermark;
        match admitted {
            Admitted::Session(alone) => {
                self.add_to_session(key, alone, value, merge);
                alone.start < watermark
            }
            Admitted::Windows(shape, ends) => {
                let sliding = self.sliding.get_or_insert_with(|| Sliding::new(shape));
                if watermark < ends.first {
                    sliding.add(key, ends, value, merge);
                    return false;
                }
                if let Some(open) = shape.after(ends, watermark) {
                    sliding.add(key.clone(), open, value.clone(), &merge);
                }
                for bounds in shape.each(ends).take_while(|it| it.end <= watermark) {
                    self.add_to_window(key.clone(), bounds, value.clone(), &merge);
                }
                true
            }
        }
    }

    pub(super) fn follow(&mut self, watermark: Time) {
        self.timely = None;
        if self.retracting.follow(&mut self.watermark, watermark) {
            self.cutoff = None;
            self.expire(END);
        }
    }

    /// The results that are due, in the order of their ends, keys and starts.
    pub(super) fn close(&mut self, settings: Settings) -> Vec<Window<K, A>> {
        let watermark = self.watermark;
        let cutoff = self.raise_cutoff(settings);
        let mut closed = Vec::new();
        self.expire(cutoff);
        self.sliding.iter_mut().for_each(|sliding| sliding.close(watermark, &mut closed));
        let sliding_len = closed.len();
        while let Some((end, key, start)) = pop_until(&mut self.due, watermark) {
            let window = self.values.remove_entry(&(key, Bounds { start, end }));
            closed.extend(window.map(|((key, _), value)| Window { key, start, end, value }));
        }
        if (1..closed.len()).contains(&sliding_len) {
            closed.sort_by(|one, other| (one.end, &one.key, one.start).cmp(&(other.end, &other.key, other.start)));
        }
        for Window { key, start, end, value } in &closed[closed.partition_point(|it| it.end <= cutoff)..] {
            self.kept.insert((*end, key.clone(), *start));
            self.values.insert((key.clone(), Bounds { start: *start, end: *end }), value.clone());
        }
        closed
    }

    fn expire(&mut self, cutoff: Time) {
        while let Some((end, key, start)) = pop_until(&mut self.kept, cutoff) {
            self.values.remove(&(key, Bounds { start, end }));
        }
    }

    #[inline]
    fn len(&self) -> usize {
        self.values.len() + self.sliding.as_ref().map_or(0, |it| it.len)
    }

    /// How many of these windows the key does not have.
    #[cold]
    fn missing(&mut self, shape: Fixed, key: &K, ends: Ends) -> usize {
        let present = shape.each(ends).filter(|bounds| self.values.contains_key(&(key.clone(), *bounds))).count();
        self.sliding.as_mut().map_or(shape.count(ends), |it| it.missing(key, ends)).saturating_sub(present)
    }

    #[inline]
    fn add_to_window(&mut self, key: K, bounds: Bounds, value: A, merge: impl Fn(&mut A, A)) {
        let window = (key, bounds);
        let Some(aggregate) = self.values.get_mut(&window) else { return self.insert(window.0, bounds, value) };
        merge(aggregate, value);
        self.reopen(window.0, bounds);
    }

    fn add_to_session(&mut self, key: K, alone: Bounds, value: A, merge: impl Fn(&mut A, A)) {
        let Some(first) = self.overlapping(&key, alone) else { return self.insert(key, alone, value) };
        // In place, so that the session is still there if the event makes `merge` panic.
        let window = (key, first);
        merge(self.values.get_mut(&window).expect("it was just found"), value);
        let key = window.0;
        let mut joined = first.union(alone);
        if joined == first {
            return self.reopen(key, first);
        }
        let mut aggregate = self.remove(&key, first);
        while let Some(next) = self.overlapping(&key, joined) {
            merge(&mut aggregate, self.remove(&key, next));
            joined = joined.union(next);
        }
        self.insert(key, joined, aggregate);
    }

    /// The first session of this key that overlaps these bounds.
    fn overlapping(&self, key: &K, Bounds { start, end }: Bounds) -> Option<Bounds> {
        let least = Bounds { start: Time::MIN, end: start + 1 };
        let ((found, bounds), _) = self.values.range((key.clone(), least)..).next()?;
        (found == key && bounds.start < end).then_some(*bounds)
    }

    /// Makes a window that has changed due again, if it had closed.
    #[inline]
    fn reopen(&mut self, key: K, Bounds { start, end }: Bounds) {
        if end <= self.watermark {
            self.due.extend(self.kept.take(&(end, key, start)));
        }
    }

    fn insert(&mut self, key: K, bounds: Bounds, value: A) {
        self.due.insert((bounds.end, key.clone(), bounds.start));
        self.values.insert((key, bounds), value);
    }

    fn remove(&mut self, key: &K, bounds: Bounds) -> A {
        let due = (bounds.end, key.clone(), bounds.start);
        self.due.remove(&due);
        self.kept.remove(&due);
        self.values.remove(&(due.1, bounds)).expect("it was just found")
    }
}

/// Takes the first window if it ends up to this time.
fn pop_until<K: Ord>(windows: &mut BTreeSet<(Time, K, Time)>, time: Time) -> Option<(Time, K, Time)> {
    windows.first().filter(|(end, ..)| *end <= time)?;
    windows.pop_first()
}

impl<K: Ord + Clone + Serialize, A: Clone> Gauged for OpenWindows<K, A> {
    fn gauge(&self) -> Watermark {
        Watermark::at(self.watermark).with_open(self.len())
    }
}
