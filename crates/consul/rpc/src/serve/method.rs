//! What a method is: a name, the fields that it knows, and a handler.

use quorate_base::msgpack::Value;
use quorate_protocol::{BoxFuture, Refusal};

use super::arguments::{is_among, is_stored, only_known};
use super::context::{Context, Envelope, Outcome};

/// The fields that any arguments may have, besides those of [`Envelope`]. Those from `UseCache` on concern only the agent, or
/// merely allow something.
const COMMON_FIELDS: [&str; 7] =
    ["Filter", "UseCache", "MaxStaleDuration", "MaxAge", "MustRevalidate", "StaleIfError", "AllowNotModifiedResponse"];

pub(crate) struct Method {
    pub(crate) name: &'static str,
    pub(crate) fields: &'static [Known],
    pub(crate) handler: for<'a> fn(&'a Context, &'a Value<'a>) -> Result<BoxFuture<'a, Outcome>, Refusal>,
}

/// One field of a method, or all those of a struct.
pub(crate) enum Known {
    Field(&'static str),
    Struct(fn(&[u8]) -> bool),
}

/// A table of methods, with lines like `"KVS.ListKeys" ["Prefix", "Seperator"] => names`.
///
/// The brackets have the handler's parameters after the context, in their order. Each is the name of a field, or a struct
/// that takes several. `whole` passes the arguments unread. After `and` come fields that Consul ignores too, or that the
/// handler reads from the whole.
macro_rules! methods {
    ($($name:literal [$($field:tt),*] $(and [$($other:tt),*])? => $handler:path,)*) => {
        &[$($crate::serve::method::Method {
            name: $name,
            fields: &[$(methods!(@known $field),)* $($(methods!(@known $other),)*)?],
            handler: |context, _all| Ok(Box::pin($handler(context, $(methods!(@read _all $field)),*))),
        }),*]
    };
    (@known whole) => { $crate::serve::method::Known::Struct(|_| false) };
    (@known $name:literal) => { $crate::serve::method::Known::Field($name) };
    (@known $type:ident) => { $crate::serve::method::Known::Struct($type::has) };
    (@read $all:ident whole) => { $all };
    (@read $all:ident $name:literal) => { $crate::serve::arguments::argument($all, $name)? };
    (@read $all:ident $type:ident) => { <$type as $crate::serve::arguments::Argument>::parse($all, "")? };
}
pub(crate) use methods;

impl Method {
    /// Refuses arguments of which the handler would ignore a part.
    pub(super) fn check(&self, arguments: &Value<'_>) -> Result<(), Refusal> {
        let is_known = |name: &[u8]| {
            let is_own = |known: &Known| match *known {
                Known::Field(field) => field.as_bytes() == name,
                Known::Struct(has) => is_stored(has, name),
            };
            Envelope::has(name) || is_among(&COMMON_FIELDS, name) || self.fields.iter().any(is_own)
        };
        match arguments {
            // Some structs encode themselves, as bytes.
            Value::Map(_) | Value::Bytes(_) | Value::Nil => only_known(arguments, &is_known),
            _ => Err(Refusal::Rejected(format!("the arguments of {} must be a struct", self.name))),
        }
    }
}
