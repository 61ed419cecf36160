//! Marks the contacts whose signals may leave their process.

use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher, Hash};

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::Contact;
use super::weights::encoded_len;
use crate::codec::{Key, NewCoder, protobuf_coder, serde_coder};
use crate::slots::Slots;
use crate::value::Value;

impl<T: Value> Contact<'_, T> {
    /// Lets the signals on this input or output cross between [hosts](crate::hosts), as MessagePack. Either all inputs
    /// and outputs of a system cross, or none does.
    ///
    /// Fields are written with their names. So a build may add one, if it has a `#[serde(default)]`.
    ///
    /// A value [arrives as it was sent](quorate_actor::encoding). One that would not becomes an error at its sender.
    #[must_use]
    pub fn crosses(self) -> Self
    where
        T: Serialize + DeserializeOwned,
    {
        self.crosses_with(serde_coder::<T>, false).weighed_by_default(encoded_len)
    }

    /// Like [`crosses`](Self::crosses), as Protocol Buffers.
    #[must_use]
    pub fn crosses_as_protobuf(self) -> Self
    where
        T: prost::Message + Default,
    {
        self.crosses_with(protobuf_coder::<T>, true).weighed_by_default(T::encoded_len)
    }

    /// Gives the signals on this input a key. If its subsystem has several instances, a descriptor can then
    /// [spread them by key](crate::deployment::Spread::Key). The input must also [cross](Self::crosses).
    #[must_use]
    pub fn keyed_by<K: Hash>(self, key: impl Fn(&T) -> K + Send + Sync + 'static) -> Self {
        let hash: Key = Box::new(move |slots, owner, slot| {
            // Unlike `RandomState`, this gives the same hash in each process.
            BuildHasherDefault::<DefaultHasher>::new().hash_one(key(Slots::<T>::of(slots).get(owner, slot)))
        });
        let draft = &mut *self.builder.0.borrow_mut();
        draft.schema.contacts[self.position].is_keyed = true;
        draft.code.codecs.keys.insert(self.position, hash);
        self
    }

    fn crosses_with(self, coder: NewCoder, is_protobuf: bool) -> Self {
        let draft = &mut *self.builder.0.borrow_mut();
        draft.schema.contacts[self.position].crosses = true;
        draft.schema.contacts[self.position].is_protobuf = is_protobuf;
        draft.code.codecs.contacts.insert(self.position, coder);
        self
    }
}
