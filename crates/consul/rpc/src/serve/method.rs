//! What a method is: a name, the fields that it knows, and a handler.

use quorate_archive::structs::{Struct, is_set};
use quorate_base::msgpack::Value;
use quorate_protocol::{BoxFuture, Refusal};

use super::context::{Context, Outcome};

/// The fields that any arguments may have. Those from `UseCache` on concern only the agent, or merely allow something.
const COMMON_FIELDS: [&str; 14] = [
    "Datacenter",
    "Token",
    "Source",
    "Filter",
    "MinQueryIndex",
    "MaxQueryTime",
    "AllowStale",
    "RequireConsistent",
    "UseCache",
    "MaxStaleDuration",
    "MaxAge",
    "MustRevalidate",
    "StaleIfError",
    "AllowNotModifiedResponse",
];

/// The fields that archives have, but the calls of Consul 1.13 don't. They are refused like unknown ones.
const NEWER_FIELDS: [&str; 7] = ["Locality", "Ports", "AI", "Peer", "TemplatedPolicies", "TokenNameFormat", "BindVars"];

pub(crate) struct Method {
    pub(crate) name: &'static str,
    /// The other fields that the handler reads, or that Consul ignores too.
    pub(crate) fields: &'static [&'static str],
    pub(crate) handler: for<'a> fn(&'a Context, &'a Value<'a>) -> BoxFuture<'a, Outcome>,
}

/// A table of methods, with lines like `"KVS.Get" ["Key"] => get`.
macro_rules! methods {
    ($($name:literal $fields:tt => $handler:path),* $(,)?) => {
        &[$($crate::serve::method::Method {
            name: $name,
            fields: &$fields,
            handler: |context, arguments| Box::pin($handler(context, arguments)),
        }),*]
    };
}
pub(crate) use methods;

impl Method {
    /// Refuses arguments of which the handler would ignore a part.
    pub(super) fn check(&self, arguments: &Value<'_>) -> Result<(), Refusal> {
        let is_known = |name: &[u8]| is_among(self.fields, name) || is_among(&COMMON_FIELDS, name);
        match arguments {
            // Some structs encode themselves, as bytes.
            Value::Map(_) | Value::Bytes(_) | Value::Nil => only_known(arguments, &is_known),
            _ => Err(Refusal::Rejected(format!("the arguments of {} must be a struct", self.name))),
        }
    }
}

/// Refuses a struct in which any other field is set.
pub(crate) fn only_fields(of: &Value<'_>, known: &[&str]) -> Result<(), Refusal> {
    only_known(of, &|name| is_among(known, name))
}

/// Refuses a record in which a field is set that is neither in the table of `T` nor among `others`.
pub(crate) fn only_fields_of<T: Struct>(record: &Value<'_>, others: &[&str]) -> Result<(), Refusal> {
    only_known(record, &|name| (T::has(name) && !is_among(&NEWER_FIELDS, name)) || is_among(others, name))
}

fn is_among(names: &[&str], name: &[u8]) -> bool {
    names.iter().any(|it| it.as_bytes() == name)
}

/// A copy of a struct in which one field has this value.
pub(crate) fn with_field<'a>(of: &Value<'a>, name: &'static str, value: Value<'a>) -> Value<'a> {
    let others = of.fields().filter(|(key, _)| *key != name.as_bytes()).map(|(key, value)| (key, value.clone()));
    Value::Map(others.chain([(name.as_bytes(), value)]).map(|(key, value)| (Value::Bytes(key), value)).collect())
}

/// Refuses a struct in which an unknown field is set.
fn only_known(of: &Value<'_>, is_known: &dyn Fn(&[u8]) -> bool) -> Result<(), Refusal> {
    let Some((name, _)) = of.fields().find(|(name, value)| is_set(value) && !is_known(name)) else { return Ok(()) };
    Err(Refusal::UnknownField(String::from_utf8_lossy(name).into_owned()))
}
