//! A snapshot that a build can't read.

use std::sync::Arc;

use quorate_actor::persistence::PersistenceError::{Decode, NotOpen};
use quorate_actor::persistence::{
    Change, Durable, EventSourced, Head, Journal, JournalFuture, MemoryJournal, Opened, Persistent,
};
use serde::{Deserialize, Serialize};

use crate::persistence::conformance::{ZERO, read_all};

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct Total {
    pub(super) total: u64,
}

impl EventSourced for Total {
    type Event = u64;

    fn apply(&mut self, amount: &u64) {
        self.total += amount;
    }
}

/// `Total` after a refactoring that renamed its field.
#[derive(Debug, Default, PartialEq, Serialize, Deserialize)]
struct Balance {
    balance: u64,
}

impl EventSourced for Balance {
    type Event = u64;

    fn apply(&mut self, amount: &u64) {
        self.balance += amount;
    }
}

/// Five events of 100 each, and a snapshot after the fourth.
pub(super) async fn store_500(journal: &Arc<MemoryJournal>, stream: &str, events_kept: u64) {
    let mut total = Persistent::<Total>::new(journal.clone()).snapshot_every(4).keep_events(events_kept);
    total.open(stream, ZERO).await.unwrap();
    for _ in 0..5 {
        total.persist(100).await.unwrap();
    }
}

#[tokio::test]
async fn the_events_stand_in_for_it() {
    let journal = Arc::new(MemoryJournal::new());
    store_500(&journal, "ada", u64::MAX).await;
    let mut balance = Persistent::<Balance>::new(journal.clone()).snapshot_every(4);
    balance.open("ada", ZERO).await.unwrap();
    assert_eq!(balance.state(), Ok(&Balance { balance: 500 }));
    balance.persist(1).await.unwrap();
    assert_eq!(balance.head().snapshot, 4);

    let mut rolled_back = Persistent::<Total>::new(journal);
    rolled_back.open("ada", ZERO).await.unwrap();
    assert_eq!(rolled_back.state(), Ok(&Total { total: 501 }));
}

/// An earlier build of [`Total`]. It would take a snapshot without `deposits` for one with none.
#[derive(Debug, Default, PartialEq, Serialize, Deserialize)]
struct Counted {
    total: u64,
    #[serde(default)]
    deposits: u64,
}

impl EventSourced for Counted {
    type Event = u64;

    fn apply(&mut self, amount: &u64) {
        self.total += amount;
        self.deposits += 1;
    }
}

#[tokio::test]
async fn a_removed_field_is_still_there_after_a_rollback() {
    // The second stream can't be replayed, so its snapshot is read in part.
    for first_event in ["500", "an event of long ago"] {
        let journal = Arc::new(MemoryJournal::new());
        journal.write("ada", ZERO, 0, Change::Append(vec![first_event.into()])).await.unwrap();
        journal.write("ada", ZERO, 1, Change::Snapshot(br#"{"total":500,"deposits":1}"#.into())).await.unwrap();
        let mut total = Persistent::<Total>::new(journal.clone()).snapshot_every(1).keep_events(0);
        total.open("ada", ZERO).await.unwrap();
        assert_eq!(total.persist(1).await, Ok(&Total { total: 501 }));

        let mut rolled_back = Persistent::<Counted>::new(journal);
        rolled_back.open("ada", ZERO).await.unwrap();
        assert_eq!(rolled_back.state(), Ok(&Counted { total: 501, deposits: 2 }));
        for refused in [total.snapshot().await, total.delete_up_to(1).await] {
            assert!(refused.unwrap_err().to_string().contains(r#"{"deposits"} would be lost"#));
        }
    }
}

#[tokio::test]
async fn it_is_replaced_if_the_program_says_so() {
    for says_so in
        [Persistent::<Balance>::replace_unreadable_snapshots, |holder: Persistent<Balance>| holder.version(2)]
    {
        let journal = Arc::new(MemoryJournal::new());
        store_500(&journal, "ada", u64::MAX).await;
        let mut balance = says_so(Persistent::new(journal).snapshot_every(4).keep_events(0));
        balance.open("ada", ZERO).await.unwrap();
        // The next start would have nothing to replay.
        assert!(matches!(balance.delete_up_to(4).await, Err(Decode { number: 4, .. })));
        balance.persist(1).await.unwrap();
        assert_eq!((balance.head().snapshot, balance.head().deleted), (6, 6));
        balance.open("ada", ZERO).await.unwrap();
        assert_eq!(balance.state(), Ok(&Balance { balance: 501 }));
    }
}

#[tokio::test]
async fn without_its_events_it_stops_the_holder_and_stays() {
    let journal = Arc::new(MemoryJournal::new());
    store_500(&journal, "ada", 3).await;
    let before = (journal.open("ada", ZERO).await, read_all(&*journal, "ada", 1).await);
    let mut balance = Persistent::<Balance>::new(journal.clone());
    let error = balance.open("ada", ZERO).await.unwrap_err().to_string();
    assert!(error.contains("missing field `balance`") && error.contains("up to 1 were deleted"), "{error}");
    assert_eq!(balance.persist(1).await, Err(NotOpen));
    assert_eq!(balance.snapshot().await, Err(NotOpen));
    assert_eq!((journal.open("ada", ZERO).await, read_all(&*journal, "ada", 1).await), before);
}

/// A store in which somebody has deleted the snapshots.
struct WithoutSnapshots(Arc<MemoryJournal>);

impl Journal for WithoutSnapshots {
    fn open<'a>(&'a self, stream: &'a str, epoch: quorate_actor::Epoch) -> JournalFuture<'a, Opened> {
        Box::pin(async move { Ok(Opened { snapshot: None, ..self.0.open(stream, epoch).await? }) })
    }

    fn write<'a>(
        &'a self,
        stream: &'a str,
        epoch: quorate_actor::Epoch,
        last: u64,
        change: Change,
    ) -> JournalFuture<'a, Head> {
        self.0.write(stream, epoch, last, change)
    }

    fn read<'a>(&'a self, stream: &'a str, after: u64) -> JournalFuture<'a, Vec<Vec<u8>>> {
        self.0.read(stream, after)
    }
}

#[tokio::test]
async fn a_missing_one_is_not_taken_for_the_default() {
    let journal = Arc::new(MemoryJournal::new());
    store_500(&journal, "kept", u64::MAX).await;
    store_500(&journal, "deleted", 0).await;
    journal.write("durable", ZERO, 0, Change::Replace(b"500".to_vec())).await.unwrap();
    let journal = Arc::new(WithoutSnapshots(journal));

    let mut total = Persistent::<Total>::new(journal.clone());
    total.open("kept", ZERO).await.unwrap();
    assert_eq!(total.state(), Ok(&Total { total: 500 }));
    assert!(matches!(total.open("deleted", ZERO).await, Err(Decode { number: 4, .. })));
    assert!(matches!(Durable::<u64>::new(journal).open("durable", ZERO).await, Err(Decode { number: 1, .. })));
}
