//! Runs a pipeline with a feeder, so that a crash doubles and loses nothing.

use std::fmt::Display;
use std::hash::{BuildHasher as _, RandomState};
use std::mem;
use std::pin::pin;

use quorate_actor::persistence::Stored as _;
use serde::{Deserialize, Serialize};

use super::pipeline::read_and_write;
use super::writer::{DELIVERIES_MAX, Writer};
use super::{Blocking, Checkpoint, ConnectError, Pipeline, Source};
use crate::Signals;
use crate::hosts::{Deliveries, Feeder, Milestone};
use crate::lags::LagEntry;

/// The feeder's position.
#[derive(Serialize, Deserialize)]
struct Position<P> {
    pipeline: u64,
    source: P,
}

impl<S: Source> Pipeline<S> {
    /// Like [`run`](Self::run), but continues where the last run with this [feeder](crate::hosts::Host::feeder) ended,
    /// even if that was killed. Each item is run once, and each output is written once. Needs the feature `hosts`.
    ///
    /// To stop it, drop the future. To leave no signals for the next build, use [`until`](Self::until). Unless it
    /// returns `Ok`, the grid's status lists it as [dead](crate::picture::Gauges::dead_pipelines) until its feeder is
    /// opened again.
    ///
    /// # Errors
    /// The source, a sink, the system or the feeder has failed; or a sink belongs to a different feeder, or is ahead of it.
    ///
    /// # Panics
    /// If a port is not one of this system.
    pub async fn run_exactly_once(self, mut feeder: Feeder, mut deliveries: Deliveries) -> Result<(), ConnectError> {
        let lag = &feeder.lag_entry();
        deliveries.record(Milestone::Started).await?;
        let mut reader = self.reader;
        let writer = Blocking::new(self.writer);
        let stored = feeder.position().map(Position::<S::Position>::from_bytes).transpose().map_err(unfit)?;
        let pipeline = stored.as_ref().map_or_else(|| RandomState::new().hash_one(()), |stored| stored.pipeline);
        let encode = move |source: S::Position| Position { pipeline, source }.to_bytes().map_err(unfit);

        let newest = Checkpoint { pipeline, delivery: deliveries.last_at_opening };
        writer.call(move |writer| writer.open(Some(newest))).await?;
        let read = async move {
            reader.owes_count = true;
            reader.find_others(feeder.system());
            // The start is stored too, because it can depend on the time, like the end of a topic.
            let mut next = Some((Signals::new(), reader.open(stored.map(|stored| stored.source)).await?));
            while let Some((signals, position)) = next {
                let position = encode(position)?;
                if !signals.is_empty() || feeder.position() != Some(&position[..]) {
                    feeder.send(signals, position).await?;
                }
                reader.withholds_notices = feeder.may_reach_wire_1();
                next = reader.next(lag).await?;
            }
            Ok(())
        };
        read_and_write(read, write(&mut deliveries, writer, lag)).await?;
        Ok(deliveries.record(Milestone::Ended).await?)
    }
}

/// What is delivered during one commit shares the next.
async fn write(deliveries: &mut Deliveries, writer: Blocking<Writer>, lag: &LagEntry) -> Result<(), ConnectError> {
    let mut waiting = Vec::new();
    let mut is_open = true;
    loop {
        if waiting.is_empty() {
            waiting.extend(deliveries.recv().await?.map(|it| (it.number, it.signals)));
        }
        let Some(&(last, _)) = waiting.last() else { return Ok(()) };
        let ready = mem::take(&mut waiting);
        let mut commit = pin!(lag.time_commit(writer.call(move |writer| writer.write(&ready))));
        loop {
            tokio::select! {
                biased;
                outcome = &mut commit => break outcome?,
                next = deliveries.recv(), if is_open && waiting.len() < DELIVERIES_MAX => match next {
                    Ok(Some(next)) => waiting.push((next.number, next.signals)),
                    Ok(None) => is_open = false,
                    // The sinks must be free when the pipeline is run again.
                    Err(failed) => return commit.await.and(Err(failed.into())),
                },
            }
        }
        deliveries.acknowledge(last).await?;
    }
}

fn unfit(error: impl Display) -> ConnectError {
    ConnectError::Mismatch(format!("the feeder's position does not fit this source: {error}"))
}
