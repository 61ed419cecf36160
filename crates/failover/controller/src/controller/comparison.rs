//! Compares the tables of a rebuilt server with its donor's, while both go on replicating.
//!
//! The donor's rows are counted before and after the copy's, so the copy's count should lie between the two. A table whose
//! size goes up and down may miss that by chance, and is counted again.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use quorate_topology::{InstanceKey, Refused, Table};
use tokio::time::{Instant, sleep};

use super::{Controller, database};
use crate::error::Error;

/// How often a table is counted at most. One whose size is random passes a third of the rounds.
const ROUNDS_MAX: usize = 30;
/// How long a server that catches up may apply nothing.
const STANDSTILL_MAX: Duration = Duration::from_secs(1_800);
const POLL_PAUSE: Duration = Duration::from_millis(50);

type Counts = BTreeMap<Table, u64>;

impl Controller {
    /// Fails unless a copy has the donor's tables, with as many rows. Those that either one filters out don't count.
    pub(super) async fn compare_tables(&self, copy: &InstanceKey, donor: &InstanceKey) -> Result<(), Error> {
        // Otherwise the counts would be hours apart.
        self.await_transactions(copy, donor).await?;
        let channels = [self.probe(copy).await?.channels.clone(), self.probe(donor).await?.channels.clone()].concat();
        let mut suspects: Option<Vec<Table>> = None;
        let mut example = String::new();
        for _ in 0..ROUNDS_MAX {
            let only = suspects.as_deref();
            let before = self.count_rows(donor, only).await?;
            self.await_transactions(copy, donor).await?;
            let own = self.count_rows(copy, only).await?;
            self.await_transactions(donor, copy).await?;
            let after = self.count_rows(donor, only).await?;
            let mut differing = differing(&before, &own, &after);
            differing.retain(|table| channels.iter().all(|channel| channel.replicates(table)));
            let Some(first) = differing.first() else { return Ok(()) };
            let rows =
                |counts: &Counts| counts.get(first).map_or("no such table".to_owned(), |it| format!("{it} rows"));
            example = format!("{first} ({} on {donor}, {} on the copy)", rows(&after), rows(&own));
            suspects = Some(differing);
        }
        let count = suspects.map_or(0, |tables| tables.len());
        Err(Refused(format!("{count} tables differ from the donor's, such as {example}")).into())
    }

    async fn count_rows(&self, key: &InstanceKey, only: Option<&[Table]>) -> Result<Counts, Error> {
        self.databases_for(key).count_rows(key, only).await.map_err(|error| database(key, error))
    }

    /// Waits until a server has all that another one has now.
    async fn await_transactions(&self, key: &InstanceKey, other: &InstanceKey) -> Result<(), Error> {
        let goal = self.probe(other).await?.executed.clone();
        let mut least = (u64::MAX, Instant::now());
        loop {
            let instance = self.probe(key).await?;
            let missing = goal.beyond(&instance.executed);
            if missing == 0 {
                return Ok(());
            }
            if let Some(error) = instance.channel().and_then(|channel| channel.applier_error.as_ref()) {
                return Err(database(key, format_args!("its applier has stopped: {}", error.text)));
            }
            if missing < least.0 {
                least = (missing, Instant::now());
            } else if least.1.elapsed() > STANDSTILL_MAX {
                return Err(database(key, format_args!("it does not catch up with {other}")));
            }
            sleep(POLL_PAUSE).await;
        }
    }
}

/// The tables whose count on the copy is not between the donor's two.
fn differing(before: &Counts, own: &Counts, after: &Counts) -> Vec<Table> {
    let tables: BTreeSet<&Table> = [before, own, after].into_iter().flat_map(Counts::keys).collect();
    let differs = |table: &&Table| {
        let [before, own, after] = [before, own, after].map(|counts| counts.get(*table));
        !(before.min(after)..=before.max(after)).contains(&own)
    };
    tables.into_iter().filter(differs).cloned().collect()
}
