//! Where signals leave a running system.

use std::fmt;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use futures_util::stream::{self, BoxStream};
use futures_util::{Stream, StreamExt as _, TryStreamExt as _};
use tokio::sync::mpsc;

use super::error::{ErrorKind, FlowError};
use super::queues::{OUTLET, Queue, Taker};
use super::shared::Shared;
use crate::signals::{Port, Signals};
use crate::value::Value;

/// Receives the outputs of a running system, in the order of the reference [`Runner`](crate::Runner).
///
/// While it is not read, the system fills up and its senders wait. If it is dropped, the system goes on, and what would
/// have come out here is dropped too, even [errors](Signals::errors).
pub struct Outlet(pub(super) Reader);

/// Reads one lane.
pub(super) struct Reader {
    pub(super) shared: Arc<Shared>,
    pub(super) lane: usize,
}

impl Reader {
    async fn recv(&self) -> Result<Option<Signals>, FlowError> {
        let next = self.shared.until(|queues| match (queues.lanes[self.lane].queue.pop(), &queues.failed) {
            (Some(batch), _) => Some(Ok(Some(batch.signals))),
            (None, Some(failed)) => Some(Err(failed.clone())),
            (None, None) if queues.stall.is_some() && !queues.has_ended && !queues.lanes[self.lane].knows_stall => {
                queues.lanes[self.lane].knows_stall = true;
                queues.stall.clone().map(Err)
            }
            // An async link that was added after the end may still have work.
            (None, None) => (queues.has_ended && queues.is_drained()).then_some(Ok(None)),
        });
        next.await
    }
}

impl Drop for Reader {
    fn drop(&mut self) {
        self.shared.change(|queues| {
            let lane = &mut queues.lanes[self.lane];
            (lane.taker, lane.queue) = (Taker::Nobody, Queue::default());
        });
    }
}

impl Outlet {
    pub(super) fn new(shared: Arc<Shared>) -> Self {
        Self(Reader { shared, lane: OUTLET })
    }

    /// The next outputs; at least one. How they are divided into lists depends on timing. If it is cancelled, none is
    /// lost.
    ///
    /// `None` is the end: all inlets are dropped, all outputs have been received, and the runner has stopped.
    ///
    /// # Errors
    /// The flow has failed, or is [stuck](super#stalls). The outputs that had arrived before that come first.
    pub async fn recv(&mut self) -> Result<Option<Signals>, FlowError> {
        self.0.recv().await
    }

    /// Whether the flow is [stuck](super#stalls) now, and has not failed.
    pub fn is_stuck(&self) -> bool {
        self.0.shared.look(|queues| queues.stall.is_some() && queues.failed.is_none())
    }

    /// The next outputs if there are any now. Only [`recv`](Self::recv) reports the end or a failure.
    pub fn try_recv(&mut self) -> Option<Signals> {
        self.0.shared.change(|queues| queues.lanes[OUTLET].queue.pop()).map(|batch| batch.signals)
    }

    /// Receives until the end, and returns all outputs in one list.
    ///
    /// # Errors
    /// The flow has failed or is stuck. That drops the outputs; to wait for a fix, use [`recv`](Self::recv).
    pub async fn collect(self) -> Result<Signals, FlowError> {
        let mut all = Signals::new();
        while let Some(outputs) = self.0.recv().await? {
            all.append(outputs);
        }
        Ok(all)
    }

    /// Takes one output away from the outlet, and makes it a stream. That includes its values that are waiting here.
    ///
    /// [Errors](Signals::errors) still come out here, even when all outputs are taken. So go on reading the outlet.
    ///
    /// ```
    /// # use futures_util::TryStreamExt;
    /// # use quorate_grid::{Builder, actors::Actors};
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// let system = Builder::new("lengths");
    /// let (words, lengths) = (system.input("words"), system.output("lengths"));
    /// words.map(str::len).to(lengths);
    /// let (words, lengths) = (words.port(), lengths.port());
    ///
    /// let (inlet, mut outlet, _) = Actors::new(&system.build()?).start(&quorate_actor::System::new())?;
    /// let lengths = outlet.stream(lengths);
    /// let send = async move { inlet.send_stream(words, futures_util::stream::iter(["one", "three"])).await };
    /// let ((), lengths, rest) = tokio::try_join!(send, lengths.try_collect::<Vec<_>>(), outlet.collect())?;
    /// assert_eq!(lengths, [3, 5]);
    /// assert!(rest.errors().is_empty());
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Panics
    /// If the port is not an output of this system, or has been taken before.
    pub fn stream<T: Value>(&mut self, output: Port<T>) -> Output<T> {
        let shared = self.0.shared.clone();
        Output::new(Reader { lane: shared.tap(output, Taker::Reader), shared }, output)
    }
}

/// The values of one [output](Outlet::stream), or the results of an [async link](super::AsyncLink::onwards), as a
/// `Stream`. It ends with the flow. If that fails, the error is its last item.
///
/// Like the outlet, it holds the system up while it is not read, and no longer once it is dropped.
#[must_use = "if it is dropped, so are its values"]
pub struct Output<T>(BoxStream<'static, Result<T, FlowError>>);

impl<T: Value> Output<T> {
    pub(super) fn new(reader: Reader, port: Port<T>) -> Self {
        let batches = stream::unfold(Some(reader), move |reader| async move {
            let next = reader.as_ref()?.recv().await.transpose()?;
            let is_last = |it: &Reader, error| it.shared.look(|queues| queues.failed.as_ref() == Some(error));
            let reader = reader.filter(|it| !next.as_ref().is_err_and(|error| is_last(it, error)));
            Some((next.map(|mut signals| stream::iter(signals.take(port)).map(Ok)), reader))
        });
        Self(batches.try_flatten().fuse().boxed())
    }

    /// Passes each value to a channel, until the flow ends or a value finds the channel closed. It waits
    /// through a [stall](super#stalls), which the outlet reports.
    ///
    /// # Errors
    /// The flow has failed.
    pub async fn send_to(mut self, channel: mpsc::Sender<T>) -> Result<(), FlowError> {
        while let Some(value) = self.0.next().await {
            let is_stall = value.as_ref().is_err_and(|error| error.kind == ErrorKind::Stuck);
            if !is_stall && channel.send(value?).await.is_err() {
                break;
            }
        }
        Ok(())
    }
}

impl<T> Stream for Output<T> {
    type Item = Result<T, FlowError>;

    fn poll_next(mut self: Pin<&mut Self>, task: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        self.0.poll_next_unpin(task)
    }
}

impl fmt::Debug for Outlet {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Outlet").field(&self.0.shared.system).finish()
    }
}

impl<T> fmt::Debug for Output<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Output<{}>", std::any::type_name::<T>())
    }
}
