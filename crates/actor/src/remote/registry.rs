//! The one table of payload types, with the aliases and upgrades that let versions of a program differ.

use std::any::{TypeId, type_name};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;

use super::Remote;
use super::codec::{Codec, CodecError, Payload};
use super::name::Name;
use super::packet::Packet;
use super::protocol::{MessageType, PayloadType, Protocol};
use crate::{Delivery, Pid, SendError};

/// Hands a packet to a local actor of one message type.
pub(super) type Deliver = fn(&Remote, &Pid, &Packet) -> Delivery;

type Convert = Arc<dyn Fn(&Payload) -> Result<Payload, CodecError> + Send + Sync>;

/// The payload types that a node knows, and how it reads older ones.
///
/// [`Builder::protocol`](super::Builder::protocol) fills it, so you need one of your own only when a type has changed
/// in a way that its format does not absorb. Aliases and upgrades apply to messages and answers that arrive. They can
/// be chained. So first give the receivers the new version, and then the senders.
///
/// ```
/// use quorate_actor::remote::{Codec, Protocol, Registry};
///
/// #[derive(Protocol)]
/// enum Account {
///     #[protocol(name = "Account.Deposit.v2")]
///     Deposit(u64), // in cents
/// }
///
/// let mut registry = Registry::new();
/// registry.protocol::<Account>()?;
/// // The variant was once called `Pay`.
/// registry.alias("Account.Pay", "Account.Deposit")?;
/// // And it took euros.
/// let (old, new) = (Codec::message_pack("Account.Deposit"), Codec::message_pack("Account.Deposit.v2"));
/// registry.upgrade(old, new, |euros: f64| (euros * 100.0).round() as u64)?;
/// # Ok::<(), quorate_actor::remote::RegistryError>(())
/// ```
#[derive(Clone, Default)]
pub struct Registry {
    types: BTreeMap<Name, PayloadType>,
    /// By the old name: the new name, and the way there.
    upgrades: BTreeMap<Name, (Name, Convert)>,
    protocols: BTreeMap<TypeId, Deliver>,
}

/// Why something was not registered. The registry is unchanged.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum RegistryError {
    /// One wire name would stand for two Rust types.
    #[error("the wire name {0} stands for both {1} and {2}; rename one with #[protocol(name = \"..\")]")]
    Conflict(Name, &'static str, &'static str),
    /// Two messages of one protocol have the same wire name.
    #[error("two messages of {1} have the wire name {0}; rename one with #[protocol(name = \"..\")]")]
    Ambiguous(Name, &'static str),
    /// A name would be both current and old, or old twice over.
    #[error("the wire name {0} is both replaced by an alias or an upgrade, and used for something else")]
    Replaced(Name),
    /// Aliases and upgrades would lead in a circle.
    #[error("the aliases and upgrades of {0} lead back to it")]
    Circle(Name),
}

impl Registry {
    /// An empty registry.
    pub fn new() -> Self {
        Self::default()
    }

    /// Adds the payloads and answers of a protocol. Other nodes can then reach every actor with this message type.
    /// Adding it again changes nothing.
    pub fn protocol<M: Protocol>(&mut self) -> Result<(), RegistryError> {
        self.add_types(type_name::<M>(), M::message_types())?;
        self.protocols.insert(TypeId::of::<M>(), |remote, pid, packet| match pid.address::<M>() {
            Some(address) => remote.decode_and_send(&address, packet),
            None => Delivery::done(Err(remote.refuse(packet.clone(), SendError::Undecodable))),
        });
        Ok(())
    }

    fn add_types(&mut self, protocol: &'static str, messages: Vec<MessageType>) -> Result<(), RegistryError> {
        let mut types = self.types.clone();
        let mut names = BTreeSet::new();
        for message in messages {
            if !names.insert(message.payload.name.clone()) {
                return Err(RegistryError::Ambiguous(message.payload.name, protocol));
            }
            for new in [message.payload].into_iter().chain(message.answer) {
                let known = types.entry(new.name.clone()).or_insert_with(|| new.clone());
                if known.id != new.id {
                    return Err(RegistryError::Conflict(new.name, known.rust_type, new.rust_type));
                }
                if self.upgrades.contains_key(&new.name) {
                    return Err(RegistryError::Replaced(new.name));
                }
            }
        }
        self.types = types;
        Ok(())
    }

    /// Reads a payload with the name `old` as if it had the name `new`.
    pub fn alias(&mut self, old: impl Into<Name>, new: impl Into<Name>) -> Result<(), RegistryError> {
        let new = new.into();
        let type_name = new.clone();
        self.replace(old.into(), new, Arc::new(move |old| Ok(Payload { type_name: type_name.clone(), ..old.clone() })))
    }

    /// Reads a payload of the type `old`, and converts it to the type `new`.
    pub fn upgrade<Old: 'static, New: 'static>(
        &mut self,
        old: Codec<Old>,
        new: Codec<New>,
        convert: impl Fn(Old) -> New + Send + Sync + 'static,
    ) -> Result<(), RegistryError> {
        let from = old.name().clone();
        let to = new.name().clone();
        self.replace(from, to, Arc::new(move |payload| new.encode(&convert(old.decode(payload)?))))
    }

    fn replace(&mut self, old: Name, new: Name, convert: Convert) -> Result<(), RegistryError> {
        if self.types.contains_key(&old) || self.upgrades.contains_key(&old) {
            return Err(RegistryError::Replaced(old));
        }
        let mut chain = std::iter::successors(Some(&new), |name| self.upgrades.get(*name).map(|(next, _)| next));
        if chain.any(|name| *name == old) {
            return Err(RegistryError::Circle(old));
        }
        self.upgrades.insert(old, (new, convert));
        Ok(())
    }

    /// The current payload types, sorted by name.
    pub fn types(&self) -> impl Iterator<Item = &PayloadType> {
        self.types.values()
    }

    pub(super) fn has_upgrades(&self) -> bool {
        !self.upgrades.is_empty()
    }

    pub(super) fn deliverer(&self, message_type: TypeId) -> Option<Deliver> {
        self.protocols.get(&message_type).copied()
    }
}

impl Remote {
    /// Adds a protocol after the start, as [`Builder::protocol`](super::Builder::protocol) does before it.
    pub fn register<M: Protocol>(&self) -> Result<(), RegistryError> {
        self.change_tables(|tables| tables.registry.protocol::<M>())
    }

    /// The payload in its current version, or `None` if it is in that already.
    #[inline]
    pub(crate) fn upgraded(&self, payload: &Payload) -> Result<Option<Payload>, CodecError> {
        if !self.0.has_upgrades {
            return Ok(None);
        }
        let step = |name: &Name| self.tables().registry.upgrades.get(name).map(|(_, convert)| convert.clone());
        let mut upgraded = None;
        while let Some(convert) = step(&upgraded.as_ref().unwrap_or(payload).type_name) {
            upgraded = Some(convert(upgraded.as_ref().unwrap_or(payload))?);
        }
        Ok(upgraded)
    }
}

impl fmt::Debug for Registry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Registry").field("types", &self.types.keys()).field("old", &self.upgrades.keys()).finish()
    }
}
