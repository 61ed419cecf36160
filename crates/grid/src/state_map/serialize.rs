//! A [`StateMap`] is serialized as a map, in its order.

use std::hash::Hash;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::StateMap;
use crate::distinct;

impl<K: Serialize, V: Serialize> Serialize for StateMap<K, V> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_map(&self.entries)
    }
}

impl<'de, K: Deserialize<'de> + Hash + Eq, V: Deserialize<'de>> Deserialize<'de> for StateMap<K, V> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        distinct::map(deserializer).map(Self::untracked)
    }
}
