//! Refuses a key that an object has twice. Readers of JSON and HCL would keep only its last value.

use std::collections::BTreeSet;
use std::fmt;

use quorate_hcl::{Kind, Member, Object};
use serde::de::{Deserialize, Deserializer, Error, MapAccess, SeqAccess, Visitor};

/// How much of a key an error shows.
const KEY_CHARS_MAX: usize = 64;

/// The first member of a file that has replaced an earlier one.
pub(crate) fn in_hcl(object: &Object) -> Option<&Member> {
    fn below(value: &Kind) -> Option<&Member> {
        match value {
            Kind::Object(object) => in_hcl(object),
            Kind::List(items) => items.iter().find_map(|item| below(&item.kind)),
            _ => None,
        }
    }
    object.members.iter().find_map(|it| if it.earlier_line.is_some() { Some(it) } else { below(&it.value.kind) })
}

/// Any JSON without a repeated key.
pub(crate) struct NoRepeats;

impl<'de> Deserialize<'de> for NoRepeats {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(Self)
    }
}

macro_rules! scalars {
    ($($visit:ident($($type:ty)?)),*) => {$(
        fn $visit<E>(self $(, _: $type)?) -> Result<Self, E> {
            Ok(self)
        }
    )*};
}

impl<'de> Visitor<'de> for NoRepeats {
    type Value = Self;

    fn expecting(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str("any JSON")
    }

    scalars!(visit_unit(), visit_bool(bool), visit_i64(i64), visit_u64(u64), visit_f64(f64), visit_str(&str));

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<Self, A::Error> {
        while items.next_element::<Self>()?.is_some() {}
        Ok(self)
    }

    fn visit_map<A: MapAccess<'de>>(self, mut members: A) -> Result<Self, A::Error> {
        let mut keys = BTreeSet::new();
        while let Some((key, Self)) = members.next_entry::<String, Self>()? {
            if let Some(key) = keys.replace(key) {
                return Err(A::Error::custom(format_args!("'{key:.KEY_CHARS_MAX$}' is set twice")));
            }
        }
        Ok(self)
    }
}
