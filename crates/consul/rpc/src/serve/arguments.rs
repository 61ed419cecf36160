//! Reads the fields of a call into the types that its handler takes, and refuses fields that nobody reads.

use std::collections::BTreeMap;

use quorate_archive::structs::{Wire, field, is_set, to_json};
use quorate_base::msgpack::Value;
use quorate_protocol::{FilterText, NODE_META_MAX, NodeMeta, Refusal};
use quorate_state::{Autopilot, Key, Node, Secret, parse_id};
use serde_json::Value as Json;
use uuid::Uuid;

/// The fields that archives have, but the calls of Consul 1.13 don't. They are refused like unknown ones.
const NEWER_FIELDS: [&str; 7] = ["Locality", "Ports", "AI", "Peer", "TemplatedPolicies", "TokenNameFormat", "BindVars"];

/// The type of a field. As in Go, one that is absent has its zero value.
pub(crate) trait Argument<'a>: Sized {
    fn parse(value: &'a Value<'a>, name: &str) -> Result<Self, Refusal>;
}

/// Reads one field of a struct.
pub(crate) fn argument<'a, T: Argument<'a>>(of: &'a Value<'a>, name: &str) -> Result<T, Refusal> {
    T::parse(field(of, name), name)
}

/// Declares structs that are read from Consul's. In a `closed` one all other fields must be empty. In an `open` one they
/// are checked elsewhere, or concern only the agent.
macro_rules! arguments {
    ($(
        $(#[$about:meta])*
        $visibility:vis $mode:ident struct $name:ident$(<$life:lifetime>)? {
            $($(#[$doc:meta])* $field:ident: $type:ty = $key:literal,)*
        }
    )*) => {$(
        $(#[$about])*
        $visibility struct $name$(<$life>)? {
            $($(#[$doc])* $visibility $field: $type,)*
        }

        impl<'a> $name$(<$life>)? {
            $visibility fn has(name: &[u8]) -> bool {
                [$($key.as_bytes()),*].contains(&name)
            }
        }

        impl<'a> $crate::serve::arguments::Argument<'a> for $name$(<$life>)? {
            fn parse(value: &'a quorate_base::msgpack::Value<'a>, _: &str) -> Result<Self, quorate_protocol::Refusal> {
                if stringify!($mode) != "open" {
                    $crate::serve::arguments::only_known(value, &Self::has)?;
                }
                Ok(Self { $($field: $crate::serve::arguments::argument(value, $key)?,)* })
            }
        }
    )*};
}
pub(crate) use arguments;

/// Implements [`Argument`] for each type.
macro_rules! parsers {
    ($it:ident; $($type:ty => $body:expr,)*) => {$(
        impl<'a> Argument<'a> for $type {
            fn parse($it: &'a Value<'a>, _: &str) -> Result<Self, Refusal> {
                Ok($body)
            }
        }
    )*};
}

parsers! { it;
    bool => it.is_true(),
    u64 => it.unsigned(),
    String => it.text(),
    Box<str> => it.text().into(),
    &'a [u8] => it.bytes(),
    Key => it.bytes().into(),
    FilterText => FilterText::new(it.bytes()),
    Json => to_json(it),
    Secret => Wire::read(it),
    BTreeMap<String, String> => Wire::read(it),
    Autopilot => Wire::read(it),
    Node => Wire::read(it),
    NodeMeta => refuse_many("pairs of node metadata", it.fields().count(), NODE_META_MAX).map(|()| Self(Wire::read(it)))?,
    // For a handler that must check something before it reads them.
    &'a Value<'a> => it,
    &'a [Value<'a>] => it.items(),
}

impl<'a, T: Argument<'a>> Argument<'a> for Option<T> {
    fn parse(value: &'a Value<'a>, name: &str) -> Result<Self, Refusal> {
        (*value != Value::Nil).then(|| T::parse(value, name)).transpose()
    }
}

impl<'a, T: Argument<'a>> Argument<'a> for Vec<T> {
    fn parse(value: &'a Value<'a>, name: &str) -> Result<Self, Refusal> {
        value.items().iter().map(|item| T::parse(item, name)).collect()
    }
}

/// It is only read from lists.
impl Argument<'_> for Uuid {
    fn parse(value: &Value<'_>, name: &str) -> Result<Self, Refusal> {
        parse_id(&value.text()).ok_or_else(|| Refusal::Rejected(format!("{name} may only contain UUIDs")))
    }
}

/// A namespace or a partition. Any but the default is refused.
pub(crate) struct OnlyDefault;

impl Argument<'_> for OnlyDefault {
    fn parse(value: &Value<'_>, name: &str) -> Result<Self, Refusal> {
        let is_default = ["", "default", "*"].contains(&&*value.text().to_lowercase());
        let refusal = || Refusal::Rejected(format!("Invalid {name}: Namespaces is a Consul Enterprise feature"));
        is_default.then_some(Self).ok_or_else(refusal)
    }
}

/// Refuses a struct in which an unknown field is set.
pub(crate) fn only_known(of: &Value<'_>, is_known: &dyn Fn(&[u8]) -> bool) -> Result<(), Refusal> {
    let Some((name, _)) = of.fields().find(|(name, value)| is_set(value) && !is_known(name)) else { return Ok(()) };
    Err(Refusal::UnknownField(String::from_utf8_lossy(name).into_owned()))
}

/// Refuses a stored record in which a field is set that is neither in its table nor among `others`.
pub(crate) fn only_stored(of: &Value<'_>, has: fn(&[u8]) -> bool, others: &[&str]) -> Result<(), Refusal> {
    only_known(of, &|name| is_stored(has, name) || is_among(others, name))
}

/// Whether a record's table has a field that calls may set.
pub(crate) fn is_stored(has: fn(&[u8]) -> bool, name: &[u8]) -> bool {
    has(name) && !is_among(&NEWER_FIELDS, name)
}

pub(crate) fn is_among(names: &[&str], name: &[u8]) -> bool {
    names.iter().any(|it| it.as_bytes() == name)
}

/// Refuses a struct in which any other field is set.
pub(crate) fn only_fields(of: &Value<'_>, known: &[&str]) -> Result<(), Refusal> {
    only_known(of, &|name| is_among(known, name))
}

/// A copy of a struct in which one field has this value.
pub(crate) fn with_field<'a>(of: &Value<'a>, name: &'static str, value: Value<'a>) -> Value<'a> {
    let others = of.fields().filter(|(key, _)| *key != name.as_bytes()).map(|(key, value)| (key, value.clone()));
    Value::Map(others.chain([(name.as_bytes(), value)]).map(|(key, value)| (Value::Bytes(key), value)).collect())
}

/// Refuses an empty text. The error calls it `what`.
pub(crate) fn required(text: Box<str>, what: &str) -> Result<Box<str>, Refusal> {
    if text.is_empty() { Err(Refusal::Rejected(format!("Must provide {what}"))) } else { Ok(text) }
}

pub(crate) fn refuse_many(what: &str, count: usize, most: usize) -> Result<(), Refusal> {
    if count > most {
        return Err(Refusal::Rejected(format!("{count} {what} were given; the limit is {most}")));
    }
    Ok(())
}
