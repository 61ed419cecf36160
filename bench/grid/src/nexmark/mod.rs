//! Nexmark's queries 5, 7 and 8 on one thread. All ways must give the rows of the [`plain`] one.

pub mod events;
mod grid;
mod plain;

use quorate_grid::time::Time;
use serde::{Deserialize, Serialize};

use self::events::Event;
use crate::measure::compare;

const EVENTS: u64 = 1_000_000;

/// The size of all windows, and the step of those in query 5.
pub const SIZE: Time = 10_000;
pub const STEP: Time = 2_000;

/// The end of a window, and three numbers:
///
/// | query | asks for | numbers |
/// |---|---|---|
/// | 5 | the auctions with the most bids in each sliding window | auction, bids, 0 |
/// | 7 | the highest bids in each tumbling window | auction, bidder, price |
/// | 8 | the people who have joined and opened an auction in one tumbling window | person, name, reserve |
pub type Row = (Time, [u64; 3]);

type Query = fn(&'static [Event]) -> Vec<Row>;

macro_rules! query {
    ($title:literal, $query:ident, $events:ident) => {{
        let sorted = |query: Query| {
            let mut rows = query($events);
            rows.sort_unstable();
            assert!(!rows.is_empty());
            rows
        };
        compare(
            $title,
            $events.len(),
            &mut [
                ("grid", &mut || sorted(grid::$query)),
                #[cfg(feature = "timely")]
                ("timely", &mut || sorted(crate::peers::timely_nexmark::$query)),
                ("plain", &mut || sorted(plain::$query)),
            ],
        );
    }};
}

pub fn run() {
    let events = &*Vec::from_iter((0..EVENTS).map(Event::new)).leak();
    query!("Nexmark 5, hot items", hot_items, events);
    query!("Nexmark 7, highest bids", highest_bids, events);
    query!("Nexmark 8, new sellers", new_sellers, events);
}

/// The items with the greatest score.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Best<T> {
    score: u64,
    first: T,
    /// Apart from the first, so that a single item needs no allocation.
    ties: Vec<T>,
}

impl<T> Best<T> {
    pub fn new(score: u64, item: T) -> Self {
        Self { score, first: item, ties: Vec::new() }
    }

    #[inline]
    pub fn merge(&mut self, other: Self) {
        if other.score > self.score {
            *self = other;
        } else if other.score == self.score {
            self.ties.extend(other.into_items().map(|(_, item)| item));
        }
    }

    /// Each with the score.
    pub fn into_items(self) -> impl Iterator<Item = (u64, T)> {
        [self.first].into_iter().chain(self.ties).map(move |item| (self.score, item))
    }
}
