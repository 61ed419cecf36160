//! `Persistent` and `Durable`, also on a journal that fails.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use quorate_actor::Epoch;
use quorate_actor::persistence::PersistenceError::{Conflict, Decode, Fenced, NotOpen, Storage, TooLarge};
use quorate_actor::persistence::{
    Change, Durable, EventSourced, Head, Journal, JournalFuture, MemoryJournal, Opened, Persistent,
};
use serde::{Deserialize, Serialize};

use crate::persistence::conformance::{EARLIER, LATER, ZERO};

#[derive(Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Sum {
    pub(crate) total: f64,
    /// How many events this copy has applied itself.
    #[serde(skip)]
    applied: u64,
}

impl EventSourced for Sum {
    type Event = f64;

    fn apply(&mut self, event: &f64) {
        self.total += event;
        self.applied += 1;
    }
}

/// What happens to a write.
pub(crate) enum Fate {
    Succeeds,
    IsLost,
    LosesItsAnswer,
    Takes(Duration),
    Hangs,
    IsTooLarge,
}

/// A journal whose next writes have the given fates.
#[derive(Default)]
pub(crate) struct Flaky {
    journal: MemoryJournal,
    fates: Mutex<VecDeque<Fate>>,
    /// After how long an opening fails. `None` if it succeeds.
    opens_fail_after: Mutex<Option<Duration>>,
}

impl Flaky {
    pub(crate) fn new(fates: impl IntoIterator<Item = Fate>) -> Arc<Self> {
        Arc::new(Self { fates: Mutex::new(fates.into_iter().collect()), ..Self::default() })
    }

    pub(crate) fn set_opens_fail_after(&self, time: Option<Duration>) {
        *self.opens_fail_after.lock().unwrap() = time;
    }
}

impl Journal for Flaky {
    fn open<'a>(&'a self, stream: &'a str, epoch: Epoch) -> JournalFuture<'a, Opened> {
        if let Some(time) = *self.opens_fail_after.lock().unwrap() {
            return Box::pin(async move {
                tokio::time::sleep(time).await;
                Err(Storage("it is away".into()))
            });
        }
        self.journal.open(stream, epoch)
    }

    fn write<'a>(&'a self, stream: &'a str, epoch: Epoch, expected: u64, change: Change) -> JournalFuture<'a, Head> {
        let fate = self.fates.lock().unwrap().pop_front().unwrap_or(Fate::Succeeds);
        let write = self.journal.write(stream, epoch, expected, change);
        Box::pin(async move {
            match fate {
                Fate::Succeeds => write.await,
                Fate::IsLost => Err(Storage("lost".into())),
                Fate::LosesItsAnswer => write.await.and(Err(Storage("no answer".into()))),
                Fate::IsTooLarge => Err(TooLarge { what: "bytes", size: 3, limit: 2 }),
                Fate::Takes(time) => {
                    tokio::time::sleep(time).await;
                    write.await
                }
                Fate::Hangs => std::future::pending().await,
            }
        })
    }

    fn read<'a>(&'a self, stream: &'a str, after: u64) -> JournalFuture<'a, Vec<Vec<u8>>> {
        self.journal.read(stream, after)
    }
}

async fn open(mut holder: Persistent<Sum>, epoch: Epoch) -> Persistent<Sum> {
    holder.open("sum", epoch).await.unwrap();
    holder
}

#[tokio::test]
async fn a_replay_goes_through_all_pages() {
    let journal = Flaky::new([]);
    let mut first = open(Persistent::new(journal.clone()), ZERO).await;
    for _ in 0..7 {
        first.persist_all([1.0; 50]).await.unwrap();
    }
    assert_eq!(open(Persistent::new(journal), ZERO).await.state(), Ok(&Sum { total: 350.0, applied: 350 }));
}

#[tokio::test]
async fn a_replay_starts_at_the_snapshot() {
    let journal = Flaky::new([]);
    let mut first = open(Persistent::new(journal.clone()).snapshot_every(5).keep_events(3), ZERO).await;
    for _ in 0..12 {
        first.persist(1.0).await.unwrap();
    }
    assert_eq!(first.head(), Head { fence: ZERO, last: 12, snapshot: 10, deleted: 7 });
    assert_eq!(open(Persistent::new(journal), ZERO).await.state(), Ok(&Sum { total: 12.0, applied: 2 }));
}

#[tokio::test(start_paused = true)]
async fn snapshots_are_taken_by_time_by_event_and_on_demand() {
    let holder = Persistent::new(Flaky::new([])).snapshot_after(Duration::from_secs(60));
    let mut sum = open(holder.snapshot_when(|event: &f64| *event < 0.0), ZERO).await;
    for (pause, event, snapshot) in [(59, 1.0, 0), (1, 1.0, 2), (59, 1.0, 2), (0, -1.0, 4), (59, 1.0, 4)] {
        tokio::time::advance(Duration::from_secs(pause)).await;
        sum.persist(event).await.unwrap();
        assert_eq!(sum.head().snapshot, snapshot);
    }
    sum.snapshot().await.unwrap();
    sum.delete_up_to(2).await.unwrap();
    assert_eq!(sum.head(), Head { fence: ZERO, last: 5, snapshot: 5, deleted: 2 });
}

#[tokio::test]
async fn a_failed_snapshot_does_not_fail_the_event() {
    let mut sum = open(Persistent::new(Flaky::new([Fate::Succeeds, Fate::IsLost])).snapshot_every(1), ZERO).await;
    assert_eq!(sum.persist(1.0).await.unwrap().total, 1.0);
    assert_eq!(sum.head().snapshot, 0);
    assert_eq!(sum.persist(1.0).await.unwrap().total, 2.0);
    assert_eq!(sum.head().snapshot, 2);
}

#[tokio::test(start_paused = true)]
async fn after_a_write_in_doubt_there_is_no_state_until_it_is_read_again() {
    for (fate, total) in [(Fate::IsLost, 0.0), (Fate::LosesItsAnswer, 1.0), (Fate::Hangs, 0.0)] {
        let mut sum = Persistent::<Sum>::new(Flaky::new([fate]));
        assert_eq!(sum.state(), Err(NotOpen));
        sum.open("sum", ZERO).await.unwrap();
        assert!(!matches!(tokio::time::timeout(Duration::from_secs(1), sum.persist(1.0)).await, Ok(Ok(_))));
        assert_eq!(sum.state(), Err(NotOpen));
        assert_eq!(sum.persist(1.0).await, Err(NotOpen));
        assert_eq!(sum.snapshot().await, Err(NotOpen));
        assert_eq!(open(sum, ZERO).await.state().unwrap().total, total);
    }
}

#[tokio::test]
async fn what_can_not_be_stored_leaves_the_holder_open() {
    let mut sum = open(Persistent::new(Flaky::new([Fate::IsTooLarge])), ZERO).await;
    assert!(matches!(sum.persist(1.0).await, Err(TooLarge { .. })));
    assert!(matches!(sum.persist_all([1.0; 51]).await, Err(TooLarge { .. })));
    assert_eq!(sum.persist(1.0).await, Ok(&Sum { total: 1.0, applied: 1 }));
}

#[tokio::test]
async fn a_second_writer_shuts_out_the_first() {
    for (epoch, refusal) in
        [(LATER, Fenced { epoch: EARLIER, fence: LATER }), (EARLIER, Conflict { expected: 0, actual: 1 })]
    {
        let journal = Flaky::new([]);
        let mut first = open(Persistent::new(journal.clone()), EARLIER).await;
        let mut second = open(Persistent::new(journal), epoch).await;
        second.persist(2.0).await.unwrap();
        assert_eq!(first.persist(1.0).await, Err(refusal));
        assert_eq!(first.state(), Err(NotOpen));
    }
}

#[tokio::test]
async fn an_event_that_can_not_be_read_is_not_skipped() {
    let journal = Flaky::new([]);
    journal.write("sum", ZERO, 0, Change::Append(vec![b"1".to_vec(), b"one".to_vec()])).await.unwrap();
    let mut sum = Persistent::<Sum>::new(journal.clone());
    assert!(matches!(sum.open("sum", ZERO).await, Err(Decode { number: 2, .. })));
    assert_eq!(sum.state(), Err(NotOpen));
    assert!(matches!(Durable::<Sum>::new(journal).open("sum", ZERO).await, Err(Decode { number: 1, .. })));
}

#[tokio::test]
async fn a_durable_state_is_replaced_whole_and_is_fenced() {
    let journal = Flaky::new([]);
    let (mut first, mut second) = (Durable::<u64>::new(journal.clone()), Durable::<u64>::new(journal));
    first.open("count", EARLIER).await.unwrap();
    assert_eq!(first.save(4).await, Ok(&4));
    assert_eq!(first.update(|count| *count += 1).await, Ok(&5));
    second.open("count", LATER).await.unwrap();
    assert_eq!(second.state(), Ok(&5));
    assert!(matches!(first.save(9).await, Err(Fenced { .. })));
    assert_eq!(first.state(), Err(NotOpen));
}

#[tokio::test(start_paused = true)]
async fn a_repeated_write_ends_with_its_time_and_does_not_take_a_foreign_event_for_its_own() {
    for (outage, foreign, is_stored) in [(3, 0, true), (3, 1, false), (100, 0, false)] {
        let journal = Flaky::new((0..outage).map(|_| Fate::IsLost));
        let mut sum = open(Persistent::new(journal.clone()).retry_for(Duration::from_secs(5)), ZERO).await;
        journal.journal.write("sum", ZERO, 0, Change::Append(vec![b"2.0".to_vec(); foreign])).await.unwrap();
        let outcome = sum.persist(1.0).await;
        assert!(if is_stored { outcome.is_ok() } else { matches!(outcome, Err(Storage(_))) }, "{outcome:?}");
    }
}
