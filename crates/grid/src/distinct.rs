//! Reads the maps and sets of the library's own states.
//!
//! A new build can compare keys differently, so that two stored ones are equal. The standard collections would keep one
//! of them without a word. These fail instead, and the state is refused.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::hash::Hash;
use std::marker::PhantomData;

use indexmap::IndexMap;
use serde::de::{Error, MapAccess, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer};

/// For how many entries room is made in advance. The length may be damaged.
const RESERVED_MAX: usize = 1 << 16;

/// A collection that has each key once.
pub(crate) trait Distinct {
    type Item;

    fn with_room(len: usize) -> Self;

    /// Returns false if it had the key already.
    fn add(&mut self, item: Self::Item) -> bool;
}

/// Reads a collection that is stored as a map.
pub(crate) fn map<'de, C, K, V, D>(deserializer: D) -> Result<C, D::Error>
where
    C: Distinct<Item = (K, V)>,
    K: Deserialize<'de>,
    V: Deserialize<'de>,
    D: Deserializer<'de>,
{
    deserializer.deserialize_map(Entries(PhantomData))
}

/// Reads a collection that is stored as a list.
pub(crate) fn list<'de, C, D>(deserializer: D) -> Result<C, D::Error>
where
    C: Distinct<Item: Deserialize<'de>>,
    D: Deserializer<'de>,
{
    deserializer.deserialize_seq(Items(PhantomData))
}

fn collect<C: Distinct, E: Error>(
    len: Option<usize>,
    mut next: impl FnMut() -> Result<Option<C::Item>, E>,
) -> Result<C, E> {
    let mut collection = C::with_room(len.unwrap_or(0).min(RESERVED_MAX));
    while let Some(item) = next()? {
        if !collection.add(item) {
            return Err(E::custom("two keys have become equal"));
        }
    }
    Ok(collection)
}

struct Entries<C>(PhantomData<C>);

impl<'de, C: Distinct<Item = (K, V)>, K: Deserialize<'de>, V: Deserialize<'de>> Visitor<'de> for Entries<C> {
    type Value = C;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a map")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<C, A::Error> {
        collect(map.size_hint(), || map.next_entry())
    }
}

struct Items<C>(PhantomData<C>);

impl<'de, C: Distinct<Item: Deserialize<'de>>> Visitor<'de> for Items<C> {
    type Value = C;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a sequence")
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<C, A::Error> {
        collect(list.size_hint(), || list.next_element())
    }
}

impl<K: Ord, V> Distinct for BTreeMap<K, V> {
    type Item = (K, V);

    fn with_room(_: usize) -> Self {
        Self::new()
    }

    fn add(&mut self, (key, value): (K, V)) -> bool {
        self.insert(key, value).is_none()
    }
}

impl<K: Ord> Distinct for BTreeSet<K> {
    type Item = K;

    fn with_room(_: usize) -> Self {
        Self::new()
    }

    fn add(&mut self, key: K) -> bool {
        self.insert(key)
    }
}

impl<K: Hash + Eq, V> Distinct for IndexMap<K, V> {
    type Item = (K, V);

    fn with_room(len: usize) -> Self {
        Self::with_capacity(len)
    }

    fn add(&mut self, (key, value): (K, V)) -> bool {
        self.insert(key, value).is_none()
    }
}
