//! How a router chooses.

use std::fmt;
use std::hash::{DefaultHasher, Hash, Hasher as _};
use std::sync::Arc;

use crate::envelope::Envelope;

/// Which routee gets a message.
pub struct Routing<M>(pub(super) Rule<M>);

pub(super) enum Rule<M> {
    RoundRobin,
    Random,
    ConsistentHash(Arc<dyn Fn(&M) -> u64 + Send + Sync>),
    Broadcast(fn(&Envelope<M>) -> Envelope<M>),
}

impl<M> Routing<M> {
    /// Each in turn.
    pub fn round_robin() -> Self {
        Self(Rule::RoundRobin)
    }

    /// Any one, by [`System::random`](crate::System::random).
    pub fn random() -> Self {
        Self(Rule::Random)
    }

    /// One routee for all messages with the same key.
    ///
    /// A routee that leaves gives up only its own keys, and one that joins takes an even share from the others. Groups
    /// of the same remote routees agree on all nodes that run the same build of a program.
    ///
    /// ```
    /// # use quorate_actor::router::Routing;
    /// struct Order { customer: String, item: u32 }
    ///
    /// let by_customer = Routing::consistent_hash(|order: &Order| &order.customer);
    /// ```
    pub fn consistent_hash<K: Hash + ?Sized>(key: impl Fn(&M) -> &K + Send + Sync + 'static) -> Self {
        Self(Rule::ConsistentHash(Arc::new(move |message| hash(key(message)))))
    }

    /// All of them. Those with room get the message at once, and the sender waits for the others. If any fail, the
    /// sender gets one of the errors.
    pub fn broadcast() -> Self
    where
        M: Clone,
    {
        Self(Rule::Broadcast(Envelope::clone))
    }
}

/// Hashes a key. The result is the same in each run of a program.
pub(super) fn hash<K: Hash + ?Sized>(key: &K) -> u64 {
    let mut hasher = DefaultHasher::new();
    key.hash(&mut hasher);
    hasher.finish()
}

/// Rendezvous hashing: a key belongs to the routee with the highest score. Both numbers are hashes already, so one wide
/// multiplication by an odd constant mixes them well enough.
pub(super) fn score(key: u64, routee: u64) -> u64 {
    let product = u128::from(key ^ routee) * 0x9e37_79b9_7f4a_7c15;
    (product >> 64) as u64 ^ product as u64
}

impl<M> Clone for Routing<M> {
    fn clone(&self) -> Self {
        Self(match &self.0 {
            Rule::RoundRobin => Rule::RoundRobin,
            Rule::Random => Rule::Random,
            Rule::ConsistentHash(key) => Rule::ConsistentHash(key.clone()),
            Rule::Broadcast(copy) => Rule::Broadcast(*copy),
        })
    }
}

impl<M> fmt::Debug for Routing<M> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self.0 {
            Rule::RoundRobin => "RoundRobin",
            Rule::Random => "Random",
            Rule::ConsistentHash(_) => "ConsistentHash",
            Rule::Broadcast(_) => "Broadcast",
        })
    }
}
