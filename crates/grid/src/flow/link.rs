//! Async links: from an output through an async function, and back to an input or onwards. Each is one task.

use std::fmt::{self, Display};
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use futures_util::{FutureExt as _, Stream, StreamExt as _, stream};
use serde::{Deserialize, Serialize};

use super::error::{ErrorKind, FlowError};
use super::inlet::Inlet;
use super::outlet::{Outlet, Output, Reader};
use super::queues::Taker;
use super::shared::Shared;
use crate::signals::{FOREIGN_PORT, Port, Signals};
use crate::value::{Error, Value};

/// How an [async link](Outlet::link) makes its calls.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LinkOptions {
    /// How many calls may be under way at once: at least 1, and 16 by default.
    pub concurrency: usize,
    /// Whether results keep the order of the values, which is the default. A slow call then holds up those after it.
    /// Otherwise each result goes on when it is ready.
    pub is_ordered: bool,
    /// How long one call may take before it is cancelled, and its result is an error: 30 seconds by default.
    pub timeout: Duration,
    /// How many values may wait for a call before the flow fails: 10,000,000 by default. A backlog stops the inlets
    /// long before that. But results that go back into the system are always run, and can each make several new values.
    pub backlog_max: usize,
}

impl Default for LinkOptions {
    fn default() -> Self {
        Self { concurrency: 16, is_ordered: true, timeout: Duration::from_secs(30), backlog_max: 10_000_000 }
    }
}

/// A call of an [async link](Outlet::link) has failed, or has taken too long.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[error("{error}")]
pub struct CallError<T> {
    /// What the function was called with, so that the system can retry or notify the requester.
    pub value: T,
    /// It has the path of the output.
    pub error: Error,
}

type Call<T, U> = Box<dyn FnMut(T) -> BoxFuture<'static, Result<U, String>> + Send>;

/// An [async link](Outlet::link) that does not lead anywhere yet.
#[must_use = "it does nothing without `back_to` or `onwards`"]
pub struct AsyncLink<'a, T, U> {
    outlet: &'a mut Outlet,
    output: Port<T>,
    options: LinkOptions,
    call: Call<T, U>,
}

impl Outlet {
    /// Takes one output away from the outlet, and calls an async function with each of its values.
    ///
    /// Each value has one result. An error of the function, or a time-out, becomes a [`CallError`].
    /// A panic ends the flow.
    ///
    /// ```
    /// # use quorate_grid::{Builder, actors::Actors, flow::{CallError, LinkOptions}};
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// async fn look_up(id: u32) -> std::io::Result<String> {
    ///     Ok(format!("user {id}"))
    /// }
    ///
    /// let system = Builder::new("greeter");
    /// let (ids, wanted) = (system.input("ids"), system.output("wanted"));
    /// let (found, greetings) = (system.input::<Result<String, CallError<u32>>>("found"), system.output("greetings"));
    /// ids.to(wanted);
    /// found.try_map(|name| name.map(|name| format!("hello, {name}"))).to(greetings);
    /// let (ids, wanted, found, greetings) = (ids.port(), wanted.port(), found.port(), greetings.port());
    ///
    /// let (inlet, mut outlet, _) = Actors::new(&system.build()?).start(&quorate_actor::System::new())?;
    /// outlet.link(wanted, LinkOptions::default(), look_up).back_to(&inlet, found);
    /// inlet.send(ids, 7).await?;
    /// drop(inlet);
    /// assert_eq!(outlet.collect().await?.on(greetings), ["hello, user 7"]);
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Panics
    /// If the concurrency is 0.
    pub fn link<T: Value, U: Value, Problem: Display, F>(
        &mut self,
        output: Port<T>,
        options: LinkOptions,
        mut call: impl FnMut(T) -> F + Send + 'static,
    ) -> AsyncLink<'_, T, U>
    where
        F: Future<Output = Result<U, Problem>> + Send + 'static,
    {
        assert!(options.concurrency > 0, "an async link needs a concurrency of at least 1");
        let call = Box::new(move |value| call(value).map(|result| result.map_err(|it| it.to_string())).boxed());
        AsyncLink { outlet: self, output, options, call }
    }
}

impl<T: Value, U: Value> AsyncLink<'_, T, U> {
    /// Sends the results to an input. They come before waiting signals from inlets, so a full system can't block them.
    /// Where they fall among those signals depends on timing.
    ///
    /// The inlet only shows that the flow has not ended. The link keeps the flow open just while it has work.
    ///
    /// # Panics
    /// If the inlet or a port is not of this flow, or the output has been taken before.
    pub fn back_to(self, inlet: &Inlet, input: Port<Result<U, CallError<T>>>) {
        assert!(Arc::ptr_eq(&inlet.0, &self.outlet.0.shared), "the inlet is one of a different flow");
        assert!(inlet.0.system.takes(&Signals::of(input, [])), "{FOREIGN_PORT}");
        self.start(None, input);
    }

    /// Makes the results a stream.
    ///
    /// # Panics
    /// If the port is not an output of this system, or has been taken before.
    pub fn onwards(self) -> Output<Result<U, CallError<T>>> {
        let shared = self.outlet.0.shared.clone();
        let reader = Reader { lane: shared.change(|queues| queues.add_lane(Taker::Reader, None)), shared };
        // The lane has nothing else, so any port will do.
        let port = Port::new(0);
        self.start(Some(reader.lane), port);
        Output::new(reader, port)
    }

    fn start(self, target: Option<usize>, port: Port<Result<U, CallError<T>>>) {
        let Self { outlet, output, options, mut call } = self;
        let shared = outlet.0.shared.clone();
        let path = outlet.0.shared.path_of(output);
        let lane = shared.tap(output, Taker::Link { path: path.clone(), backlog_max: options.backlog_max });
        let mut task = Task { shared: shared.clone(), path: path.clone(), failure: Some("was cancelled".into()) };
        let calls = values(shared.clone(), lane, target, output).map(move |(epoch, value)| {
            let path = path.clone();
            let timeout = options.timeout;
            tokio::time::timeout(timeout, call(value.clone())).map(move |result| {
                let result = result.unwrap_or_else(|_| Err(format!("no result within {timeout:?}")));
                (epoch, result.map_err(|message| CallError { value, error: Error { path, message } }))
            })
        });
        let results = match options.is_ordered {
            true => calls.buffered(options.concurrency).boxed(),
            false => calls.buffer_unordered(options.concurrency).boxed(),
        };
        (shared.spawn)(Box::pin(async move {
            let outcome = AssertUnwindSafe(task.pass_on(results, target, port)).catch_unwind().await;
            task.failure = outcome.err().map(|panic| format!("has panicked: {}", super::panic_text(&*panic)));
            drop(task);
        }));
    }
}

/// The values in a link's lane, each with its epoch.
///
/// A value waits here for room at the target, and its result does not wait. A result that waited would keep the other
/// calls from being polled while their time runs out.
fn values<T: Value>(
    shared: Arc<Shared>,
    lane: usize,
    target: Option<usize>,
    output: Port<T>,
) -> impl Stream<Item = (u64, T)> {
    stream::unfold((shared, 0, Vec::new().into_iter()), move |(shared, mut epoch, mut taken)| async move {
        let next = shared.when(|queues| {
            if queues.is_drained() {
                return Some(None);
            }
            let queue = queues.may_answer(target).then(|| &mut queues.lanes[lane].queue)?;
            if taken.len() == 0 {
                // Its values count as backlog until their calls begin.
                let mut batch = queue.batches.pop_front()?;
                queue.bytes -= batch.bytes;
                (epoch, taken) = (batch.epoch, batch.signals.take(output).into_iter());
            }
            queue.len -= 1;
            Some(taken.next())
        });
        let value = next.await.ok()??;
        Some(((epoch, value), (shared, epoch, taken)))
    })
}

/// Fails the flow if a link's task ends early, so that nobody waits for its results.
struct Task {
    shared: Arc<Shared>,
    path: String,
    failure: Option<String>,
}

impl Task {
    async fn pass_on<R: Value>(&self, results: impl Stream<Item = (u64, R)>, target: Option<usize>, port: Port<R>) {
        let mut results = std::pin::pin!(results.take_until(self.shared.failure()));
        while let Some((epoch, result)) = results.next().await {
            self.shared.change(|queues| queues.answer(target, epoch, Signals::of(port, [result])));
        }
    }
}

impl Drop for Task {
    fn drop(&mut self) {
        if let Some(failure) = self.failure.take() {
            let failed = FlowError::new(ErrorKind::Failed, &self.path, format!("its async link {failure}"));
            self.shared.change(|queues| queues.fail(failed));
        }
    }
}

impl<T, U> fmt::Debug for AsyncLink<'_, T, U> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("AsyncLink").field(&self.output).field(&self.options).finish()
    }
}
