//! What publishers, topics and members say to each other.

use std::ops::AddAssign;

use serde::{Deserialize, Serialize};

use crate::remote::{Payload, Protocol};
use crate::{AskError, Reply};

/// The kind of topics. A member that lists it also takes deliveries.
pub(super) const KIND: &str = "$topic";

/// A member takes the deliveries of a topic under this prefix and the topic's name.
pub(super) const DELIVERIES: &str = "$subscribers/";

/// How many virtual actors may subscribe to one topic. Their names are stored in one piece, and travel with each batch.
pub const VIRTUAL_SUBSCRIBERS_MAX: usize = 1_000;

/// A virtual actor that subscribes: its kind and its identity.
pub(super) type Virtual = (String, String);

/// For a topic.
#[derive(Protocol)]
#[protocol(name = "quorate.Topic")]
pub(super) enum TopicMessage {
    Publish {
        batch: Vec<Payload>,
        reply: Reply<Published>,
    },
    /// The member with this id has a new subscriber. It is listed in the view with this number.
    Listen {
        member: String,
        view: u64,
        reply: Reply<()>,
    },
    Subscribe {
        subscriber: Virtual,
        reply: Reply<Result<(), Refusal>>,
    },
    Unsubscribe {
        subscriber: Virtual,
        reply: Reply<Result<(), Refusal>>,
    },
}

/// For a member.
#[derive(Protocol)]
#[protocol(name = "quorate.Subscribers")]
pub(super) enum MemberMessage {
    /// A batch for the member's own subscribers, and for these virtual actors.
    Deliver { batch: Vec<Payload>, virtuals: Vec<Virtual>, reply: Reply<Delivered> },
}

/// A member's answer to a batch.
#[derive(Serialize, Deserialize)]
pub(super) struct Delivered {
    pub(super) published: Published,
    /// Whether it has subscribers of its own. If not, it will say so when it gets one.
    pub(super) is_listening: bool,
}

/// Why a topic does not change its virtual subscribers.
#[derive(Serialize, Deserialize)]
pub(super) enum Refusal {
    NoJournal,
    TooMany,
}

/// What became of a batch.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Published {
    /// How many subscribers it was offered to.
    pub subscribers: u64,
    /// How many messages those did not take, all added up. Each is a dead letter on the subscriber's member.
    pub dropped: u64,
    /// How many members did not confirm it. Their subscribers are not counted above, and may or may not have it.
    pub members_missed: u64,
}

impl AddAssign for Published {
    fn add_assign(&mut self, other: Self) {
        self.subscribers = self.subscribers.saturating_add(other.subscribers);
        self.dropped = self.dropped.saturating_add(other.dropped);
        self.members_missed = self.members_missed.saturating_add(other.members_missed);
    }
}

/// Why a subscription was not made or ended.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum SubscribeError {
    /// This member was started without [`topics`](crate::cluster::ClusterBuilder::topics).
    #[error("this member takes no subscribers: start it with `.topics(..)`")]
    NotEnabled,
    /// The topic's member has no [journal](super::Topics::journal), or the topic's name is too long for one.
    #[error("a virtual actor can only subscribe if the topics have a journal")]
    NoJournal,
    /// The topic is at [`VIRTUAL_SUBSCRIBERS_MAX`], or their names fill what the journal takes.
    #[error("the topic has no room for more virtual subscribers; the limit is {VIRTUAL_SUBSCRIBERS_MAX}")]
    TooMany,
    /// The virtual actor's protocol lacks one of the topic's messages.
    #[error("the subscriber's protocol has no message with the wire name {0}")]
    NotUnderstood(String),
    /// The topic did not answer. The subscription of a virtual actor may have changed; it is safe to try again.
    #[error(transparent)]
    NoAnswer(#[from] AskError),
}

impl From<Refusal> for SubscribeError {
    fn from(refusal: Refusal) -> Self {
        match refusal {
            Refusal::NoJournal => Self::NoJournal,
            Refusal::TooMany => Self::TooMany,
        }
    }
}
