//! What several wire types share: when to leave a field out, and durations as clients write them.

use quorate_base::duration::GoDuration;
use serde::de::{Deserializer, Error, Visitor};

/// Whether a number is left out.
pub(crate) fn is_zero<N: Default + PartialEq>(number: &N) -> bool {
    *number == N::default()
}

/// Whether a flag is left out.
pub(crate) fn is_false(flag: &bool) -> bool {
    !flag
}

/// Whether a text is left out.
pub(crate) fn is_empty(text: &str) -> bool {
    text.is_empty()
}

/// What a client may write for a duration.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum DurationInput {
    /// `null`. Stored data may also have a type of JSON that is no duration.
    Absent,
    /// A number; its unit depends on the field.
    Number(f64),
    /// Go's format, `"15.0s"`.
    Text(GoDuration),
}

impl DurationInput {
    /// The duration, with numbers as nanoseconds, like Go's own decoder. Zero if absent.
    pub(crate) fn nanoseconds(self) -> GoDuration {
        match self {
            Self::Absent => GoDuration(0),
            // Converting a float that does not fit saturates here, and is undefined in Go.
            Self::Number(number) => GoDuration(number as i64),
            Self::Text(duration) => duration,
        }
    }
}

impl<'de> serde::Deserialize<'de> for DurationInput {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_newtype_struct(crate::go_json::DURATION, DurationVisitor)
    }
}

struct DurationVisitor;

impl<'de> Visitor<'de> for DurationVisitor {
    type Value = DurationInput;

    fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("a duration")
    }

    fn visit_newtype_struct<D: Deserializer<'de>>(self, deserializer: D) -> Result<DurationInput, D::Error> {
        deserializer.deserialize_any(self)
    }

    fn visit_str<E: Error>(self, text: &str) -> Result<DurationInput, E> {
        GoDuration::parse(text).map(DurationInput::Text).map_err(E::custom)
    }

    fn visit_f64<E: Error>(self, number: f64) -> Result<DurationInput, E> {
        Ok(DurationInput::Number(number))
    }

    fn visit_i64<E: Error>(self, number: i64) -> Result<DurationInput, E> {
        Ok(DurationInput::Number(number as f64))
    }

    fn visit_u64<E: Error>(self, number: u64) -> Result<DurationInput, E> {
        Ok(DurationInput::Number(number as f64))
    }

    fn visit_bool<E: Error>(self, _: bool) -> Result<DurationInput, E> {
        Ok(DurationInput::Absent)
    }

    fn visit_unit<E: Error>(self) -> Result<DurationInput, E> {
        Ok(DurationInput::Absent)
    }

    fn visit_seq<A: serde::de::SeqAccess<'de>>(self, mut list: A) -> Result<DurationInput, A::Error> {
        while list.next_element::<serde::de::IgnoredAny>()?.is_some() {}
        Ok(DurationInput::Absent)
    }

    fn visit_map<A: serde::de::MapAccess<'de>>(self, mut map: A) -> Result<DurationInput, A::Error> {
        while map.next_entry::<serde::de::IgnoredAny, serde::de::IgnoredAny>()?.is_some() {}
        Ok(DurationInput::Absent)
    }
}

/// A field that accepts nanoseconds or Go's format.
pub(crate) fn duration<'de, D: Deserializer<'de>>(deserializer: D) -> Result<GoDuration, D::Error> {
    <DurationInput as serde::Deserialize>::deserialize(deserializer).map(DurationInput::nanoseconds)
}

/// A field that accepts nanoseconds or Go's format, and is a duration in Go's client too. There, other types of JSON
/// are errors.
pub(crate) fn readable_duration<'de, D: Deserializer<'de>>(deserializer: D) -> Result<GoDuration, D::Error> {
    struct Readable;

    impl Visitor<'_> for Readable {
        type Value = GoDuration;

        fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
            f.write_str("a duration")
        }

        fn visit_str<E: Error>(self, text: &str) -> Result<GoDuration, E> {
            GoDuration::parse(text).map_err(E::custom)
        }

        fn visit_f64<E: Error>(self, number: f64) -> Result<GoDuration, E> {
            Ok(DurationInput::Number(number).nanoseconds())
        }

        fn visit_i64<E: Error>(self, number: i64) -> Result<GoDuration, E> {
            Ok(GoDuration(number))
        }

        fn visit_u64<E: Error>(self, number: u64) -> Result<GoDuration, E> {
            Ok(GoDuration(i64::try_from(number).unwrap_or(i64::MAX)))
        }

        fn visit_unit<E: Error>(self) -> Result<GoDuration, E> {
            Ok(GoDuration(0))
        }
    }

    deserializer.deserialize_any(Readable)
}

/// Writes a duration in Go's format.
pub(crate) fn duration_text<S: serde::Serializer>(duration: &GoDuration, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_str(duration)
}

/// Writes a duration as a number of nanoseconds.
pub(crate) fn duration_ns<S: serde::Serializer>(duration: &GoDuration, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_i64(duration.0)
}
