//! What a system counts. Nothing here is touched for each message: each mailbox counts its own.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use super::{PrometheusText, System};
use crate::lock;
use crate::send_error::SendError;

#[derive(Default)]
pub(crate) struct Counters {
    pub(crate) stopped: AtomicU64,
    pub(crate) failures: AtomicU64,
    pub(crate) restarts: AtomicU64,
    pub(crate) asks_timed_out: AtomicU64,
    /// By the actors that have ended.
    pub(crate) received: AtomicU64,
    pub(crate) dead_letters: Mutex<BTreeMap<SendError, u64>>,
}

/// The numbers of a [`System`] at one moment. Counts are since its start.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Metrics {
    /// Running actors.
    pub actors: u64,
    /// Actors that have ended.
    pub stopped: u64,
    /// Errors and panics in actors.
    pub failures: u64,
    /// Restarts of actors.
    pub restarts: u64,
    /// Messages that actors have taken from their mailboxes.
    pub received: u64,
    /// Messages that wait in mailboxes now.
    pub queued: u64,
    /// The length of the longest mailbox now.
    pub mailbox_len_max: u64,
    /// Requests whose askers gave up. An answer that comes later is dropped.
    pub asks_timed_out: u64,
    /// Messages that were not delivered, by reason.
    pub dead_letters: BTreeMap<SendError, u64>,
}

impl System {
    /// Its numbers now. This visits every actor, so call it every few seconds and not for each message.
    pub fn metrics(&self) -> Metrics {
        let counters = &self.0.counters;
        let mut metrics = Metrics {
            stopped: counters.stopped.load(Relaxed),
            failures: counters.failures.load(Relaxed),
            restarts: counters.restarts.load(Relaxed),
            received: counters.received.load(Relaxed),
            asks_timed_out: counters.asks_timed_out.load(Relaxed),
            dead_letters: lock(&counters.dead_letters).clone(),
            ..Metrics::default()
        };
        for status in self.actors().iter().filter_map(|pid| pid.status()) {
            metrics.actors += 1;
            metrics.received += status.received;
            metrics.queued += status.mailbox_len as u64;
            metrics.mailbox_len_max = metrics.mailbox_len_max.max(status.mailbox_len as u64);
        }
        metrics
    }
}

impl Metrics {
    pub(crate) const PREFIX: &str = "quorate_actor_";

    /// The numbers in Prometheus's text format. Their names begin with `quorate_actor_`.
    pub fn prometheus(&self) -> String {
        let mut text = PrometheusText::new(Self::PREFIX);
        text.gauge("actors", self.actors);
        text.counter("stopped_total", self.stopped);
        text.counter("failures_total", self.failures);
        text.counter("restarts_total", self.restarts);
        text.counter("messages_received_total", self.received);
        text.gauge("messages_queued", self.queued);
        text.gauge("mailbox_length_max", self.mailbox_len_max);
        text.counter("asks_timed_out_total", self.asks_timed_out);
        let dead_letters = self.dead_letters.iter().map(|(reason, count)| ([reason.name()], count));
        text.counters("dead_letters_total", ["reason"], dead_letters);
        text.finish()
    }
}
