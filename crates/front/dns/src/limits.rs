//! A limit on what clients hold at a time, in total and per client.

use std::net::IpAddr;
use std::sync::Arc;

use quorate_base::clients::{ClientGuard, Clients};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// Gives out permits. Clones share them.
#[derive(Clone)]
pub(crate) struct Limit {
    all: Arc<Semaphore>,
    clients: Arc<Clients>,
}

/// Counts against a limit until it is dropped.
pub(crate) struct Permit {
    _of_all: OwnedSemaphorePermit,
    _of_client: ClientGuard,
}

impl Limit {
    pub(crate) fn new(max: usize, per_client_max: usize) -> Self {
        Self { all: Arc::new(Semaphore::new(max)), clients: Arc::new(Clients::new(per_client_max)) }
    }

    /// A permit for this client, if one is free.
    pub(crate) fn take(&self, client: IpAddr) -> Option<Permit> {
        let of_client = self.clients.enter(Some(client))?;
        let of_all = self.all.clone().try_acquire_owned().ok()?;
        Some(Permit { _of_all: of_all, _of_client: of_client })
    }
}
