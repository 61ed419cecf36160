//! Limits how many reads the leader answers at a time.

use quorate_topology::Refused;
use tokio::sync::{Semaphore, SemaphorePermit};

/// How many reads are rendered at once. A list of a thousand servers takes some 3 MB, and must not delay a failover.
const RENDERINGS_MAX: usize = 2;
/// How many reads may wait or run. Together they leave half of the leader's places for calls to mutations.
const READS_MAX: usize = 124;
/// How many reads may ask a database server at once. Each has a connection of its own.
const SEARCHES_MAX: usize = 4;

/// What keeps readers, who may be anybody, from crowding out an operator.
pub(crate) struct Places {
    renderings: Semaphore,
    reads: Semaphore,
    searches: Semaphore,
}

impl Places {
    pub(crate) fn new() -> Self {
        let [renderings, reads, searches] = [RENDERINGS_MAX, READS_MAX, SEARCHES_MAX].map(Semaphore::new);
        Self { renderings, reads, searches }
    }

    /// Waits until a read may be rendered. Hold the result meanwhile.
    pub(crate) async fn for_read(&self) -> Result<impl Send + '_, Refused> {
        let place = self.reads.try_acquire().map_err(|_| busy(READS_MAX))?;
        Ok((place, self.renderings.acquire().await))
    }

    /// The permit for a read that asks database servers.
    pub(crate) fn for_search(&self) -> Result<SemaphorePermit<'_>, Refused> {
        self.searches.try_acquire().map_err(|_| busy(SEARCHES_MAX))
    }
}

fn busy(limit: usize) -> Refused {
    Refused(format!("the leader is answering {limit} such requests, which is the limit; try again"))
}
