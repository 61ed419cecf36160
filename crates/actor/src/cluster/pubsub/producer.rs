//! A queue in front of a topic, and the task that publishes it in batches, one at a time.

use std::fmt;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::task::{Context, Poll};
use std::time::Duration;

use tokio::sync::{Semaphore, mpsc, oneshot};
use tokio::time::{sleep, timeout};

use super::messages::{Published, TopicMessage};
use super::topic::Topic;
use crate::exempt::exempt;
use crate::remote::{Name, Payload, Protocol};
use crate::{ASK_TIMEOUT, Address, AskError, DeadLetter, SendError, System, Task};

/// A batch is closed when it has this many bytes, so that it does not hold up a connection for long.
const BATCH_BYTES: usize = 256 << 10;

/// The largest message that a producer takes. With the rest of its batch, it is well below the 4 MiB that nodes take
/// by default, so that it can't make the batch fail.
pub const PRODUCED_BYTES_MAX: usize = 1 << 20;

/// The settings of a [`Producer`].
#[derive(Clone, Copy, Debug)]
pub struct Batching {
    /// How many messages may wait besides the batch that is under way. Default: 10,000; 0 counts as 1.
    pub queue_capacity: usize,
    /// The most messages in a batch. Default: 1,000, which fits an empty default mailbox; 0 counts as 1.
    pub batch_len_max: usize,
    /// How long a batch waits to fill up. Default: zero; a batch is then what has come during the previous one.
    pub linger: Duration,
    /// How long the topic may take for a batch. Default: 5 s.
    pub timeout: Duration,
    /// Decides what follows when a batch has failed, given the error and how often it has failed. Default:
    /// [`OnError::Stop`].
    pub on_error: fn(AskError, u32) -> OnError,
}

impl Default for Batching {
    fn default() -> Self {
        let on_error = |_, _| OnError::Stop;
        Self { queue_capacity: 10_000, batch_len_max: 1_000, linger: Duration::ZERO, timeout: ASK_TIMEOUT, on_error }
    }
}

/// What a [`Producer`] does with a batch that has failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OnError {
    /// Fails the batch and all messages after it. Subscribers see no later message after the gap.
    Stop,
    /// Fails the batch, and goes on with the next.
    Skip,
    /// Publishes the batch again after this pause. Subscribers may then get it twice.
    Retry(Duration),
}

/// Why a message of a [`Producer`] was not published. Each such message is a dead letter, unless it was cancelled.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ProduceError {
    /// It was not queued: the queue is full, the producer has stopped, or the message is unfit.
    #[error("the message was not queued: {0}")]
    NotQueued(#[from] SendError),
    /// Its batch has failed. The reason says whether subscribers may have it.
    #[error("the batch was not published: {0}")]
    Failed(AskError),
    /// The producer stopped first. If its batch was under way, subscribers may have it.
    #[error("the producer has stopped")]
    Stopped,
    /// It was [cancelled](Receipt::cancel).
    #[error("the message was cancelled")]
    Cancelled,
}

/// Collects messages and publishes them in batches, in order. Share it between tasks with an [`Arc`].
///
/// [`close`](Self::close) it to publish what is queued. If it is just dropped, that becomes dead letters.
///
/// ```
/// # use std::time::Duration;
/// # use quorate_actor::cluster::pubsub::{Batching, OnError, ProduceError, Topic};
/// # #[derive(quorate_actor::remote::Protocol, serde::Serialize, serde::Deserialize)] struct Reading(u32);
/// # async fn example(topic: Topic<Reading>) -> Result<(), ProduceError> {
/// let on_error = |_, failures| if failures < 5 { OnError::Retry(Duration::from_millis(200)) } else { OnError::Stop };
/// let producer = topic.producer(Batching { on_error, ..Batching::default() });
/// for number in 0..100_000 {
///     producer.send(Reading(number)).await?;
/// }
/// producer.close().await
/// # }
/// ```
pub struct Producer<T> {
    topic: Topic<T>,
    losses: Arc<Losses>,
    queue: mpsc::Sender<Queued>,
    ended: oneshot::Receiver<Result<(), ProduceError>>,
    _task: Task,
}

/// The fate of a message that a [`Producer`] has queued. Await it, or drop it if you don't care.
#[derive(Debug)]
pub struct Receipt {
    outcome: oneshot::Receiver<Outcome>,
    is_cancelled: Arc<AtomicBool>,
}

type Outcome = Result<Published, ProduceError>;

/// Where a producer reports the messages that it drops.
struct Losses {
    system: System,
    target: Name,
}

/// A message in the queue or in a batch. If it is dropped unsettled, it is a dead letter.
struct Queued {
    payload: Payload,
    /// `None` once it is settled.
    outcome: Option<oneshot::Sender<Outcome>>,
    is_cancelled: Arc<AtomicBool>,
    losses: Arc<Losses>,
}

impl<T: Protocol> Topic<T> {
    /// Starts a producer for this topic.
    pub fn producer(&self, batching: Batching) -> Producer<T> {
        let system = self.cluster.system();
        let (queue, queued) = mpsc::channel(batching.queue_capacity.clamp(1, Semaphore::MAX_PERMITS));
        let topic = self.address.clone();
        let (end, ended) = oneshot::channel();
        let task = system.spawn_task(async move {
            let _ = end.send(produce(&topic, queued, batching).await);
        });
        let losses = Arc::new(Losses { system: system.clone(), target: self.target.clone() });
        Producer { topic: self.clone(), losses, queue, ended, _task: task.into() }
    }
}

impl<T: Protocol> Producer<T> {
    /// Queues a message, and waits for room if there is none.
    pub async fn send(&self, message: T) -> Result<Receipt, ProduceError> {
        let (queued, receipt) = self.prepare(message)?;
        if let Err(refused) = self.queue.try_send(queued) {
            let queue = self.queue.clone();
            let sent = exempt(Box::pin(async move { queue.send(refused.into_inner()).await }));
            sent.await.map_err(|refused| refused.0.refuse(SendError::Stopped))?;
        }
        Ok(receipt)
    }

    /// Queues a message if there is room now.
    pub fn try_send(&self, message: T) -> Result<Receipt, ProduceError> {
        let (queued, receipt) = self.prepare(message)?;
        match self.queue.try_send(queued) {
            Ok(()) => Ok(receipt),
            Err(mpsc::error::TrySendError::Full(queued)) => Err(queued.refuse(SendError::Full)),
            Err(mpsc::error::TrySendError::Closed(queued)) => Err(queued.refuse(SendError::Stopped)),
        }
    }

    /// Publishes what is queued, and ends. Returns the error that has [stopped](OnError::Stop) it, if one has.
    pub async fn close(self) -> Result<(), ProduceError> {
        drop(self.queue);
        self.ended.await.unwrap_or(Err(ProduceError::Stopped))
    }

    fn prepare(&self, message: T) -> Result<(Queued, Receipt), ProduceError> {
        let payload = self.topic.encode(message)?;
        let (sender, outcome) = oneshot::channel();
        let receipt = Receipt { outcome, is_cancelled: Arc::default() };
        let is_cancelled = receipt.is_cancelled.clone();
        let losses = self.losses.clone();
        let queued = Queued { payload, outcome: Some(sender), is_cancelled, losses };
        if queued.payload.body.len() > PRODUCED_BYTES_MAX {
            return Err(queued.refuse(SendError::TooLarge));
        }
        Ok((queued, receipt))
    }
}

/// The producer's task.
async fn produce(
    topic: &Address<TopicMessage>,
    mut queue: mpsc::Receiver<Queued>,
    batching: Batching,
) -> Result<(), ProduceError> {
    while let Some(mut batch) = next_batch(&mut queue, batching).await {
        for failures in 1.. {
            batch.retain_mut(Queued::is_wanted);
            if batch.is_empty() {
                break;
            }
            let payloads = batch.iter().map(|queued| queued.payload.clone()).collect();
            let publish = topic.ask(|reply| TopicMessage::Publish { batch: payloads, reply });
            let outcome = publish.timeout(batching.timeout).await;
            let decision = outcome.clone().err().map(|error| (batching.on_error)(error, failures));
            if let Some(OnError::Retry(pause)) = decision {
                sleep(pause).await;
                continue;
            }
            let outcome = outcome.map_err(ProduceError::Failed);
            if decision == Some(OnError::Stop) {
                // First, so that whoever hears of the failure finds the producer stopped.
                queue.close();
            }
            batch.drain(..).for_each(|mut queued| queued.settle(outcome.clone()));
            if decision == Some(OnError::Stop) {
                return outcome.map(drop);
            }
        }
    }
    Ok(())
}

/// `None` when the producer is closed and the queue is empty.
async fn next_batch(queue: &mut mpsc::Receiver<Queued>, batching: Batching) -> Option<Vec<Queued>> {
    let mut batch = vec![queue.recv().await?];
    let fill = async {
        let mut bytes = batch[0].bytes();
        while batch.len() < batching.batch_len_max && bytes < BATCH_BYTES {
            let next = match queue.try_recv() {
                Err(_) if !batching.linger.is_zero() => queue.recv().await,
                ready => ready.ok(),
            };
            let Some(next) = next else { break };
            bytes += next.bytes();
            batch.push(next);
        }
    };
    drop(timeout(batching.linger, fill).await);
    Some(batch)
}

impl Queued {
    fn bytes(&self) -> usize {
        self.payload.type_name.len() + self.payload.body.len()
    }

    fn is_wanted(&mut self) -> bool {
        if self.is_cancelled.load(Relaxed) {
            self.settle(Err(ProduceError::Cancelled));
        }
        self.outcome.is_some()
    }

    fn refuse(mut self, reason: SendError) -> ProduceError {
        self.settle(Err(reason.into()));
        reason.into()
    }

    fn settle(&mut self, outcome: Outcome) {
        let Some(sender) = self.outcome.take() else { return };
        let lost = match outcome {
            Ok(_) | Err(ProduceError::Cancelled) => None,
            Err(ProduceError::NotQueued(reason) | ProduceError::Failed(AskError::Undelivered(reason))) => Some(reason),
            // Of all reasons, only this one says that the message may have arrived.
            Err(ProduceError::Failed(_)) => Some(SendError::ConnectionLost),
            Err(ProduceError::Stopped) => Some(SendError::Stopped),
        };
        if let Some(reason) = lost {
            let Losses { system, target } = &*self.losses;
            system.dead_letter(DeadLetter::new(target, self.payload.type_name.to_string(), reason));
        }
        let _ = sender.send(outcome);
    }
}

impl Drop for Queued {
    fn drop(&mut self) {
        self.settle(Err(ProduceError::Stopped));
    }
}

impl Receipt {
    /// Takes the message out of all batches that start from now on, retries included.
    pub fn cancel(&self) {
        self.is_cancelled.store(true, Relaxed);
    }
}

impl Future for Receipt {
    /// What became of the message's whole batch.
    type Output = Result<Published, ProduceError>;

    fn poll(mut self: Pin<&mut Self>, task: &mut Context<'_>) -> Poll<Outcome> {
        Pin::new(&mut self.outcome).poll(task).map(|outcome| outcome.unwrap_or(Err(ProduceError::Stopped)))
    }
}

impl<T> fmt::Debug for Producer<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Producer").field(&self.topic).finish()
    }
}
