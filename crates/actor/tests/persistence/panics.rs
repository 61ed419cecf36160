//! Events on which `apply` panics, or that can't be encoded or read.

use std::sync::Arc;

use quorate_actor::persistence::PersistenceError::{Apply, Decode, Encode, NotOpen};
use quorate_actor::persistence::{Change, EventSourced, Journal, MemoryJournal, Persistent};
use serde::{Deserialize, Serialize};

use crate::persistence::conformance::{LATER, ZERO};

#[derive(Debug, Default, PartialEq, Serialize, Deserialize)]
struct Shares {
    count: u32,
    total: u32,
}

impl EventSourced for Shares {
    type Event = u32;

    fn apply(&mut self, divisor: &u32) {
        self.count += 1;
        self.total += 100 / divisor;
    }
}

#[tokio::test]
async fn an_event_that_panics_is_not_stored_and_changes_nothing() {
    let mut shares = Persistent::<Shares>::new(Arc::new(MemoryJournal::new()));
    shares.open("shares", ZERO).await.unwrap();
    shares.persist(1).await.unwrap();
    let error = shares.persist_all([5, 0, 5]).await.unwrap_err().to_string();
    assert_eq!(error, "can't apply event number 3 of the stream \"shares\": panic: attempt to divide by zero");
    assert_eq!(shares.persist(2).await, Ok(&Shares { count: 2, total: 150 }));
    shares.open("shares", ZERO).await.unwrap();
    assert_eq!(shares.state(), Ok(&Shares { count: 2, total: 150 }));
}

#[tokio::test]
async fn the_panic_is_reported_even_if_the_state_can_not_be_rebuilt() {
    let journal = Arc::new(MemoryJournal::new());
    let mut shares = Persistent::<Shares>::new(journal.clone());
    shares.open("shares", ZERO).await.unwrap();
    journal.open("shares", LATER).await.unwrap();
    assert!(matches!(shares.persist(0).await, Err(Apply { number: 1, .. })));
    assert_eq!(shares.state(), Err(NotOpen));
}

#[tokio::test]
async fn a_stored_event_that_fails_is_named_and_can_be_skipped_for_good() {
    let journal = Arc::new(MemoryJournal::new());
    journal.write("shares", ZERO, 0, Change::Append(["1", "0", "two", "2"].map(Vec::from).into())).await.unwrap();
    let mut shares = Persistent::<Shares>::new(journal.clone()).skip_event("others", 2);
    assert!(matches!(shares.open("shares", ZERO).await, Err(Apply { number: 2, .. })));
    assert_eq!(shares.state(), Err(NotOpen));
    shares = shares.skip_event("shares", 2);
    assert!(matches!(shares.open("shares", ZERO).await, Err(Decode { number: 3, .. })));
    for mut shares in [shares.skip_event("shares", 3), Persistent::new(journal)] {
        shares.open("shares", ZERO).await.unwrap();
        assert_eq!(shares.state(), Ok(&Shares { count: 2, total: 150 }));
    }
}

#[tokio::test]
async fn an_event_that_would_change_is_refused_and_leaves_the_holder_open() {
    #[derive(Serialize, Deserialize)]
    #[serde(untagged)]
    enum Size {
        Small(u8),
        Large(u64),
    }
    #[derive(Default, Serialize, Deserialize)]
    struct Count(u8);
    impl EventSourced for Count {
        type Event = Size;

        fn apply(&mut self, _: &Size) {
            self.0 += 1;
        }
    }
    let mut count = Persistent::<Count>::new(Arc::new(MemoryJournal::new()));
    count.open("count", ZERO).await.unwrap();
    assert!(matches!(count.persist_all([Size::Small(1), Size::Large(1)]).await, Err(Encode(_))));
    assert_eq!(count.persist(Size::Small(1)).await.unwrap().0, 1);
}
