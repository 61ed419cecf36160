//! Describes a pipeline, and runs it without a feeder.

use std::time::Duration;
use std::{fmt, iter};

use super::reader::{Quiet, Reader};
use super::writer::{DELIVERIES_MAX, Writer};
use super::{Blocking, ConnectError, Sink, Source};
use crate::flow::{Inlet, Outlet};
use crate::schema::UNHANDLED;
use crate::time::Progress;
use crate::{Error, Port};

/// Sends what one source reads to a running system, and writes the outputs to sinks.
///
/// Nothing is dropped: a signal on an output without a sink stops the pipeline with an error.
#[must_use = "a pipeline does nothing until it is run"]
pub struct Pipeline<S: Source> {
    pub(super) reader: Reader<S>,
    pub(super) writer: Writer,
}

impl<S: Source> Pipeline<S> {
    /// Sends the items of `source` to `input`.
    pub fn new(source: S, input: Port<S::Item>) -> Self {
        Self { reader: Reader::new(source, input), writer: Writer::default() }
    }

    /// Reports the source's partitions and its end to the input of a [clock](crate::Contact::event_time).
    pub fn progress(mut self, input: Port<Progress>) -> Self {
        self.reader.progress = Some(input);
        self
    }

    /// Declares a partition [idle](Progress::Idle) when it has had nothing to read for this long, typically a minute.
    /// Otherwise one empty partition keeps all windows open. It needs [`progress`](Self::progress).
    ///
    /// In a system with other sources, a pipeline whose partitions are all idle repeats that twice in this time, and at most
    /// twice a second.
    pub fn idle_after(mut self, quiet: Duration) -> Self {
        self.reader.when_quiet = Some((quiet, Quiet::Idle));
        self
    }

    /// Replaces [`idle_after`](Self::idle_after): the wall clock is sent as a quiet partition's
    /// [heartbeat](Progress::Heartbeat), so windows close even when all partitions are quiet. Use it only if events
    /// reach the source within the clock's lag.
    pub fn heartbeat_after(mut self, quiet: Duration) -> Self {
        self.reader.when_quiet = Some((quiet, Quiet::Heartbeat));
        self
    }

    /// Declares a partition idle when it has items, but [none has given the clock a time](Progress::IdleIfSilent) for this
    /// long. Otherwise a log of nothing but health checks, which you drop before the clock, keeps all windows open.
    ///
    /// If such a partition is behind the others, its next events are late. Filtering after the clock avoids both.
    pub fn idle_without_events_after(mut self, silence: Duration) -> Self {
        self.reader.silence_max = Some(silence);
        self
    }

    /// Stops reading when this returns true. The pipeline then writes the outputs of what it has read, and returns. The
    /// stream does not [end](Progress::End), so open windows stay for the next run.
    pub fn until(mut self, should_stop: impl Fn() -> bool + Send + Sync + 'static) -> Self {
        self.reader.should_stop = Box::new(should_stop);
        self
    }

    /// How long the watermark waits for idle sources when this one resumes; the default is five minutes.
    ///
    /// A source resumes after a restart, after a stall, and when it stops being idle. The sources that it is
    /// [merged](crate::Contact::merge_timed) with may then have a backlog too, so they must show that they are still idle.
    /// A running pipeline does so within its [`idle_after`](Self::idle_after). The backlog of one that starts after this
    /// timeout may be late. For this, it sends [`Progress::Resumed`] to the system's other inputs of that type.
    pub fn resume_timeout(mut self, timeout: Duration) -> Self {
        self.reader.pauses.resume_timeout = timeout;
        self
    }

    /// Writes an output to a sink. An output can have several.
    pub fn sink<K: Sink>(mut self, output: Port<K::Item>, sink: K) -> Self {
        self.writer.add(output, sink);
        self
    }

    /// Writes the errors that no system has handled to a sink.
    pub fn errors(self, sink: impl Sink<Item = Error>) -> Self {
        self.sink(Port::new(UNHANDLED), sink)
    }

    /// Runs until the source has ended and all outputs are written. No position is kept, so each run reads the source
    /// from its start. To survive a crash, use `run_exactly_once`.
    ///
    /// # Errors
    /// The source, a sink or the system has failed.
    ///
    /// # Panics
    /// If a port is not one of this system.
    pub async fn run(self, inlet: Inlet, mut outlet: Outlet) -> Result<(), ConnectError> {
        let mut reader = self.reader;
        let writer = Blocking::new(self.writer);
        let lag = &inlet.lag_entry(reader.input);
        reader.find_others(inlet.system());
        reader.open(None).await?;
        writer.call(|writer| writer.open(None)).await?;
        let read = async move {
            while let Some((signals, _)) = reader.next(lag).await? {
                inlet.send_all(signals).await?;
            }
            Ok(())
        };
        let write = async {
            let mut numbers = 1..;
            while let Some(first) = outlet.recv().await? {
                let ready = iter::once(first).chain(iter::from_fn(|| outlet.try_recv())).take(DELIVERIES_MAX);
                let deliveries = Vec::from_iter(numbers.by_ref().zip(ready));
                lag.time_commit(writer.call(move |writer| writer.write(&deliveries))).await?;
            }
            Ok(())
        };
        read_and_write(read, write).await
    }
}

/// Runs both halves of a pipeline. When reading fails, the outputs of what was read are still written.
pub(super) async fn read_and_write(
    read: impl Future<Output = Result<(), ConnectError>>,
    write: impl Future<Output = Result<(), ConnectError>>,
) -> Result<(), ConnectError> {
    tokio::try_join!(async { Ok(read.await) }, write)?.0
}

impl<S: Source> fmt::Debug for Pipeline<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Pipeline<{}>", std::any::type_name::<S>())
    }
}
