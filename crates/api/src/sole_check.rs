//! The field `Check` of a service, which is `None` exactly if it says nothing.
//!
//! Clients send `{}` or a whole struct of zero values for no check. `{"TTL": "0s"}` and `{"HTTP": ""}` decode to the same
//! fields, but their authors want a check, and without one the instance would pass. So those stay `Some`, and the agent
//! refuses them.

use std::fmt;

use serde::de::value::StrDeserializer;
use serde::de::{DeserializeSeed, MapAccess, Visitor};
use serde::ser::SerializeMap as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::Value;

use crate::check_definition::ServiceCheckDefinition;

/// The fields that say what is checked.
const TARGETS: [&str; 11] = [
    "HTTP",
    "TCP",
    "UDP",
    "GRPC",
    "H2PING",
    "Args",
    "ScriptArgs",
    "DockerContainerID",
    "OSService",
    "AliasNode",
    "AliasService",
];

/// The fields that are durations. A struct of zero values has the number 0 or `null` for each.
const DURATIONS: [&str; 4] = ["TTL", "Interval", "Timeout", "DeregisterCriticalServiceAfter"];

pub(crate) fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<Option<ServiceCheckDefinition>, D::Error> {
    Ok(Option::<Sole>::deserialize(from)?.and_then(|sole| sole.0))
}

pub(crate) fn serialize<S: Serializer>(check: &Option<ServiceCheckDefinition>, to: S) -> Result<S::Ok, S::Error> {
    if *check != Some(ServiceCheckDefinition::default()) {
        return check.serialize(to);
    }
    let mut map = to.serialize_map(Some(1))?;
    map.serialize_entry("TTL", "0s")?;
    map.end()
}

struct Sole(Option<ServiceCheckDefinition>);

impl<'de> Deserialize<'de> for Sole {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        let mut given = Given::default();
        let check = ServiceCheckDefinition::deserialize(Watched { inner: from, given: &mut given })?;
        let is_meant = given.is_any && given.zero_durations < DURATIONS.len();
        Ok(Self((is_meant || check != ServiceCheckDefinition::default()).then_some(check)))
    }
}

/// Which fields a check has, whatever their values.
#[derive(Default)]
struct Given {
    /// Whether it has a target or a duration.
    is_any: bool,
    /// How many durations are not texts.
    zero_durations: usize,
    /// Whether the key that was just read is that of a duration.
    is_next: bool,
}

/// Stands between the derived decoder and its input, and notes the fields that pass.
struct Watched<'a, T> {
    inner: T,
    given: &'a mut Given,
}

impl<'de, D: Deserializer<'de>> Deserializer<'de> for Watched<'_, D> {
    type Error = D::Error;

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        name: &'static str,
        fields: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, D::Error> {
        self.inner.deserialize_struct(name, fields, Watched { inner: visitor, given: self.given })
    }

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, D::Error> {
        self.inner.deserialize_any(visitor)
    }

    serde::forward_to_deserialize_any! {
        bool i8 i16 i32 i64 i128 u8 u16 u32 u64 u128 f32 f64 char str string bytes byte_buf option unit unit_struct
        newtype_struct seq tuple tuple_struct map enum identifier ignored_any
    }
}

impl<'de, V: Visitor<'de>> Visitor<'de> for Watched<'_, V> {
    type Value = V::Value;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.inner.expecting(f)
    }

    fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<V::Value, A::Error> {
        self.inner.visit_map(Watched { inner: map, given: self.given })
    }
}

impl<'de, A: MapAccess<'de>> MapAccess<'de> for Watched<'_, A> {
    type Error = A::Error;

    fn next_key_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<Option<S::Value>, A::Error> {
        let Some(key) = self.inner.next_key::<String>()? else { return Ok(None) };
        let plain = key.replace('_', "");
        let is_among = |names: &[&str]| names.iter().any(|name| name.eq_ignore_ascii_case(&plain));
        self.given.is_next = is_among(&DURATIONS);
        self.given.is_any |= self.given.is_next || is_among(&TARGETS);
        seed.deserialize(StrDeserializer::new(&key)).map(Some)
    }

    fn next_value_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<S::Value, A::Error> {
        if !self.given.is_next {
            return self.inner.next_value_seed(seed);
        }
        let Duration(duration) = self.inner.next_value()?;
        self.given.zero_durations += usize::from(!matches!(duration, Some(Value::String(_))));
        seed.deserialize(duration.unwrap_or_default()).map_err(serde::de::Error::custom)
    }
}

/// A duration as it was written.
#[derive(Deserialize)]
#[serde(transparent)]
struct Duration(#[serde(deserialize_with = "quorate_json::free_form::optional")] Option<Value>);
