//! The handle of a topic, for publishers and subscribers.

use std::fmt;
use std::marker::PhantomData;

use super::messages::{KIND, Published, SubscribeError, TopicMessage};
use super::subscribers::TopicSubscription;
use crate::cluster::Cluster;
use crate::remote::{MessageType, Name, Payload, Protocol};
use crate::{Address, AskError, Envelope, SendError};

/// A topic whose messages have the type `T`. It is cheap to clone. The [module](super) has an example.
pub struct Topic<T> {
    pub(super) cluster: Cluster,
    name: Name,
    /// What dead letters name as their target.
    pub(super) target: Name,
    pub(super) address: Address<TopicMessage>,
    message_type: PhantomData<fn(T)>,
}

impl Cluster {
    /// The topic with this name. It needs no creating.
    pub fn topic<T: Protocol>(&self, name: &str) -> Topic<T> {
        let address = self.address(KIND, name);
        let target = format!("{KIND}/{name}").into();
        Topic { cluster: self.clone(), name: name.into(), target, address, message_type: PhantomData }
    }
}

impl<T: Protocol> Topic<T> {
    /// Its name.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Publishes one message, and waits until the subscribers have it in their mailboxes.
    ///
    /// After [`AskError::Undelivered`] nobody has it, unless the connection was lost. After any other error, some may.
    pub async fn publish(&self, message: T) -> Result<Published, AskError> {
        self.publish_all([message]).await
    }

    /// Publishes messages as one batch, which costs little more than one message does. The batch must fit into one
    /// message between nodes. A [`Producer`](super::Producer) makes batches for you.
    pub async fn publish_all(&self, messages: impl IntoIterator<Item = T>) -> Result<Published, AskError> {
        let batch = messages.into_iter().map(|message| self.encode(message)).collect::<Result<_, _>>()?;
        self.address.ask(|reply| TopicMessage::Publish { batch, reply }).await
    }

    /// Subscribes an actor of this member. It gets each message that is published after this has returned.
    ///
    /// If the actor takes other messages too, [`adapt`](Address::adapt) its address.
    pub async fn subscribe(&self, subscriber: Address<T>) -> Result<TopicSubscription, SubscribeError> {
        let standing = self.cluster.membership().standing().borrow().clone();
        if !standing.me.kinds.iter().any(|kind| kind == KIND) {
            return Err(SubscribeError::NotEnabled);
        }
        let subscription = self.cluster.0.subscribers.add(&self.cluster, &self.name, subscriber);
        let member = standing.me.id;
        let view = standing.view.number;
        self.address.ask(|reply| TopicMessage::Listen { member, view, reply }).await?;
        Ok(subscription)
    }

    /// Subscribes a virtual actor whose message type is `M`, until it is [unsubscribed](Self::unsubscribe_virtual). A
    /// message of the topic activates it. Subscribing twice is the same as once.
    ///
    /// `M` must know the topic's messages by their wire names: it is `T`, or it has a variant such as
    /// `#[protocol(name = "Order")] Order(Order)`.
    pub async fn subscribe_virtual<M: Protocol>(&self, kind: &str, identity: &str) -> Result<(), SubscribeError> {
        let known = M::message_types();
        let is_unknown = |wanted: &MessageType| known.iter().all(|known| known.payload.name != wanted.payload.name);
        if let Some(unknown) = T::message_types().into_iter().find(is_unknown) {
            return Err(SubscribeError::NotUnderstood(unknown.payload.name.to_string()));
        }
        let subscriber = (kind.to_owned(), identity.to_owned());
        Ok(self.address.ask(|reply| TopicMessage::Subscribe { subscriber, reply }).await??)
    }

    /// Ends the subscription of a virtual actor. It is no error if there is none.
    pub async fn unsubscribe_virtual(&self, kind: &str, identity: &str) -> Result<(), SubscribeError> {
        let subscriber = (kind.to_owned(), identity.to_owned());
        Ok(self.address.ask(|reply| TopicMessage::Unsubscribe { subscriber, reply }).await??)
    }

    /// A message that can't be encoded is a dead letter. So is a request, since many can't share one reply.
    pub(super) fn encode(&self, message: T) -> Result<Payload, SendError> {
        let remote = self.cluster.remote();
        let packet = remote.encode(&self.target, Envelope::new(message))?;
        if packet.reply_to.is_some() { Err(remote.refuse(packet, SendError::Unencodable)) } else { Ok(packet.payload) }
    }
}

impl<T> Clone for Topic<T> {
    fn clone(&self) -> Self {
        let name = self.name.clone();
        let target = self.target.clone();
        Self { cluster: self.cluster.clone(), name, target, address: self.address.clone(), message_type: PhantomData }
    }
}

impl<T> fmt::Debug for Topic<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Topic({})", self.name)
    }
}
