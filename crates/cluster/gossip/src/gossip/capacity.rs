//! Limits on the resources that other members may use over streams.

use std::sync::Arc;

use quorate_base::Account;
use quorate_base::clients::Clients;
use quorate_base::metrics::Registry;
use tokio::sync::Semaphore;

/// How many streams from others may be open; beyond that, new ones are closed. Each lasts for some milliseconds, or at
/// most 10 s.
const STREAMS_MAX: usize = 512;

/// How many streams may come from one address: at least as many as members on one machine that join together.
const STREAMS_PER_ADDRESS_MAX: usize = 128;

/// The maximum number of bytes received over incoming streams and not yet processed. One address may have a quarter.
pub const HELD_BYTES_MAX: usize = 64 << 20;

/// How many large messages may be encoded or decoded at a time: each may take more than a hundred megabytes.
const LARGE_AT_A_TIME: usize = 2;

/// Limits on the resources that other members may use over streams.
pub(super) struct Capacity {
    /// A permit for each stream that they may open, in total and by address.
    pub(super) streams: Arc<Semaphore>,
    pub(super) clients: Arc<Clients>,
    /// Accounts for the bytes received.
    pub(super) account: Arc<Account>,
    /// A permit for each large message that may be encoded or decoded.
    pub(super) large: Arc<Semaphore>,
    /// A permit for each answer to an exchange that is being built. Otherwise every stream that waits for `large` would hold a copy of
    /// the member table.
    pub(super) exchanges: Semaphore,
}

impl Capacity {
    pub(super) fn new() -> Self {
        Self {
            streams: Arc::new(Semaphore::new(STREAMS_MAX)),
            clients: Arc::new(Clients::new(STREAMS_PER_ADDRESS_MAX)),
            account: Account::new(HELD_BYTES_MAX, &Registry::default()),
            large: Arc::new(Semaphore::new(LARGE_AT_A_TIME)),
            exchanges: Semaphore::new(LARGE_AT_A_TIME),
        }
    }
}
