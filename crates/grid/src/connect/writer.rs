//! Deals outputs out to sinks. Each skips the deliveries that it has committed before.

use super::{Checkpoint, ConnectError, Sink};
use crate::schema::UNHANDLED;
use crate::{Port, Signals};

/// How many deliveries share a commit, if so many are ready. A commit costs far more than a delivery.
pub(super) const DELIVERIES_MAX: usize = 1_024;

#[derive(Default)]
pub(super) struct Writer {
    routes: Vec<Route>,
    /// `None` without a feeder.
    pipeline: Option<u64>,
}

struct Route {
    contact: u32,
    sink: Box<dyn AnySink>,
    /// The last delivery that the sink had when it was opened.
    committed: u64,
    /// The last delivery that it may have, though it has no checkpoint.
    in_doubt: u64,
}

/// A sink with its port, and without their type.
trait AnySink: Send {
    fn open(&mut self) -> Result<Option<Checkpoint>, ConnectError>;
    fn commit(&mut self, deliveries: &[(u64, Signals)], checkpoint: Option<Checkpoint>) -> Result<(), ConnectError>;
    fn commit_empty(&mut self, checkpoint: Checkpoint) -> Result<(), ConnectError>;
    fn can_forget(&self) -> bool;
}

impl<K: Sink> AnySink for (Port<K::Item>, K) {
    fn open(&mut self) -> Result<Option<Checkpoint>, ConnectError> {
        self.1.open()
    }

    fn commit(&mut self, deliveries: &[(u64, Signals)], checkpoint: Option<Checkpoint>) -> Result<(), ConnectError> {
        let items = Vec::from_iter(deliveries.iter().flat_map(|(_, signals)| signals.on(self.0)).cloned());
        if items.is_empty() { Ok(()) } else { self.1.commit(items, checkpoint) }
    }

    fn commit_empty(&mut self, checkpoint: Checkpoint) -> Result<(), ConnectError> {
        self.1.commit(Vec::new(), Some(checkpoint))
    }

    fn can_forget(&self) -> bool {
        self.1.can_forget()
    }
}

impl Route {
    fn start_without_checkpoint(&mut self, newest: Option<Checkpoint>) -> Result<(), ConnectError> {
        let Some(newest) = newest.filter(|_| self.sink.can_forget()) else { return Ok(()) };
        self.in_doubt = newest.delivery;
        // Otherwise a crash before its first commit would look like an expiry.
        if newest.delivery == 0 { self.sink.commit_empty(newest) } else { Ok(()) }
    }

    fn first_in_doubt(&self, deliveries: &[(u64, Signals)]) -> Option<String> {
        let mut outputs = deliveries.iter().take_while(|it| it.0 <= self.in_doubt).flat_map(|it| it.1.iter());
        let (_, first) = outputs.find(|(contact, _)| *contact == self.contact as usize)?;
        Some(format!("{first:?}").chars().take(200).collect())
    }
}

impl Writer {
    pub(super) fn add<K: Sink>(&mut self, output: Port<K::Item>, sink: K) {
        self.routes.push(Route { contact: output.contact, sink: Box::new((output, sink)), committed: 0, in_doubt: 0 });
    }

    /// `newest` is the checkpoint of a sink that has all that the feeder has ever delivered.
    pub(super) fn open(&mut self, newest: Option<Checkpoint>) -> Result<(), ConnectError> {
        self.pipeline = newest.map(|newest| newest.pipeline);
        for (number, route) in (1..).zip(&mut self.routes) {
            let Some(checkpoint) = route.sink.open()? else {
                route.start_without_checkpoint(newest)?;
                continue;
            };
            check_fit(checkpoint, newest).map_err(|problem| {
                ConnectError::Mismatch(format!(
                    "sink {number} of the pipeline {problem}; use a new sink, or delete its checkpoint"
                ))
            })?;
            route.committed = checkpoint.delivery;
        }
        Ok(())
    }

    /// Commits outputs, which are in the order of their numbers.
    pub(super) fn write(&mut self, deliveries: &[(u64, Signals)]) -> Result<(), ConnectError> {
        let checkpoint =
            self.pipeline.zip(deliveries.last()).map(|(pipeline, last)| Checkpoint { pipeline, delivery: last.0 });
        for (sink, route) in (1..).zip(&mut self.routes) {
            if let Some(first) = route.first_in_doubt(deliveries) {
                return Err(ConnectError::InDoubt { sink, first });
            }
            let known = deliveries.partition_point(|(number, _)| *number <= route.committed);
            route.sink.commit(&deliveries[known..], checkpoint)?;
        }
        deliveries.iter().try_for_each(|(_, signals)| self.check_routed(signals))
    }

    fn check_routed(&self, signals: &Signals) -> Result<(), ConnectError> {
        match signals.iter().find(|(contact, _)| self.routes.iter().all(|route| route.contact as usize != *contact)) {
            None => Ok(()),
            Some((UNHANDLED, _)) => Err(ConnectError::Unhandled(signals.errors()[0].clone())),
            Some((_, value)) => {
                let value = format!("{value:?}");
                Err(ConnectError::Mismatch(format!("the pipeline has no sink for the output {value:.200}")))
            }
        }
    }
}

/// A sink whose checkpoint does not fit would skip outputs that it has never seen.
fn check_fit(found: Checkpoint, newest: Option<Checkpoint>) -> Result<(), &'static str> {
    match newest.filter(|newest| newest.pipeline == found.pipeline) {
        _ if found.delivery == 0 => Ok(()),
        None => Err("was written by a different feeder, or with a different journal"),
        Some(newest) if newest.delivery < found.delivery => Err("is ahead of the journal, which may be from a backup"),
        Some(_) => Ok(()),
    }
}
