//! The events of an auction site: 10,000 a second, of which 2 % are people, 6 % auctions and 92 % bids.
//!
//! They have only the fields that the three queries read, and a name is a number. So no way spends its time on strings.

use quorate_grid::time::Time;
use serde::{Deserialize, Serialize};

/// How far an event can be out of order, in milliseconds.
pub const DISORDER: Time = 50;

const START: Time = 1_800_000_000_000;

#[derive(Clone, Copy, Debug)]
pub enum Event {
    Person(Person),
    Auction(Auction),
    Bid(Bid),
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Person {
    pub id: u64,
    pub name: u64,
    pub time: Time,
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Auction {
    pub seller: u64,
    pub reserve: u64,
    pub time: Time,
}

#[derive(Clone, Copy, Debug)]
pub struct Bid {
    pub auction: u64,
    pub bidder: u64,
    pub price: u64,
    pub time: Time,
}

impl Event {
    /// Half of the bids go to one hot auction, and the others to the last 100. Three quarters of the sellers and bidders
    /// are one hot person, and the others are among the last 1,000. The hot ones change after each 100.
    pub fn new(number: u64) -> Self {
        let random = |field: u64, bound: u64| scramble(8 * number + field) % bound;
        let time = START + (number / 10) as Time - random(0, DISORDER as u64 + 1) as Time;
        let (last_person, last_auction) = (1_000 + number / 50, 1_000 + 3 * (number / 50) + 2);
        let person = if random(1, 4) > 0 { last_person / 100 * 100 } else { last_person - random(2, 1_000) };
        let auction = if random(3, 2) > 0 { last_auction / 100 * 100 } else { last_auction - random(4, 100) };
        let price = 100 + random(5, 100_000);
        match number % 50 {
            0 => Self::Person(Person { id: last_person, name: random(6, 10_000), time }),
            1..4 => Self::Auction(Auction { seller: person, reserve: price, time }),
            _ => Self::Bid(Bid { auction, bidder: person, price, time }),
        }
    }

    #[inline]
    pub fn bid(self) -> Option<Bid> {
        if let Self::Bid(bid) = self { Some(bid) } else { None }
    }

    #[cfg(feature = "timely")]
    pub fn time(&self) -> Time {
        let (Self::Person(Person { time, .. }) | Self::Auction(Auction { time, .. }) | Self::Bid(Bid { time, .. })) =
            self;
        *time
    }
}

/// The last steps of SplitMix64.
fn scramble(number: u64) -> u64 {
    let mut bits = number.wrapping_add(1).wrapping_mul(0x9E37_79B9_7F4A_7C15);
    bits = (bits ^ (bits >> 30)).wrapping_mul(0xBF58_476D_1CE4_E5B9);
    bits = (bits ^ (bits >> 27)).wrapping_mul(0x94D0_49BB_1331_11EB);
    bits ^ (bits >> 31)
}
