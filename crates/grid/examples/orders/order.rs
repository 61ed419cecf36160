//! An order, and the sum of several.

use serde::{Deserialize, Serialize};

/// Each customer numbers its orders from 1, and repeats an order until it is acknowledged. So every part of the service
/// can tell a repeat by its number.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Order {
    pub(crate) customer: String,
    pub(crate) number: u64,
    pub(crate) quantity: u16,
    pub(crate) price_cents: u16,
}

impl Order {
    pub(crate) fn cents(&self) -> u64 {
        u64::from(self.quantity) * u64::from(self.price_cents)
    }
}

/// What a customer has ordered so far.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Total {
    pub(crate) orders: u64,
    pub(crate) cents: u64,
}

impl Total {
    pub(crate) fn add(&mut self, cents: u64) {
        self.orders += 1;
        self.cents += cents;
    }
}
