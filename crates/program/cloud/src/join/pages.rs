//! Collects a list that comes in pages. A page may be empty; only a missing token ends the list.

use crate::error::Error;

/// More pages than this mean that the tokens go round in circles.
const PAGES_MAX: usize = 1_000;
/// Far more machines than a pool has.
const ITEMS_MAX: usize = 100_000;

pub(super) struct Pages<T> {
    pub(super) items: Vec<T>,
    token: Option<String>,
    count: usize,
}

impl<T> Pages<T> {
    pub(super) fn new() -> Self {
        Self { items: Vec::new(), token: Some(String::new()), count: 0 }
    }

    /// The token of the next page, if there is one. That of the first is empty.
    pub(super) fn token(&self) -> Option<String> {
        self.token.clone()
    }

    pub(super) fn add(&mut self, items: impl Iterator<Item = T>, next: Option<&str>) -> Result<(), Error> {
        self.items.extend(items);
        self.count += 1;
        let next = next.filter(|token| !token.is_empty());
        if self.items.len() > ITEMS_MAX {
            return Err(Error::new(format!("the list has more than {ITEMS_MAX} items")));
        }
        if next.is_some() && (next == self.token.as_deref() || self.count == PAGES_MAX) {
            return Err(Error::new(format!("the list does not end; gave up after {} pages", self.count)));
        }
        self.token = next.map(str::to_owned);
        Ok(())
    }
}
