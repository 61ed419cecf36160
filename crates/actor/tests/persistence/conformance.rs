//! What each journal must do. Every check uses streams of its own.

use std::sync::Arc;

use quorate_actor::Epoch;
use quorate_actor::persistence::PersistenceError::{Conflict, Fenced, NotCovered, TooLarge};
use quorate_actor::persistence::{
    APPEND_BYTES_MAX, APPEND_EVENTS_MAX, Change, Head, Journal, Opened, PAGE_EVENTS_MAX, STREAM_NAME_BYTES_MAX,
};
use tokio::task::JoinSet;

pub(crate) const ZERO: Epoch = Epoch { view: 0, serial: 0 };
pub(crate) const EARLIER: Epoch = Epoch { view: 3, serial: 9 };
pub(crate) const LATER: Epoch = Epoch { view: 4, serial: 1 };

pub(crate) async fn check(journal: Arc<dyn Journal>) {
    events_come_back_in_order_and_in_pages(&*journal).await;
    a_lower_epoch_is_refused(&*journal).await;
    an_unexpected_number_is_refused(&*journal).await;
    only_what_a_snapshot_covers_is_deleted(&*journal).await;
    a_replaced_state_takes_a_number(&*journal).await;
    streams_are_isolated_whatever_their_names(&*journal).await;
    the_largest_write_fits_and_a_larger_one_is_refused(&*journal).await;
    any_bytes_come_back_unchanged(&*journal).await;
    one_of_many_writers_wins(&journal).await;
    streams_are_listed_in_the_order_of_their_bytes(&*journal).await;
}

async fn streams_are_listed_in_the_order_of_their_bytes(journal: &dyn Journal) {
    let names = ["zz", "zz\0", "zz/", "zz/B", "zz/a", "zz~41", "zzé"];
    for name in names.iter().rev() {
        journal.open(name, EARLIER).await.unwrap();
    }
    let listed = async |from| {
        Vec::from_iter(journal.streams(from).await.unwrap().into_iter().take_while(|it| it.starts_with("zz")))
    };
    assert_eq!(listed("zz").await, names);
    assert_eq!(listed("zz/\0").await, names[3..]);
    assert_eq!(journal.streams("\u{10ffff}").await, Ok(Vec::new()));
}

/// The events with these numbers.
pub(crate) fn events(numbers: impl IntoIterator<Item = u64>) -> Vec<Vec<u8>> {
    numbers.into_iter().map(|number| number.to_le_bytes().to_vec()).collect()
}

pub(crate) async fn fill(journal: &dyn Journal, stream: &str, count: u64) {
    let mut last = 0;
    for part in events(1..=count).chunks(APPEND_EVENTS_MAX) {
        last = journal.write(stream, ZERO, last, Change::Append(part.to_vec())).await.unwrap().last;
    }
    assert_eq!(last, count);
}

pub(crate) async fn read_all(journal: &dyn Journal, stream: &str, after: u64) -> Vec<Vec<u8>> {
    let mut all = Vec::new();
    loop {
        let page = journal.read(stream, after + all.len() as u64).await.unwrap();
        assert!(page.len() <= PAGE_EVENTS_MAX);
        if page.is_empty() {
            return all;
        }
        all.extend(page);
    }
}

async fn events_come_back_in_order_and_in_pages(journal: &dyn Journal) {
    assert_eq!(journal.open("pages", ZERO).await, Ok(Opened::default()));
    assert_eq!(read_all(journal, "pages", 0).await, events([]));
    fill(journal, "pages", 250).await;
    for after in [0, 1, 98, 99, 100, 249, 250, 251] {
        assert_eq!(read_all(journal, "pages", after).await, events(after + 1..=250), "after {after}");
    }
    assert_eq!(journal.read("pages", u64::MAX).await, Ok(Vec::new()));
    journal.write("pages", ZERO, 250, Change::Append(vec![Vec::new()])).await.unwrap();
    assert_eq!(journal.read("pages", 250).await, Ok(vec![Vec::new()]));
}

async fn a_lower_epoch_is_refused(journal: &dyn Journal) {
    journal.open("fence", EARLIER).await.unwrap();
    journal.write("fence", EARLIER, 0, Change::Append(events([1]))).await.unwrap();
    // Opening is enough: the new owner need not write.
    let opened = journal.open("fence", LATER).await.unwrap();
    assert_eq!(opened.head, Head { fence: LATER, last: 1, ..Head::default() });

    let fenced = Fenced { epoch: EARLIER, fence: LATER };
    for change in
        [Change::Append(events([2])), Change::Snapshot(vec![1]), Change::Replace(vec![1]), Change::DeleteUpTo(0)]
    {
        assert_eq!(journal.write("fence", EARLIER, 1, change).await, Err(fenced.clone()));
    }
    assert_eq!(journal.open("fence", EARLIER).await, Err(fenced));
    assert_eq!(journal.open("fence", LATER).await, Ok(opened));
    assert_eq!(read_all(journal, "fence", 0).await, events([1]));

    let highest = Epoch { view: u64::MAX, serial: u64::MAX };
    journal.open("fence", highest).await.unwrap();
    assert_eq!(journal.open("fence", LATER).await, Err(Fenced { epoch: LATER, fence: highest }));
}

async fn an_unexpected_number_is_refused(journal: &dyn Journal) {
    fill(journal, "number", 2).await;
    for expected in [0, 1, 3] {
        for change in [Change::Append(events([9])), Change::Snapshot(vec![1]), Change::Replace(vec![1])] {
            assert_eq!(journal.write("number", ZERO, expected, change).await, Err(Conflict { expected, actual: 2 }));
        }
    }
    assert_eq!(journal.open("number", ZERO).await.unwrap().snapshot, None);
    assert_eq!(read_all(journal, "number", 0).await, events(1..=2));
}

async fn only_what_a_snapshot_covers_is_deleted(journal: &dyn Journal) {
    let write = |expected, change| journal.write("delete", ZERO, expected, change);
    fill(journal, "delete", 130).await;
    assert_eq!(write(130, Change::DeleteUpTo(1)).await, Err(NotCovered { up_to: 1, covered: 0 }));
    write(130, Change::Snapshot(b"old".to_vec())).await.unwrap();
    write(130, Change::Snapshot(b"new".to_vec())).await.unwrap();
    write(130, Change::Append(events([131]))).await.unwrap();
    assert_eq!(write(131, Change::DeleteUpTo(131)).await, Err(NotCovered { up_to: 131, covered: 130 }));

    for (up_to, deleted) in [(9, 9), (99, 99), (120, 120), (5, 120), (130, 130)] {
        assert_eq!(write(131, Change::DeleteUpTo(up_to)).await.unwrap().deleted, deleted);
        assert_eq!(read_all(journal, "delete", deleted).await, events(deleted + 1..=131));
        assert_eq!(read_all(journal, "delete", deleted - 1).await, events([]));
    }
    let head = Head { fence: ZERO, last: 131, snapshot: 130, deleted: 130 };
    assert_eq!(journal.open("delete", ZERO).await, Ok(Opened { head, snapshot: Some(b"new".to_vec()) }));
}

async fn a_replaced_state_takes_a_number(journal: &dyn Journal) {
    fill(journal, "replace", 3).await;
    let head = journal.write("replace", ZERO, 3, Change::Replace(Vec::new())).await.unwrap();
    assert_eq!(head, Head { fence: ZERO, last: 4, snapshot: 4, deleted: 4 });
    assert_eq!(journal.open("replace", ZERO).await, Ok(Opened { head, snapshot: Some(Vec::new()) }));
    journal.write("replace", ZERO, 4, Change::Append(events([5]))).await.unwrap();
    assert_eq!(read_all(journal, "replace", 0).await, events([]));
    assert_eq!(read_all(journal, "replace", 4).await, events([5]));
}

async fn streams_are_isolated_whatever_their_names(journal: &dyn Journal) {
    let names = ["a/events", "a/latest", "a/", "a//b", "a/b", "a~2Fb", "ab", "A", "..", "", "~", "ü ?#%\n", "a"];
    // A database's collation or a short key would take these for the same.
    let long = ["x", "y"].map(|end| "a".repeat(STREAM_NAME_BYTES_MAX - 1) + end);
    let names = [&names[..], &["a ", "a\0", "á", "🦀", "🐙", "o'a\\", &long[0], &long[1]]].concat();
    for (number, &name) in (1..).zip(&names) {
        journal.write(name, ZERO, 0, Change::Replace(name.into())).await.unwrap();
        journal.write(name, ZERO, 1, Change::Append(events([number]))).await.unwrap();
    }
    for (number, &name) in (1..).zip(&names) {
        assert_eq!(journal.open(name, ZERO).await.unwrap().snapshot, Some(name.into()));
        assert_eq!(read_all(journal, name, 1).await, events([number]), "{name:?}");
    }
}

async fn the_largest_write_fits_and_a_larger_one_is_refused(journal: &dyn Journal) {
    let name = "/".repeat(STREAM_NAME_BYTES_MAX);
    let largest = vec![vec![7; APPEND_BYTES_MAX / APPEND_EVENTS_MAX]; APPEND_EVENTS_MAX];
    let last = journal.write(&name, ZERO, 0, Change::Append(largest.clone())).await.unwrap().last;
    journal.write(&name, ZERO, last, Change::Snapshot(vec![7; APPEND_BYTES_MAX])).await.unwrap();
    for events in [vec![Vec::new(); APPEND_EVENTS_MAX + 1], vec![vec![0; APPEND_BYTES_MAX], vec![0]]] {
        assert!(matches!(journal.write(&name, ZERO, last, Change::Append(events)).await, Err(TooLarge { .. })));
    }
    assert!(read_all(journal, &name, 0).await == largest);
    assert!(matches!(journal.open(&format!("{name}/"), ZERO).await, Err(TooLarge { .. })));
}

/// A journal sees only bytes. So with the tests of the encoding, this shows that any value survives in it.
async fn any_bytes_come_back_unchanged(journal: &dyn Journal) {
    let all = Vec::from_iter(0..=u8::MAX);
    let mut events =
        vec![all.clone(), Vec::new(), b"12.100000000000001".to_vec(), b"{ \"b\": -0.0, \"a\": 1e400 } ".to_vec()];
    events.extend([&b"\0"[..], b"\\x00'", b"\xc1\xff\r\n"].map(<[u8]>::to_vec));
    let last = journal.write("bytes", ZERO, 0, Change::Append(events.clone())).await.unwrap().last;
    assert_eq!(read_all(journal, "bytes", 0).await, events);
    journal.write("bytes", ZERO, last, Change::Snapshot(all.clone())).await.unwrap();
    assert_eq!(journal.open("bytes", ZERO).await.unwrap().snapshot, Some(all));
}

async fn one_of_many_writers_wins(journal: &Arc<dyn Journal>) {
    for last in 0..5 {
        let mut writers = JoinSet::new();
        for writer in 0..8 {
            let journal = journal.clone();
            let change = Change::Append(events([writer]));
            writers.spawn(async move { journal.write("race", ZERO, last, change).await.map(|_| writer) });
        }
        let (won, lost): (Vec<_>, Vec<_>) = writers.join_all().await.into_iter().partition(Result::is_ok);
        assert_eq!(lost, vec![Err(Conflict { expected: last, actual: last + 1 }); 7]);
        assert_eq!(read_all(&**journal, "race", last).await, events(won.into_iter().flatten()));
    }
}
