//! Watches where the partitions of a topic end, including open transactions: committed records can wait after those.
//!
//! It has its own client and thread, so that its requests don't wait for fetches, and reading does not wait for them.

use std::sync::mpsc::{self, RecvTimeoutError};
use std::sync::{Arc, Mutex};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use rdkafka::Offset;
use tokio::time::Instant;

use super::Kafka;
use super::client::{Consumer, Outcome, partition_count};
use super::offsets::offsets;
use crate::lock;

/// The pause between requests.
const PAUSE: Duration = Duration::from_secs(1);
/// An older answer does not show that a partition is quiet. The process may have been frozen since.
const AGE_MAX: Duration = Duration::from_secs(3);

pub(super) struct Ends {
    /// The last answer, and when it was asked for.
    latest: Arc<Mutex<(Vec<i64>, Instant)>>,
    stop: mpsc::SyncSender<()>,
    thread: Option<JoinHandle<()>>,
}

impl Ends {
    pub(super) fn watch(kafka: &Kafka, topic: &str) -> Outcome<Self> {
        let consumer: Consumer = kafka.client(&[("isolation.level", "read_uncommitted")])?;
        let latest = Arc::new(Mutex::new((Vec::new(), Instant::now())));
        let (stop, stopped) = mpsc::sync_channel(1);
        let shared = latest.clone();
        let topic = topic.to_owned();
        let thread = thread::Builder::new().name("kafka-ends".into()).spawn(move || {
            while stopped.recv_timeout(PAUSE) == Err(RecvTimeoutError::Timeout) {
                let asked = Instant::now();
                let ends = partition_count(&consumer, &topic, AGE_MAX)
                    .and_then(|count| offsets(&consumer, &topic, count, Offset::End, AGE_MAX));
                // An error that lasts also reaches the client that reads.
                *lock(&shared) = (ends.unwrap_or_default(), asked);
                // Its events would pile up.
                while consumer.poll(Duration::from_millis(1)).is_some() {}
            }
        })?;
        Ok(Self { latest, stop, thread: Some(thread) })
    }

    /// One for each partition, or none if they are not known.
    pub(super) fn current(&self) -> Vec<i64> {
        let (ends, asked) = &*lock(&self.latest);
        if asked.elapsed() < AGE_MAX { ends.clone() } else { Vec::new() }
    }
}

impl Drop for Ends {
    fn drop(&mut self) {
        _ = self.stop.send(());
        drop(self.thread.take().map(JoinHandle::join));
    }
}
