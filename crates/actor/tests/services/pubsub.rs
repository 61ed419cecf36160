//! Topics and their subscribers.

use std::sync::Arc;
use std::time::Duration;

use quorate_actor::cluster::providers::Test;
use quorate_actor::cluster::pubsub::{Published, SubscribeError, TopicSubscription, Topics};
use quorate_actor::cluster::{ClusterBuilder, grain};
use quorate_actor::persistence::MemoryJournal;
use quorate_actor::remote::Protocol;
use quorate_actor::testkit::Probe;
use quorate_actor::{Actor, Address, AskError, Context, Failure, Mailbox, Overflow, Props, Reply, SendError, System};
use serde::{Deserialize, Serialize};

use crate::cluster::members::tick;
use crate::services::members::{Member, agree, until};

#[derive(Clone, Copy, Debug, PartialEq, Protocol, Serialize, Deserialize)]
pub(crate) struct News(pub(crate) u32);

#[grain]
trait Reader {
    #[grain(one_way, bare)]
    #[protocol(name = "News")]
    async fn read(&mut self, news: News) -> Result<(), Failure>;
}

/// Reports its identity with each message. The identity `stuck` never finishes its first.
struct Reporter(String, Address<(String, u32)>);

impl Reader for Reporter {
    async fn read(&mut self, news: News) -> Result<(), Failure> {
        if self.0 == "stuck" {
            std::future::pending::<()>().await;
        }
        Ok(self.1.tell((self.0.clone(), news.0)).await?)
    }
}

/// Never gets to its mailbox.
struct Stuck;

impl Actor for Stuck {
    type Message = News;

    async fn started(&mut self, _: &mut Context<Self>) -> Result<(), Failure> {
        std::future::pending().await
    }

    async fn receive(&mut self, _: &mut Context<Self>, _: News) -> Result<(), Failure> {
        Ok(())
    }
}

pub(crate) fn with_topics(member: ClusterBuilder) -> ClusterBuilder {
    member.topics(Topics::default())
}

/// Members with readers and a journal, and the probe that the readers report to.
fn with_readers() -> (impl Fn(ClusterBuilder) -> ClusterBuilder, Probe<(String, u32)>) {
    let (probe, journal) = (Probe::new(&System::new()), Arc::new(MemoryJournal::new()));
    let reports = probe.address();
    let configure = move |member: ClusterBuilder| {
        let reports = reports.clone();
        let readers = ReaderActor::kind(move |it| Reporter(it.identity().to_owned(), reports.clone()));
        let readers = readers.props(|props| props.mailbox(Mailbox::bounded(4, Overflow::Wait)));
        member.kind(readers).topics(Topics::default().journal(journal.clone()))
    };
    (configure, probe)
}

pub(crate) async fn listen(member: &Member) -> (Probe<News>, TopicSubscription) {
    let probe = Probe::new(member.system());
    let subscription = member.topic("news").subscribe(probe.address()).await.unwrap();
    (probe, subscription)
}

async fn publish(member: &Member, numbers: std::ops::Range<u32>) -> (u64, u64, u64) {
    let published = member.topic("news").publish_all(numbers.map(News)).await.unwrap();
    let Published { subscribers, dropped, members_missed, .. } = published;
    (subscribers, dropped, members_missed)
}

pub(crate) fn news(numbers: std::ops::Range<u32>) -> Vec<News> {
    numbers.map(News).collect()
}

fn take_host(members: &mut Vec<Member>) -> Member {
    members.remove(members.iter().position(|member| member.is_home_of("$topic", "news")).unwrap())
}

#[tokio::test(start_paused = true)]
async fn subscribers_on_all_members_get_messages_and_batches_in_order() {
    let members = Member::many(3, &Test::new(), with_topics).await;
    let mut listeners = Vec::new();
    for member in members.iter().chain(&members) {
        listeners.push(listen(member).await);
    }
    assert_eq!(members[0].topic("news").publish(News(0)).await.unwrap().subscribers, 6);
    assert_eq!(members[0].topic("sports").publish(News(999)).await.unwrap().subscribers, 0);
    assert_eq!(publish(&members[1], 1..50).await, (6, 0, 0));
    assert_eq!(publish(&members[2], 50..100).await, (6, 0, 0));
    for (probe, _) in &mut listeners {
        assert_eq!(probe.expect_many(100).await, news(0..100));
    }
}

#[tokio::test(start_paused = true)]
async fn a_batch_goes_once_to_a_member_with_subscribers_and_not_at_all_to_one_without() {
    let mut members = Member::many(3, &Test::new(), with_topics).await;
    let host = take_host(&mut members);
    let mut listeners = Vec::new();
    for _ in 0..10 {
        listeners.push(listen(&members[0]).await);
    }
    publish(&host, 0..1).await;
    let received = |member: &Member| member.remote().statistics().received;
    let before = [received(&members[0]), received(&members[1])];
    for _ in 0..200 {
        assert_eq!(publish(&host, 0..3).await, (10, 0, 0));
    }
    // Heartbeats come on top.
    assert!((200..400).contains(&(received(&members[0]) - before[0])));
    assert!(received(&members[1]) - before[1] < 200);

    // The topic has learnt to pass that member over, and has to unlearn it.
    let (mut late, _subscription) = listen(&members[1]).await;
    assert_eq!(publish(&host, 7..8).await, (11, 0, 0));
    assert_eq!(late.expect().await, News(7));
}

#[tokio::test(start_paused = true)]
async fn an_actor_that_has_unsubscribed_or_stopped_is_no_longer_a_subscriber() {
    let members = Member::many(2, &Test::new(), with_topics).await;
    let (_leaver, subscription) = listen(&members[0]).await;
    let (stopper, _kept) = listen(&members[1]).await;
    let (mut stayer, _also_kept) = listen(&members[1]).await;
    assert_eq!(publish(&members[0], 0..1).await, (3, 0, 0));

    drop(subscription);
    stopper.address().pid().poison();
    stopper.address().pid().terminated().await;
    assert_eq!(publish(&members[0], 1..2).await, (1, 0, 0));
    assert_eq!(stayer.expect_many(2).await, news(0..2));
}

#[tokio::test(start_paused = true)]
async fn a_stuck_subscriber_loses_messages_that_are_counted_and_the_others_lose_none() {
    let hasty = |member: ClusterBuilder| member.topics(Topics::default().subscriber_timeout(Duration::from_millis(50)));
    let members = Member::many(2, &Test::new(), hasty).await;
    let stuck = members[0].system().spawn(Props::new(|| Stuck).mailbox(Mailbox::bounded(4, Overflow::Wait))).unwrap();
    let _subscription = members[0].topic("news").subscribe(stuck).await.unwrap();
    let (mut probe, _subscription) = listen(&members[0]).await;

    assert_eq!(publish(&members[1], 0..10).await, (2, 6, 0));
    assert_eq!(publish(&members[1], 10..20).await, (2, 10, 0));
    assert_eq!(probe.expect_many(20).await, news(0..20));
    assert_eq!(members[0].dead_letters(SendError::Full), 16);
}

#[tokio::test(start_paused = true)]
async fn subscriptions_outlast_the_death_of_the_topics_member_but_for_those_on_it() {
    let mut members = Member::many(3, &Test::new(), with_topics).await;
    let host = take_host(&mut members);
    let _doomed = listen(&host).await;
    let (mut probe, _subscription) = listen(&members[0]).await;
    assert_eq!(publish(&members[1], 0..1).await, (2, 0, 0));

    drop(host);
    agree(&members).await;
    assert_eq!(publish(&members[1], 1..2).await, (1, 0, 0));
    assert_eq!(probe.expect_many(2).await, news(0..2));
}

#[tokio::test(start_paused = true)]
async fn nothing_is_lost_while_the_topic_is_handed_over() {
    let mut members = Member::many(3, &Test::new(), with_topics).await;
    let host = take_host(&mut members);
    let (mut probe, _subscription) = listen(&members[0]).await;
    let publishing = async {
        let mut number = 0;
        while members[1].membership().view().members.len() == 3 {
            assert_eq!(publish(&members[1], number..number + 1).await.0, 1);
            assert_eq!(probe.expect().await, News(number));
            number += 1;
            tick().await;
        }
    };
    tokio::join!(publishing, host.leave()).1.unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_member_that_has_died_is_reported_until_it_is_evicted() {
    let mut members = Member::many(2, &Test::new(), with_topics).await;
    let host = take_host(&mut members);
    let _doomed = listen(&members[0]).await;
    let _listener = listen(&host).await;
    drop(members);
    assert_eq!(publish(&host, 0..1).await, (1, 0, 1));
    until(|| host.membership().view().members.len() == 1).await;
    assert_eq!(publish(&host, 1..2).await, (1, 0, 0));
}

#[tokio::test(start_paused = true)]
async fn an_idle_topic_is_passivated_and_keeps_its_subscribers() {
    let topics = Topics::default().passivate_after(Duration::from_millis(20));
    let member = Member::start(&Test::new(), |member| member.topics(topics)).await;
    let (mut probe, _subscription) = listen(&member).await;
    until(|| member.activations().is_empty()).await;
    assert_eq!(publish(&member, 0..1).await, (1, 0, 0));
    assert_eq!(probe.expect().await, News(0));
}

#[tokio::test(start_paused = true)]
async fn virtual_subscribers_are_activated_and_stay_subscribed_until_they_unsubscribe() {
    let (configure, mut reports) = with_readers();
    let mut members = Member::many(3, &Test::new(), configure).await;
    let host = take_host(&mut members);
    let topic = members[0].topic::<News>("news");
    for number in (0..10).chain(0..10) {
        topic.subscribe_virtual::<ReaderMessage>(ReaderClient::KIND, &number.to_string()).await.unwrap();
    }
    let mut expect = async |readers: std::ops::Range<u32>, news| {
        let mut got = reports.expect_many(readers.len()).await;
        got.sort();
        assert_eq!(got, readers.map(|reader| (reader.to_string(), news)).collect::<Vec<_>>());
    };
    assert_eq!(publish(&members[0], 1..2).await, (10, 0, 0));
    expect(0..10, 1).await;

    topic.unsubscribe_virtual(ReaderClient::KIND, "0").await.unwrap();
    drop(host);
    agree(&members).await;
    assert_eq!(publish(&members[0], 2..3).await, (9, 0, 0));
    expect(1..10, 2).await;
}

#[tokio::test(start_paused = true)]
async fn a_stuck_virtual_subscriber_does_not_stop_the_topic() {
    let (configure, mut reports) = with_readers();
    let member = Member::start(&Test::new(), configure).await;
    for identity in ["stuck", "brisk"] {
        member.topic::<News>("news").subscribe_virtual::<ReaderMessage>(ReaderClient::KIND, identity).await.unwrap();
    }
    assert_eq!(publish(&member, 0..1).await, (2, 0, 0));
    let (_, dropped, _) = publish(&member, 1..20).await;
    assert!(dropped > 0);
    assert_eq!(member.system().metrics().dead_letters.values().sum::<u64>(), dropped);
    assert_eq!(reports.expect_many(20).await.last(), Some(&("brisk".to_owned(), 19)));
}

#[tokio::test(start_paused = true)]
async fn what_can_not_work_is_refused() {
    #[derive(Protocol)]
    enum Question {
        Why(Reply<u32>),
    }

    let provider = Test::new();
    let host = Member::start(&provider, with_topics).await;
    let outsider = Member::start(&provider, |member| member).await;
    let (topic, probe) = (outsider.topic::<News>("news"), Probe::new(outsider.system()));
    assert_eq!(topic.subscribe(probe.address()).await.unwrap_err(), SubscribeError::NotEnabled);
    assert_eq!(topic.subscribe_virtual::<News>("reader", "ada").await, Err(SubscribeError::NoJournal));
    assert_eq!(topic.subscribe_virtual::<Question>("a", "b").await, Err(SubscribeError::NotUnderstood("News".into())));
    let asked = host.topic("questions").publish(Question::Why(Reply::from_fn(drop))).await;
    assert_eq!(asked, Err(AskError::Undelivered(SendError::Unencodable)));
    assert_eq!(publish(&outsider, 0..1).await, (0, 0, 0));
}

#[tokio::test(start_paused = true)]
async fn a_topic_whose_name_is_too_long_for_the_journal_takes_plain_subscribers() {
    let (configure, _) = with_readers();
    let member = Member::start(&Test::new(), configure).await;
    let (topic, probe) = (member.topic(&"x".repeat(600)), Probe::new(member.system()));
    let _subscription = topic.subscribe(probe.address()).await.unwrap();
    assert_eq!(topic.publish(News(1)).await.unwrap().subscribers, 1);
    assert_eq!(topic.subscribe_virtual::<News>("Reader", "a").await, Err(SubscribeError::NoJournal));
}
