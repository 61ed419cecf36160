//! Fills a server: with keys through transactions, with anything else through a series of requests.

use anyhow::Result;

use super::keys::{KeySpace, Share};
use super::load::{Workload, run_to_end};
use super::subject::Subject;
use super::txn::write_set_operations;
use crate::client::{Answer, Draft};

/// The number of clients that fill: enough to keep a server busy, but few enough that transactions are answered soon.
const FILL_CLIENTS: u32 = 8;
/// The number of clients for a series, in which each request waits for its own sync.
const NUMBERED_CLIENTS: u32 = 32;
/// The number of operations in each of these transactions.
const FILL_OPERATIONS: u32 = 64;

/// Writes the expected value of each of the server's keys.
pub(crate) async fn fill(subject: &Subject) -> Result<()> {
    fill_keys(subject, &subject.keys).await
}

/// Writes the expected value of each of these keys.
pub(crate) async fn fill_keys(subject: &Subject, keys: &KeySpace) -> Result<()> {
    let workload = |client| Fill { keys: keys.clone(), share: Share { client, clients: FILL_CLIENTS }, position: 0 };
    run_to_end(subject, FILL_CLIENTS, workload).await
}

/// Writes a client's share of the keys, 64 per transaction.
struct Fill {
    keys: KeySpace,
    share: Share,
    position: u32,
}

impl Workload for Fill {
    fn prepare(&mut self, draft: &mut Draft) -> bool {
        let end = self.share.count(self.keys.count()).min(self.position + FILL_OPERATIONS);
        if self.position == end {
            return false;
        }
        let share = self.share;
        let numbers = (self.position..end).map(|position| share.key(position));
        write_set_operations(draft, &self.keys, numbers, |keys, number, value| keys.write_value(number, value));
        self.position = end;
        true
    }

    fn verify(&mut self, answer: &Answer<'_>) -> Result<()> {
        answer.expect_ok()
    }
}

/// Sends `count` numbered requests from several clients.
pub(crate) async fn send_numbered(subject: &Subject, count: u32, request: fn(&mut Draft, u32)) -> Result<()> {
    run_to_end(subject, NUMBERED_CLIENTS, |client| Numbered { next: client, count, request }).await
}

/// One client's part of the series: every [`NUMBERED_CLIENTS`]-th request.
struct Numbered {
    next: u32,
    count: u32,
    request: fn(&mut Draft, u32),
}

impl Workload for Numbered {
    fn prepare(&mut self, draft: &mut Draft) -> bool {
        if self.next >= self.count {
            return false;
        }
        (self.request)(draft, self.next);
        self.next += NUMBERED_CLIENTS;
        true
    }

    fn verify(&mut self, answer: &Answer<'_>) -> Result<()> {
        answer.expect_ok()
    }
}
