//! Limits on the resources that other members may use over streams.

use std::sync::Arc;

use quorate_base::Account;
use quorate_base::clients::Clients;
use quorate_base::metrics::Registry;
use tokio::sync::Semaphore;

use super::settings::Limits;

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
}

impl Capacity {
    pub(super) fn new(limits: Limits) -> Self {
        Self {
            streams: Arc::new(Semaphore::new(limits.streams_max)),
            clients: Arc::new(Clients::new(limits.streams_per_address_max)),
            account: Account::new(HELD_BYTES_MAX, &Registry::default()),
            large: Arc::new(Semaphore::new(LARGE_AT_A_TIME)),
        }
    }
}
