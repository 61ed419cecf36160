//! Publish and subscribe across a cluster.
//!
//! ```
//! use quorate_actor::cluster::pubsub::Topics;
//! use quorate_actor::cluster::{Cluster, providers::Test};
//! use quorate_actor::remote::{Protocol, Remote};
//! use quorate_actor::{Actor, Context, Failure, Props, System};
//! use serde::{Deserialize, Serialize};
//!
//! #[derive(Protocol, Serialize, Deserialize)]
//! struct Headline(String);
//!
//! struct Reader;
//!
//! impl Actor for Reader {
//!     type Message = Headline;
//!
//!     async fn receive(&mut self, _: &mut Context<Self>, Headline(text): Headline) -> Result<(), Failure> {
//!         println!("{text}");
//!         Ok(())
//!     }
//! }
//!
//! # #[tokio::main(flavor = "current_thread")] async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! let system = System::new();
//! let remote = Remote::builder(&system).listen("127.0.0.1:0").start().await?;
//! let cluster = Cluster::builder(&remote, Test::new()).topics(Topics::default()).start().await?;
//!
//! let news = cluster.topic::<Headline>("news");
//! let _subscription = news.subscribe(system.spawn(Props::new(|| Reader))?).await?;
//! assert_eq!(news.publish(Headline("Man bites dog".into())).await?.subscribers, 1);
//! # Ok(()) }
//! ```
//!
//! A topic is a virtual actor. It sends each batch once to each member that has subscribers, however many those are,
//! and waits for the members' answers before it takes the next batch.
//!
//! # The promise
//!
//! - **At most once.** A topic keeps no messages, and repeats none. Only a [`Producer`] that retries can cause doubles.
//! - **In order.** All subscribers get the batches in the order in which the topic took them. There are two
//!   exceptions: a batch may arrive late if a member did not confirm it, or if a virtual subscriber is moving.
//! - **No silent loss.** [`Published`] says how many subscribers were reached, how many messages they dropped, and how
//!   many members did not answer. Each dropped message is also a [`DeadLetter`](crate::DeadLetter). A member that did
//!   not answer counts as one dead letter, or as one ask that timed out. Messages for a virtual subscriber that is
//!   moving are [held](ClusterBuilder::hold_timeout), and count as taken even if they become dead letters later.
//! - **A slow subscriber slows the topic, up to a point.** A batch waits for room in its mailbox for the
//!   [subscriber time-out](Topics::subscriber_timeout). Then that subscriber loses what does not fit, and stays
//!   subscribed. Give it a mailbox that [drops](crate::Overflow) if the topic must never wait for it.
//! - **Subscriptions outlast the topic's activation**, whether it was idle, has moved, or its member has died.
//!
//! | subscriber | the subscription is kept | it ends |
//! |---|---|---|
//! | [an actor](Topic::subscribe) | by the actor's member | when it is dropped, the actor ends, or the member goes |
//! | [a virtual actor](Topic::subscribe_virtual) | in the topics' [journal](Topics::journal) | when it is [ended](Topic::unsubscribe_virtual) |

mod actor;
mod messages;
mod producer;
mod subscribers;
mod topic;

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use self::actor::TopicActor;
use self::messages::{DELIVERIES, KIND};
pub use self::messages::{Published, SubscribeError, VIRTUAL_SUBSCRIBERS_MAX};
pub use self::producer::{Batching, OnError, PRODUCED_BYTES_MAX, ProduceError, Producer, Receipt};
pub(super) use self::subscribers::Subscribers;
pub use self::subscribers::TopicSubscription;
pub use self::topic::Topic;
use super::singleton::outlast_journal;
use super::{ClusterBuilder, Kind};
use crate::persistence::Journal;

/// The settings of a member's topics. Give all members the same.
#[derive(Clone)]
#[must_use]
pub struct Topics {
    journal: Option<Arc<dyn Journal>>,
    subscriber_timeout: Duration,
    passivate_after: Duration,
}

impl Default for Topics {
    fn default() -> Self {
        Self { journal: None, subscriber_timeout: Duration::from_secs(1), passivate_after: Duration::from_secs(60) }
    }
}

impl Topics {
    /// Keeps the subscriptions of virtual actors in this journal, which all members must share. Without one, only
    /// plain actors can subscribe. The streams are named `$topic/NAME`, so a topic whose name has more than 505
    /// bytes has no journal.
    pub fn journal(self, journal: Arc<dyn Journal>) -> Self {
        Self { journal: Some(journal), ..self }
    }

    /// Sets how long a batch waits for room in a subscriber's mailbox. The default is 1 s. Keep it well below the 5 s
    /// for which a publisher waits.
    pub fn subscriber_timeout(self, timeout: Duration) -> Self {
        Self { subscriber_timeout: timeout, ..self }
    }

    /// Sets how long an unused topic stays active. The default is a minute. Its first batch after that goes to all
    /// members.
    pub fn passivate_after(self, idle: Duration) -> Self {
        Self { passivate_after: idle, ..self }
    }
}

impl fmt::Debug for Topics {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Topics").field("subscriber_timeout", &self.subscriber_timeout).finish_non_exhaustive()
    }
}

impl ClusterBuilder {
    /// Lets this member host [topics](self) and take subscribers. A member that only publishes does not need it.
    pub fn topics(self, settings: Topics) -> Self {
        let Topics { subscriber_timeout, passivate_after, .. } = settings;
        let kind = Kind::new(KIND, move |activation| TopicActor::new(activation, &settings));
        // It may wait for its subscribers.
        let kind =
            kind.hang_timeout(subscriber_timeout.saturating_mul(2).saturating_add(super::kind::HANG_TIMEOUT_DEFAULT));
        self.kind(kind.passivate_after(passivate_after).props(outlast_journal)).service(move |cluster| {
            let member = cluster.clone();
            let take = move |_: &_, packet| member.0.subscribers.take(member.clone(), subscriber_timeout, packet);
            // It can't be taken: a node is a member of only one cluster at a time.
            cluster.remote().serve(DELIVERIES, take).ok()
        })
    }
}
