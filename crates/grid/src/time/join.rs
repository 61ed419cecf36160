//! Joins two streams by key and time.

use std::collections::VecDeque;
use std::fmt;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::evolution::{self, Evolution};
use super::marks::{Retracting, check_unit};
use super::schedule::Schedule;
use super::{END, Gauged, OPEN_MAX, Reason, Rejected, Side, Stored, Time, Timed, millis};
use crate::picture::Watermark;
use crate::{Contact, Value};

#[cfg(feature = "hosts")]
const REKEYED: &str = "this build gives its stored events different keys, so they could miss their partners; to accept \
                       that, list it in `discard`";

/// How close in time two events must be to form a pair. Durations are whole milliseconds.
#[derive(Clone, Debug)]
pub struct Within(Result<Reach, String>);

#[derive(Clone, Copy, Debug)]
enum Reach {
    Interval { before: Time, after: Time },
    Window { size: Time },
}

impl Within {
    /// The right event is at most `before` earlier than the left one, and at most `after` later. A pair has the time of
    /// its later event. An event before the watermark is late.
    pub fn interval(before: Duration, after: Duration) -> Self {
        let after = millis("time after", after, 0);
        Self(millis("time before", before, 0).and_then(|before| Ok(Reach::Interval { before, after: after? })))
    }

    /// Both are in the same [tumbling window](super::Windows::tumbling). A pair has the window's last millisecond as its
    /// time. An event is late if its window has closed.
    pub fn window(size: Duration) -> Self {
        Self(millis("size", size, 1).map(|size| Reach::Window { size }))
    }
}

impl Reach {
    /// The times of an event's partners, and the earliest time that a pair with it can have.
    fn partners<L, R>(self, time: Time, event: &Side<L, R>) -> Option<(RangeInclusive<Time>, Time)> {
        match (self, event) {
            (Self::Interval { before, after }, Side::Left(_))
            | (Self::Interval { before: after, after: before }, Side::Right(_)) => {
                Some((time.saturating_sub(before)..=time.checked_add(after).filter(|last| *last < END)?, time))
            }
            (Self::Window { size }, _) => {
                let start = time.checked_sub(time.rem_euclid(size))?;
                let last = start.checked_add(size)? - 1;
                Some((start..=last, last))
            }
        }
    }
}

/// Two streams that are to be [joined](Contact::join).
#[must_use = "a join needs `inner` or `left_outer`"]
pub struct Join<'b, L, R, K> {
    stream: Contact<'b, Timed<Side<L, R>>>,
    name: String,
    evolution: Evolution,
    within: Within,
    key: KeyOf<L, R, K>,
    open_max: usize,
}

type KeyOf<L, R, K> = Arc<dyn Fn(&Side<L, R>) -> K + Send + Sync>;

/// The stream of a join's results, and the events that it has rejected.
pub type Joined<'b, U, L, R> = (Contact<'b, Timed<U>>, Contact<'b, Rejected<Side<L, R>>>);

impl<'b, L: Stored, R: Stored> Contact<'b, Timed<Side<L, R>>> {
    /// Pairs each left event with each right one that has the same key and is close in time. `name` is that of its state.
    /// [`merge_sides`](Self::merge_sides) makes such a stream of two, and [the guide](crate::guide::streams#joins) has an
    /// example.
    ///
    /// A pair leaves as soon as its second event has arrived. Each event is kept until the watermark shows that no more
    /// partners can come. The results have watermarks, so they can go into windows or a further join.
    pub fn join<K: Stored + Ord>(
        self,
        name: &str,
        within: Within,
        left_key: impl Fn(&L) -> K + Send + Sync + 'static,
        right_key: impl Fn(&R) -> K + Send + Sync + 'static,
    ) -> Join<'b, L, R, K> {
        let key = Arc::new(move |event: &Side<L, R>| match event {
            Side::Left(left) => left_key(left),
            Side::Right(right) => right_key(right),
        });
        Join { stream: self, evolution: Evolution::NONE, name: name.to_owned(), within, key, open_max: OPEN_MAX }
    }
}

impl<'b, L: Stored, R: Stored, K: Stored + Ord> Join<'b, L, R, K> {
    /// How many events it may keep, over both sides and all keys; the default is 1,000,000. Further ones are rejected.
    pub fn open_max(self, open_max: usize) -> Self {
        Self { open_max, ..self }
    }

    evolution::methods!();

    /// Converts the events that were stored with this [version](Self::version). Each must
    /// [keep its key](crate::guide::states#windows-joins-and-timers).
    #[cfg(feature = "hosts")]
    pub fn migrate<OldL: Stored, OldR: Stored>(
        mut self,
        from_version: u16,
        left: impl Fn(OldL) -> L + Send + Sync + 'static,
        right: impl Fn(OldR) -> R + Send + Sync + 'static,
    ) -> Self {
        self.evolution.add(from_version, move |old: JoinState<K, OldL, OldR>| {
            let JoinState { watermark, retracting, keys, len } = old;
            let keys = keys.map(|(lefts, rights)| (convert_rows(lefts, &left), convert_rows(rights, &right)));
            JoinState { watermark, retracting, keys, len }
        });
        self
    }

    /// Returns the pairs, and the rejected events. An event that has no partner has no result.
    pub fn inner(self) -> Joined<'b, (L, R), L, R> {
        self.link(|left, right| (left, right), |_| None)
    }

    /// Like [`inner`](Self::inner), but a left event without a partner has one result too. That comes when the watermark
    /// has passed the last time that a partner could have had, and has this time.
    pub fn left_outer(self) -> Joined<'b, (L, Option<R>), L, R> {
        self.link(|left, right| (left, Some(right)), |left| Some((left, None)))
    }

    fn link<U: Value>(self, pair: fn(L, R) -> U, alone: fn(L) -> Option<U>) -> Joined<'b, U, L, R> {
        let Self { stream, name, evolution, within, key, open_max } = self;
        let builder = stream.builder();
        builder.reserve_results(open_max);
        // After a fault, any reach will do: the system never runs.
        let reach = builder.setting(&name, within.0).unwrap_or(Reach::Window { size: 1 });
        let empty = JoinState { watermark: Time::MIN, retracting: Retracting::NO, keys: Schedule::new(), len: 0 };
        let state = evolution.state(builder, &name, empty);
        #[cfg(feature = "hosts")]
        let state = {
            let key = key.clone();
            state.refitted(move |all, _| all.rekey(&key).then(|| REKEYED.to_owned()))
        };
        let step = move |all: &mut JoinState<K, L, R>, signal| {
            let mut made = Vec::new();
            match signal {
                Timed::Event(time, event) => match all.admit(reach, time, &event, open_max) {
                    Ok((partners, earliest)) => all.add(key(&event), (time, event), partners, |other, left, right| {
                        made.push(Ok(Timed::Event(earliest.max(other), pair(left.clone(), right.clone()))));
                    }),
                    Err(reason) => made.push(Err(Rejected { event, time, reason })),
                },
                Timed::Watermark(watermark) => {
                    all.expire(reach, watermark, |time, left| {
                        made.extend(alone(left).map(|it| Ok(Timed::Event(time, it))))
                    });
                    made.push(Ok(Timed::Watermark(watermark)));
                }
                Timed::Idle => made.push(Ok(Timed::Idle)),
            }
            made
        };
        stream.flat_map_with(state, step).labelled("join").split()
    }
}

#[derive(Clone, Debug, Serialize, Deserialize)]
struct JoinState<K: Ord + Clone, L, R> {
    watermark: Time,
    retracting: Retracting,
    /// A key is due when the first of its events expires.
    keys: Schedule<K, (Rows<L>, Rows<R>)>,
    len: usize,
}

/// In the order of their times, and then of their arrival.
type Rows<T> = VecDeque<Row<T>>;

#[derive(Clone, Debug, Serialize, Deserialize)]
struct Row<T> {
    time: Time,
    /// The first time that no partner can have.
    expiry: Time,
    has_partner: bool,
    event: T,
}

impl<T> Row<T> {
    /// Extends it first, if this build reaches further than the one that has stored the row.
    fn expiry(&mut self, reach: Reach, side: Side<(), ()>) -> Time {
        if let Some((partners, _)) = reach.partners(self.time, &side) {
            self.expiry = self.expiry.max(partners.end() + 1);
        }
        self.expiry
    }
}

impl<K: Ord + Clone + Serialize, L, R> JoinState<K, L, R> {
    fn admit(
        &self,
        reach: Reach,
        time: Time,
        event: &Side<L, R>,
        open_max: usize,
    ) -> Result<(RangeInclusive<Time>, Time), Reason> {
        check_unit(time, self.watermark)?;
        let (partners, earliest) = reach.partners(time, event).ok_or(Reason::OutOfRange)?;
        if earliest < self.watermark {
            return Err(Reason::Late { watermark: self.watermark });
        }
        if self.len < open_max { Ok((partners, earliest)) } else { Err(Reason::Full) }
    }

    /// Keeps an event. `pair` gets the time of each partner, and both events.
    fn add(
        &mut self,
        key: K,
        (time, event): (Time, Side<L, R>),
        partners: RangeInclusive<Time>,
        mut pair: impl FnMut(Time, &L, &R),
    ) {
        self.len += 1;
        let (lefts, rights) = self.rows(key, partners.end() + 1);
        match event {
            Side::Left(left) => meet((time, left), partners, (lefts, rights), pair),
            Side::Right(right) => meet((time, right), partners, (rights, lefts), |at, own, other| pair(at, other, own)),
        }
    }

    /// The events of a key that is about to get one with this expiry.
    fn rows(&mut self, key: K, expiry: Time) -> &mut (Rows<L>, Rows<R>) {
        let slot = self.keys.find_or_insert(key, Default::default);
        self.keys.wake(slot, expiry);
        self.keys.get(slot).1
    }

    /// Drops the events that can have no more partners. `alone` gets the left ones that had none, each with a time.
    fn expire(&mut self, reach: Reach, watermark: Time, mut alone: impl FnMut(Time, L)) {
        self.retracting.follow(&mut self.watermark, watermark);
        while let Some((time, slots)) = self.keys.pop_due(self.watermark) {
            for slot in slots {
                let (lefts, rights) = self.keys.get(slot).1;
                let before = lefts.len() + rights.len();
                while let Some(row) = lefts.pop_front_if(|row| row.expiry(reach, Side::Left(())) <= time) {
                    if !row.has_partner {
                        alone(time - 1, row.event);
                    }
                }
                while rights.pop_front_if(|row| row.expiry(reach, Side::Right(())) <= time).is_some() {}
                self.len = self.len.saturating_sub(before - lefts.len() - rights.len());
                match lefts.front().map(|it| it.expiry).into_iter().chain(rights.front().map(|it| it.expiry)).min() {
                    Some(expiry) => self.keys.wake(slot, expiry),
                    None => self.keys.remove(slot),
                }
            }
        }
    }
}

#[cfg(feature = "hosts")]
impl<K: Ord + Clone + Serialize, L: Clone, R: Clone> JoinState<K, L, R> {
    /// Moves stored events to the keys that this build gives them. Returns whether any has moved.
    ///
    /// That is not enough for complete results: stored events don't meet again, and they stay in their key group.
    fn rekey(&mut self, key: &KeyOf<L, R, K>) -> bool {
        let left_key = |row: &Row<L>| key(&Side::Left(row.event.clone()));
        let right_key = |row: &Row<R>| key(&Side::Right(row.event.clone()));
        let has_moved = self.keys.iter().any(|(stored, (lefts, rights))| {
            lefts.iter().map(left_key).chain(rights.iter().map(right_key)).any(|it| it.cmp(stored).is_ne())
        });
        if has_moved {
            for (_, (lefts, rights)) in std::mem::replace(&mut self.keys, Schedule::new()).into_entries() {
                lefts.into_iter().for_each(|row| insert(&mut self.rows(left_key(&row), row.expiry).0, row));
                rights.into_iter().for_each(|row| insert(&mut self.rows(right_key(&row), row.expiry).1, row));
            }
        }
        has_moved
    }
}

fn insert<T>(rows: &mut Rows<T>, row: Row<T>) {
    rows.insert(rows.partition_point(|it| it.time <= row.time), row);
}

#[cfg(feature = "hosts")]
fn convert_rows<Old, T>(rows: Rows<Old>, convert: impl Fn(Old) -> T) -> Rows<T> {
    let row = |Row { time, expiry, has_partner, event }| Row { time, expiry, has_partner, event: convert(event) };
    rows.into_iter().map(row).collect()
}

/// Pairs an event with its partners on the other side, and adds it to its own.
fn meet<T, U>(
    (time, event): (Time, T),
    partners: RangeInclusive<Time>,
    (own, other): (&mut Rows<T>, &mut Rows<U>),
    mut pair: impl FnMut(Time, &T, &U),
) {
    let first = other.partition_point(|row| row.time < *partners.start());
    let mut has_partner = false;
    for partner in other.range_mut(first..).take_while(|row| row.time <= *partners.end()) {
        pair(partner.time, &event, &partner.event);
        partner.has_partner = true;
        has_partner = true;
    }
    insert(own, Row { time, expiry: partners.end() + 1, has_partner, event });
}

impl<K: Ord + Clone, L, R> Gauged for JoinState<K, L, R> {
    fn gauge(&self) -> Watermark {
        Watermark::at(self.watermark).with_open(self.len)
    }
}

impl<L, R, K> fmt::Debug for Join<'_, L, R, K> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Join").field("name", &self.name).field("within", &self.within).finish_non_exhaustive()
    }
}
