//! The batching producer. Its batches fail for as long as no member hosts topics.

use std::sync::atomic::{AtomicU32, Ordering::Relaxed};
use std::time::Duration;

use futures_util::future::join_all;
use quorate_actor::cluster::providers::Test;
use quorate_actor::cluster::pubsub::{Batching, OnError, PRODUCED_BYTES_MAX, ProduceError, Producer, Receipt};
use quorate_actor::remote::Protocol;
use quorate_actor::testkit::Probe;
use quorate_actor::{Address, AskError, Delivery, Envelope, Pid, Route, SendError, System};
use serde::{Deserialize, Serialize};

use crate::services::members::{Member, until};
use crate::services::pubsub::{News, listen, news, with_topics};

const NO_ROUTE: ProduceError = ProduceError::Failed(AskError::Undelivered(SendError::NoRoute));
const SOON: OnError = OnError::Retry(Duration::from_millis(10));

fn queue(producer: &Producer<News>, numbers: std::ops::Range<u32>) -> Vec<Receipt> {
    numbers.map(|number| producer.try_send(News(number)).unwrap()).collect()
}

async fn errors(receipts: Vec<Receipt>) -> Vec<Option<ProduceError>> {
    join_all(receipts).await.into_iter().map(Result::err).collect()
}

/// How many messages the topic has handled.
fn handled(member: &Member) -> u64 {
    member.activations()[0].pid.status().unwrap().received
}

#[tokio::test(start_paused = true)]
async fn messages_go_out_in_order_in_batches_of_the_given_size() {
    let member = Member::start(&Test::new(), with_topics).await;
    let (mut probe, _subscription) = listen(&member).await;
    let before = handled(&member);
    let producer = member.topic("news").producer(Batching { batch_len_max: 10, ..Batching::default() });
    let receipts = queue(&producer, 0..95);
    producer.close().await.unwrap();
    assert_eq!(errors(receipts).await, vec![None; 95]);
    assert_eq!(probe.expect_many(95).await, news(0..95));
    assert_eq!(handled(&member) - before, 10);
}

#[tokio::test(start_paused = true)]
async fn a_batch_lingers_until_it_is_full_or_the_time_is_up() {
    let member = Member::start(&Test::new(), with_topics).await;
    member.topic("news").publish(News(0)).await.unwrap();
    let linger = Duration::from_secs(3);
    let producer = member.topic("news").producer(Batching { batch_len_max: 2, linger, ..Batching::default() });
    let start = tokio::time::Instant::now();
    let first = queue(&producer, 0..1);
    tokio::time::sleep(Duration::from_secs(1)).await;
    let rest = queue(&producer, 1..3);
    errors(first).await;
    assert_eq!(start.elapsed().as_secs(), 1);
    errors(rest).await;
    assert_eq!(start.elapsed().as_secs(), 4);
}

#[tokio::test(start_paused = true)]
async fn a_full_queue_refuses_or_makes_the_sender_wait() {
    let member = Member::start(&Test::new(), with_topics).await;
    let (mut probe, _subscription) = listen(&member).await;
    let producer = member.topic("news").producer(Batching { queue_capacity: 2, ..Batching::default() });
    queue(&producer, 0..2);
    assert_eq!(producer.try_send(News(99)).unwrap_err(), ProduceError::NotQueued(SendError::Full));
    assert_eq!(member.dead_letters(SendError::Full), 1);
    for number in 2..20 {
        producer.send(News(number)).await.unwrap();
    }
    assert_eq!(probe.expect_many(20).await, news(0..20));
}

#[tokio::test(start_paused = true)]
async fn by_default_a_failure_stops_the_producer_and_fails_all_that_is_queued() {
    let member = Member::start(&Test::new(), |member| member).await;
    let producer = member.topic("news").producer(Batching { batch_len_max: 2, ..Batching::default() });
    let stopped = Some(ProduceError::Stopped);
    assert_eq!(errors(queue(&producer, 0..4)).await, [Some(NO_ROUTE), Some(NO_ROUTE), stopped.clone(), stopped]);
    assert_eq!(producer.send(News(4)).await.unwrap_err(), ProduceError::NotQueued(SendError::Stopped));
    assert_eq!(producer.close().await, Err(NO_ROUTE));
    // The batch itself is one more.
    assert_eq!((member.dead_letters(SendError::NoRoute), member.dead_letters(SendError::Stopped)), (3, 3));
}

#[tokio::test(start_paused = true)]
async fn a_skipped_batch_fails_alone() {
    let provider = Test::new();
    let member = Member::start(&provider, |member| member).await;
    let producer = member.topic("news").producer(Batching { on_error: |_, _| OnError::Skip, ..Batching::default() });
    assert_eq!(errors(queue(&producer, 0..1)).await, [Some(NO_ROUTE)]);
    let _host = Member::start(&provider, with_topics).await;
    until(|| member.home("$topic", "news").is_some()).await;
    assert_eq!(errors(queue(&producer, 1..2)).await, [None]);
}

#[tokio::test(start_paused = true)]
async fn a_batch_is_retried_without_the_messages_that_were_cancelled_meanwhile() {
    static FAILURES: AtomicU32 = AtomicU32::new(0);
    let on_error = |_, failures| {
        FAILURES.store(failures, Relaxed);
        SOON
    };
    let provider = Test::new();
    let member = Member::start(&provider, |member| member).await;
    let producer = member.topic("news").producer(Batching { on_error, ..Batching::default() });
    let receipts = queue(&producer, 0..3);
    until(|| FAILURES.load(Relaxed) >= 3).await;
    receipts[1].cancel();
    let _host = Member::start(&provider, with_topics).await;
    assert_eq!(errors(receipts).await, [None, Some(ProduceError::Cancelled), None]);
}

#[tokio::test(start_paused = true)]
async fn a_cancelled_message_is_not_published() {
    let member = Member::start(&Test::new(), with_topics).await;
    let (mut probe, _subscription) = listen(&member).await;
    let producer = member.topic("news").producer(Batching::default());
    queue(&producer, 0..3)[1].cancel();
    assert_eq!(probe.expect_many(2).await, [News(0), News(2)]);
}

#[tokio::test(start_paused = true)]
async fn dropping_a_producer_that_retries_for_ever_fails_and_counts_its_messages() {
    let member = Member::start(&Test::new(), |member| member).await;
    let batching = Batching { batch_len_max: 2, on_error: |_, _| SOON, ..Batching::default() };
    let producer = member.topic("news").producer(batching);
    let receipts = queue(&producer, 0..5);
    until(|| member.dead_letters(SendError::NoRoute) > 1).await;
    drop(producer);
    assert_eq!(errors(receipts).await, vec![Some(ProduceError::Stopped); 5]);
    assert_eq!(member.dead_letters(SendError::Stopped), 5);
}

/// A subscriber that never has room.
struct Blocked(Address<News>);

impl Route<News> for Blocked {
    fn system(&self) -> &System {
        self.0.system()
    }

    fn pid(&self) -> Pid {
        self.0.pid()
    }

    fn send(&self, _: Envelope<News>) -> Delivery {
        Delivery::pending(std::future::pending())
    }
}

#[tokio::test(start_paused = true)]
async fn a_batch_that_takes_too_long_has_failed() {
    let member = Member::start(&Test::new(), with_topics).await;
    let probe = Probe::new(member.system());
    let topic = member.topic("news");
    let _subscription = topic.subscribe(Address::from_route(Blocked(probe.address()))).await.unwrap();
    let producer = topic.producer(Batching { timeout: Duration::from_millis(20), ..Batching::default() });
    assert_eq!(errors(queue(&producer, 0..1)).await, [Some(ProduceError::Failed(AskError::TimedOut))]);
}

#[tokio::test(start_paused = true)]
async fn large_messages_make_short_batches_and_one_that_is_too_large_fails_alone() {
    #[derive(Protocol, Serialize, Deserialize)]
    struct Essay(String);

    let provider = Test::new();
    let _host = Member::start(&provider, with_topics).await;
    let member = Member::start(&provider, |member| member).await;
    let producer = member.topic("essays").producer(Batching::default());
    let send = |bytes| producer.try_send(Essay("a".repeat(bytes)));
    assert_eq!(send(PRODUCED_BYTES_MAX + 1).unwrap_err(), ProduceError::NotQueued(SendError::TooLarge));
    assert_eq!(errors((0..10).map(|_| send(PRODUCED_BYTES_MAX / 2).unwrap()).collect()).await, vec![None; 10]);
}
