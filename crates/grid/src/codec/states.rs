//! How a portable state becomes bytes, and which bytes of earlier builds it can be made from.

use std::collections::BTreeMap;
use std::hash::Hash;
use std::sync::{Arc, Mutex};

use bytes::Bytes;
use quorate_actor::encoding;
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::link::AnyState;
use crate::lock;
use crate::state_map::StateMap;
use crate::state_map::changes::{Stamp, Steps};

/// That of a state without [`version`](crate::State::version).
pub(crate) const FIRST_VERSION: u32 = 1;

pub(crate) struct StateCodec {
    pub(crate) version: u32,
    pub(crate) write: fn(&AnyState) -> Result<Vec<u8>, String>,
    pub(crate) read: Read,
    /// By the version that they read.
    pub(crate) migrations: BTreeMap<u32, Read>,
    pub(crate) earlier_paths: Vec<String>,
    /// Only for an incremental state.
    pub(crate) as_map: Option<fn(&AnyState) -> &dyn TrackedMap>,
}

/// A state as it is stored.
pub(crate) enum Encoded {
    Whole(Bytes),
    /// Those of a [`StateMap`], the oldest first.
    Patches(Vec<Bytes>),
}

pub(crate) struct Decoded<S> {
    pub(crate) value: S,
    /// A field that the bytes have and the type lacks.
    pub(crate) unread_field: Option<String>,
}

pub(crate) type Read = Box<dyn Fn(&Encoded) -> Result<Decoded<AnyState>, String> + Send + Sync>;

/// Encodes a copy of some data, on any thread.
pub(crate) type Encode = Box<dyn FnOnce() -> Result<Vec<u8>, String> + Send>;

impl StateCodec {
    pub(crate) fn of<S: Serialize + DeserializeOwned + Send + 'static>() -> Self {
        Self {
            version: FIRST_VERSION,
            write: |state| encoding::encode(&*lock(typed::<S>(state))).map_err(|error| error.to_string()),
            read: reader(read_whole::<S>, |state| state),
            migrations: BTreeMap::new(),
            earlier_paths: Vec::new(),
            as_map: None,
        }
    }
}

pub(crate) fn typed<S: 'static>(state: &AnyState) -> &Mutex<S> {
    state.downcast_ref().expect("a state has one type")
}

pub(crate) fn reader<Old: 'static, S: Send + 'static>(
    read: fn(&Encoded) -> Result<Decoded<Old>, String>,
    convert: impl Fn(Old) -> S + Send + Sync + 'static,
) -> Read {
    Box::new(move |encoded| {
        let Decoded { value, unread_field } = read(encoded)?;
        Ok(Decoded { value: Arc::new(Mutex::new(convert(value))) as AnyState, unread_field })
    })
}

pub(crate) fn read_whole<S: Serialize + DeserializeOwned>(encoded: &Encoded) -> Result<Decoded<S>, String> {
    match encoded {
        Encoded::Whole(bytes) => decode(bytes),
        Encoded::Patches(_) => Err("it was stored incrementally; use `incremental` or `migrate_map`".into()),
    }
}

pub(crate) fn read_map<K, V>(encoded: &Encoded) -> Result<Decoded<StateMap<K, V>>, String>
where
    K: Serialize + DeserializeOwned + Hash + Eq,
    V: Serialize + DeserializeOwned,
{
    let Encoded::Patches(encoded) = encoded else { return read_whole(encoded) };
    let mut patches = Vec::new();
    let mut unread_field = None;
    for bytes in encoded {
        let patch = decode(bytes)?;
        unread_field = unread_field.or(patch.unread_field);
        patches.push(patch.value);
    }
    let value = StateMap::from_patches(patches).ok_or("entries are missing, or two keys have become equal")?;
    Ok(Decoded { value, unread_field })
}

fn decode<S: Serialize + DeserializeOwned>(bytes: &[u8]) -> Result<Decoded<S>, String> {
    let (value, unread_field) = encoding::decode_stored(bytes).map_err(|error| error.to_string())?;
    Ok(Decoded { value, unread_field })
}

/// A state that is a [`StateMap`], without its types.
pub(crate) trait TrackedMap {
    fn entries(&self) -> usize;
    fn stamp(&self) -> Stamp;
    fn changed_since(&self, stamp: Stamp) -> Option<usize>;
    fn patch(&self, steps: Steps) -> Encode;
}

impl<K, V> TrackedMap for Mutex<StateMap<K, V>>
where
    K: Serialize + DeserializeOwned + Clone + Send + 'static,
    V: Serialize + DeserializeOwned + Clone + Send + 'static,
{
    fn entries(&self) -> usize {
        lock(self).len()
    }

    fn stamp(&self) -> Stamp {
        lock(self).stamp()
    }

    fn changed_since(&self, stamp: Stamp) -> Option<usize> {
        lock(self).changed_since(stamp)
    }

    fn patch(&self, steps: Steps) -> Encode {
        let patch = lock(self).patch(steps);
        Box::new(move || encoding::encode(&patch).map_err(|error| error.to_string()))
    }
}
