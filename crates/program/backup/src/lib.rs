//! Verifies snapshots, and keeps them in directories and object stores. `quorate snapshot agent` decides when, or
//! a server that backs itself up.
//!
//! **Invariant:** a [`Snapshot`] has been read back to its end, and its checksums match. Nothing else can be stored.
//!
//! **Invariant:** a snapshot is deleted only if it has our mark for the same cluster, and a newer one is in the same
//! listing.
//!
//! Errors only go to an operator, so they are plain text with their context.

pub mod azure;
mod destination;
mod directory;
mod endpoint;
pub mod google;
mod id;
mod object_store;
mod requests;
mod retention;
pub mod s3;
mod snapshot;

use std::time::Duration;

use anyhow::{Context as _, Result};

pub use self::destination::Destination;
pub use self::endpoint::Endpoint;
pub use self::id::Id;
pub use self::snapshot::Snapshot;

/// How long one transfer may take: enough for the largest snapshot that can be restored, at 600 KiB/s.
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(2 * 3_600);

async fn in_time<T>(transfer: impl Future<Output = Result<T>>) -> Result<T> {
    let done = tokio::time::timeout(TRANSFER_TIMEOUT, transfer).await;
    done.ok().with_context(|| format!("not finished within {TRANSFER_TIMEOUT:?}"))?
}

/// Runs work on a different thread, so that a slow disk does not delay the renewal of a session.
async fn offload<T: Send + 'static>(work: impl FnOnce() -> Result<T> + Send + 'static) -> Result<T> {
    quorate_base::Host::real().offload(work).await.context("the process is ending")?
}
