//! Who waits for what: the table of watches. It wakes exactly those whose topics a batch touched.
//!
//! A watch is registered before its query is evaluated, and a batch is published before the table learns about it.
//! So either the evaluation sees the batch, or the batch finds the watch, and no change is missed.

mod prefixes;
mod signals;

use std::collections::HashMap;
use std::future::poll_fn;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};
use std::task::Poll;

use quorate_base::panics::OrAbort as _;
use quorate_protocol::TooManyWatches;
use quorate_state::{Changes, Topic};

use prefixes::Prefixes;
use signals::{QUIET, REPLACED, Signal, Signals, TOUCHED};

/// How many topics are looked up before the table is unlocked for a moment.
const WOKEN_TOGETHER_MAX: usize = 1024;

/// The table of watches of one node.
pub(crate) struct WatchTable {
    watches_max: usize,
    inner: Mutex<Inner>,
    /// Whether a batch is being published, so that some watches may not have been woken yet.
    is_publishing: AtomicBool,
}

#[derive(Default)]
struct Inner {
    /// All topics except prefixes.
    by_topic: HashMap<Topic, Signals>,
    prefixes: Prefixes,
    watches: usize,
    /// The number of the next watch.
    next: u64,
}

/// Why a watch woke.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Woken {
    /// One of its topics was touched, so the answer may have changed.
    Touched,
    /// The whole state was replaced, so the client must get an answer immediately.
    Replaced,
}

/// Watches some topics until it is dropped.
pub struct Watch {
    table: Arc<WatchTable>,
    signal: Arc<Signal>,
    number: u64,
    topics: Box<[Topic]>,
}

impl WatchTable {
    pub(crate) fn new(watches_max: usize) -> Arc<Self> {
        Arc::new(Self { watches_max, inner: Mutex::default(), is_publishing: AtomicBool::new(false) })
    }

    fn lock(&self) -> MutexGuard<'_, Inner> {
        self.inner.lock().or_abort()
    }

    /// Starts watching these topics.
    pub(crate) fn register(self: &Arc<Self>, topics: &[Topic]) -> Result<Watch, TooManyWatches> {
        let signal = Arc::new(Signal::default());
        let mut inner = self.lock();
        if inner.watches >= self.watches_max {
            return Err(TooManyWatches { limit: self.watches_max });
        }
        inner.watches += 1;
        let number = inner.next;
        inner.next += 1;
        for topic in topics {
            inner.add(topic, number, signal.clone());
        }
        Ok(Watch { table: self.clone(), signal, number, topics: topics.into() })
    }

    /// Calls `show` to publish a batch, then wakes the watchers of what it touched. Until that is done no watch counts
    /// as quiet: a reader may already have seen the batch, and must not be given an older answer.
    pub(crate) fn publish<T>(&self, changes: &Changes, show: impl FnOnce() -> T) -> T {
        self.is_publishing.store(true, Ordering::SeqCst);
        let shown = show();
        self.wake(changes);
        self.is_publishing.store(false, Ordering::SeqCst);
        shown
    }

    fn wake(&self, changes: &Changes) {
        let inner = self.lock();
        if changes.everything {
            return inner.each(|_, signals| signals.raise(REPLACED));
        }
        if changes.topics.len() > inner.by_topic.len() + inner.prefixes.count() {
            // One command may touch a million keys, while only a few topics are watched.
            return inner.each(|topic, signals| {
                if changes.touches(topic) {
                    signals.raise(TOUCHED);
                }
            });
        }
        drop(inner);
        let mut topics = changes.topics.iter();
        loop {
            // Locked again for each chunk, so that nobody who starts or ends a watch has to wait for the whole of a
            // large change.
            let inner = self.lock();
            let mut rest = WOKEN_TOGETHER_MAX;
            for topic in topics.by_ref().take(WOKEN_TOGETHER_MAX) {
                rest -= 1;
                inner.touch(topic);
            }
            if rest > 0 {
                return;
            }
        }
    }

    /// How many watches there are.
    pub(crate) fn count(&self) -> usize {
        self.lock().watches
    }

    fn deregister(&self, topics: &[Topic], number: u64) {
        let mut inner = self.lock();
        inner.watches -= 1;
        topics.iter().for_each(|topic| inner.remove(topic, number));
    }
}

impl Inner {
    fn add(&mut self, topic: &Topic, number: u64, signal: Arc<Signal>) {
        if let Topic::KeysUnder(prefix) = topic {
            return self.prefixes.add(prefix, number, signal);
        }
        match self.by_topic.get_mut(topic) {
            Some(signals) => signals.add(number, signal),
            None => drop(self.by_topic.insert(topic.clone(), Signals::One(number, signal))),
        }
    }

    fn remove(&mut self, topic: &Topic, number: u64) {
        if let Topic::KeysUnder(prefix) = topic {
            return self.prefixes.remove(prefix, number);
        }
        if self.by_topic.get_mut(topic).is_some_and(|signals| signals.remove(number)) {
            self.by_topic.remove(topic);
        }
    }

    fn touch(&self, topic: &Topic) {
        if let Some(signals) = self.by_topic.get(topic) {
            signals.raise(TOUCHED);
        }
        if let Topic::Key(key) = topic {
            self.prefixes.of(key.as_bytes()).for_each(|signals| signals.raise(TOUCHED));
        }
    }

    /// Calls `look` for each watched topic.
    fn each(&self, mut look: impl FnMut(&Topic, &Signals)) {
        self.by_topic.iter().for_each(|(topic, signals)| look(topic, signals));
        self.prefixes.iter().for_each(|(prefix, signals)| look(&Topic::KeysUnder(prefix.clone()), signals));
    }
}

impl Watch {
    pub(crate) fn topics(&self) -> &[Topic] {
        &self.topics
    }

    /// Waits until a topic is touched, or returns immediately if that happened since the last call. Safe to cancel and
    /// call again.
    pub async fn changed(&mut self) -> Woken {
        poll_fn(|context| {
            self.signal.waker.register(context.waker());
            match self.poll_now() {
                None => Poll::Pending,
                Some(woken) => Poll::Ready(woken),
            }
        })
        .await
    }

    /// Whether a topic was touched since the last wait, and how. Does not wait.
    pub fn poll_now(&mut self) -> Option<Woken> {
        match self.signal.state.swap(QUIET, Ordering::AcqRel) {
            QUIET => None,
            TOUCHED => Some(Woken::Touched),
            _ => Some(Woken::Replaced),
        }
    }

    /// Whether a topic was touched since the last wait. The next wait still reports it.
    pub(crate) fn is_touched(&self) -> bool {
        self.signal.state.load(Ordering::Acquire) != QUIET
    }

    /// Whether no topic was touched since the last wait, not even by a batch that is just being published. The next
    /// wait still reports any touch.
    pub(crate) fn is_quiet(&self) -> bool {
        !self.table.is_publishing.load(Ordering::SeqCst) && self.signal.state.load(Ordering::Acquire) == QUIET
    }
}

impl Drop for Watch {
    fn drop(&mut self) {
        self.table.deregister(&self.topics, self.number);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn touching(topics: &[Topic]) -> Changes {
        Changes::of(topics.iter().cloned())
    }

    #[test]
    fn a_watch_wakes_for_its_key_and_no_other() {
        let table = WatchTable::new(10);
        let mut watch = table.register(&[Topic::Key("a".into())]).unwrap();
        table.wake(&touching(&[Topic::Key("b".into()), Topic::Nodes]));
        assert_eq!(watch.poll_now(), None);
        table.wake(&touching(&[Topic::Key("a".into())]));
        assert_eq!(watch.poll_now(), Some(Woken::Touched));
        assert_eq!(watch.poll_now(), None);
    }

    #[test]
    fn a_prefix_wakes_for_every_key_under_it() {
        let table = WatchTable::new(10);
        for (prefix, key, wakes) in
            [("", "x", true), ("a/", "a/b", true), ("a/", "a", false), ("a/b", "a/b", true), ("b", "a/b", false)]
        {
            let mut watch = table.register(&[Topic::KeysUnder(prefix.into())]).unwrap();
            table.wake(&touching(&[Topic::Key(key.into())]));
            assert_eq!(watch.poll_now().is_some(), wakes, "{prefix:?} {key:?}");
            table.wake(&touching(&[Topic::Key(key.into()), Topic::Nodes, Topic::Sessions]));
            assert_eq!(watch.poll_now().is_some(), wakes, "{prefix:?} {key:?} with more topics touched than watched");
        }
    }

    #[test]
    fn a_replaced_state_wakes_everyone_and_outranks_a_touch() {
        let table = WatchTable::new(10);
        let mut watch = table.register(&[Topic::Nodes]).unwrap();
        table.wake(&Changes::everything());
        table.wake(&touching(&[Topic::Nodes]));
        assert_eq!(watch.poll_now(), Some(Woken::Replaced));
    }

    #[test]
    fn many_watches_of_one_topic_leave_in_any_order() {
        let table = WatchTable::new(10);
        let mut watches: Vec<Watch> = (0..4).map(|_| table.register(&[Topic::Nodes]).unwrap()).collect();
        drop(watches.remove(2));
        drop(watches.remove(0));
        table.wake(&touching(&[Topic::Nodes]));
        assert!(watches.iter_mut().all(|watch| watch.poll_now() == Some(Woken::Touched)));
        drop(watches);
        assert!(table.lock().by_topic.is_empty());
    }

    #[test]
    fn the_table_is_limited_and_empties_itself() {
        let table = WatchTable::new(1);
        let watch = table.register(&[Topic::Nodes, Topic::KeysUnder("a".into())]).unwrap();
        assert!(matches!(table.register(&[Topic::Nodes]), Err(TooManyWatches { limit: 1 })));
        drop(watch);
        assert_eq!(table.count(), 0);
        let inner = table.lock();
        assert!(inner.by_topic.is_empty() && inner.prefixes.count() == 0);
    }

    #[test]
    fn a_key_finds_all_its_prefixes_in_one_pass() {
        const PREFIXES: usize = 1_000;
        let table = WatchTable::new(PREFIXES);
        let key = "x".repeat(10 * PREFIXES);
        let watch = |number: usize| table.register(&[Topic::KeysUnder(key[..10 * number].into())]).unwrap();
        let mut watches: Vec<Watch> = (0..PREFIXES).map(watch).collect();
        table.wake(&touching(&[Topic::Key((&*key).into())]));
        assert!(watches.iter_mut().all(|watch| watch.poll_now() == Some(Woken::Touched)));
    }

    #[test]
    fn no_watch_is_quiet_while_a_batch_is_published() {
        let table = WatchTable::new(1);
        let watch = table.register(&[Topic::Nodes]).unwrap();
        let was_quiet = table.publish(&touching(&[Topic::Sessions]), || watch.is_quiet());
        assert!(!was_quiet && watch.is_quiet());
        table.publish(&touching(&[Topic::Nodes]), || ());
        assert!(!watch.is_quiet());
    }
}
