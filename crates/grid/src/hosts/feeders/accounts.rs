//! All that the intake must not forget, and the events that change it. Both are stored. It is pure.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::requests::{Holder, Milestone, Parcel};
use crate::hosts::backlog::Backlog;
use crate::hosts::digest::Digest;
use crate::hosts::items::each_item;
use crate::hosts::messages::Lineage;
use crate::system::StaticSystem;

/// What a batch or a delivery counts for besides its signals, so that small ones are bounded too.
const OVERHEAD_BYTES: usize = 1 << 10;

#[derive(Clone, Default, Serialize, Deserialize)]
pub(super) struct Accounts {
    /// That of all calls. `None` until the first feeder has joined.
    pub(super) lineage: Option<Lineage>,
    pub(super) feeders: BTreeMap<String, Account>,
    /// In the order of their calls, until the outermost system has released them.
    pub(super) batches: VecDeque<Batch>,
    /// How many calls and answers there have been.
    pub(super) calls: u64,
    pub(super) answers: u64,
    /// Of the answers.
    pub(super) digest: Option<Digest>,
}

#[derive(Clone, Default, Serialize, Deserialize)]
pub(super) struct Account {
    pub(super) holder: Holder,
    /// How many it has sent, and the position of the last.
    pub(super) batches: u64,
    pub(super) position: Option<Bytes>,
    pub(super) acknowledged: u64,
    /// Those after the one that was acknowledged last.
    pub(super) deliveries: VecDeque<Parcel>,
    pub(super) unanswered_bytes: usize,
    pub(super) unacknowledged_bytes: usize,
    /// The last milestone of the holder, if that is a pipeline.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pipeline: Option<Milestone>,
}

#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Batch {
    feeder: String,
    /// The numbers of its calls.
    pub(super) first: u64,
    pub(super) end: u64,
    pub(super) calls: Parcel,
}

#[derive(Clone, Serialize, Deserialize)]
pub(super) enum Event {
    /// In place of all earlier events.
    Checkpoint(Accounts),
    Joined {
        name: String,
        holder: Holder,
        lineage: Lineage,
    },
    Sent {
        name: String,
        calls: Parcel,
        position: Bytes,
    },
    /// The next calls, all of one batch, have had these outputs.
    Answered {
        count: u64,
        outputs: Parcel,
        digest: Option<Digest>,
    },
    Acknowledged {
        name: String,
        number: u64,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pipeline: Option<Milestone>,
    },
}

fn weight(parcel: &Parcel) -> usize {
    parcel.bytes.len() + OVERHEAD_BYTES
}

impl Accounts {
    /// `None` if the event does not fit, which means that the log is damaged.
    pub(super) fn apply(&mut self, event: Event) -> Option<()> {
        match event {
            Event::Checkpoint(accounts) => *self = accounts,
            Event::Joined { name, holder, lineage } => {
                self.lineage = Some(lineage);
                let account = self.feeders.entry(name).or_default();
                account.pipeline.take_if(|_| account.holder != holder);
                account.holder = holder;
            }
            Event::Sent { name, calls, position } => {
                let account = self.feeders.get_mut(&name)?;
                let first = self.calls;
                (account.batches, account.position) = (account.batches + 1, Some(position));
                self.calls += each_item(&calls.bytes).count() as u64;
                if self.calls > first {
                    account.unanswered_bytes += weight(&calls);
                    self.batches.push_back(Batch { feeder: name, first, end: self.calls, calls });
                }
            }
            Event::Answered { count, outputs, digest } => {
                let batch = self.batches.get(self.answered_batches()).filter(|it| count <= it.end - self.answers)?;
                let account = self.feeders.get_mut(&batch.feeder)?;
                (self.answers, self.digest) = (self.answers + count, digest);
                if self.answers == batch.end {
                    account.unanswered_bytes = account.unanswered_bytes.checked_sub(weight(&batch.calls))?;
                }
                if !outputs.bytes.is_empty() {
                    account.unacknowledged_bytes += weight(&outputs);
                    account.deliveries.push_back(outputs);
                }
            }
            Event::Acknowledged { name, number, pipeline } => {
                let account = self.feeders.get_mut(&name)?;
                account.pipeline = pipeline.or(account.pipeline);
                while account.acknowledged < number {
                    let freed = weight(&account.deliveries.pop_front()?);
                    account.unacknowledged_bytes = account.unacknowledged_bytes.checked_sub(freed)?;
                    account.acknowledged += 1;
                }
            }
        }
        Some(())
    }

    pub(super) fn backlog(&self, system: &StaticSystem) -> Backlog {
        Backlog::of_calls(system, "/", self.lineage.unwrap_or_default(), |visit| {
            for batch in &self.batches {
                (batch.first..).zip(batch.calls.calls()).for_each(|(number, (path, value))| visit(number, path, value));
            }
        })
    }

    /// The feeders whose pipelines have started and not ended.
    pub(super) fn unfinished_pipelines(&self) -> BTreeSet<String> {
        let unfinished = self.feeders.iter().filter(|(_, account)| account.pipeline == Some(Milestone::Started));
        unfinished.map(|(name, _)| name.clone()).collect()
    }

    fn answered_batches(&self) -> usize {
        self.batches.partition_point(|batch| batch.end <= self.answers)
    }

    /// How many answers the oldest batch that lacks any still needs.
    pub(super) fn awaited(&self) -> Option<u64> {
        self.batches.get(self.answered_batches()).map(|batch| batch.end - self.answers)
    }

    /// Drops the batches before this call. That needs no event: a new start only offers them again.
    pub(super) fn release(&mut self, call: u64) {
        while self.batches.pop_front_if(|batch| batch.end <= call).is_some() {}
    }
}
