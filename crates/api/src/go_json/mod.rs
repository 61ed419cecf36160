//! JSON as Go's `encoding/json` reads it, since clients of Consul rely on what that accepts.
//!
//! - Keys match fields regardless of case; if a key is repeated, the last one counts.
//! - `null` is the zero value of any field.
//! - Text after the first value is ignored.
//! - Unknown keys are errors, except in the few types where Consul ignores them.
//! - Invalid UTF-8, and surrogates without their other half, become U+FFFD.
//! - Unlike in Go, no map may have [`quorate_json::RESERVED_KEY`], which stops programs that read it with `serde_json`.
//! - Errors have Go's words and name Go's types, because clients show and sometimes match them.
//!
//! That is how stored data is read. [`from_request`] reads what a user asks for, and drops none of it.
//!
//! Each first checks the syntax of the first value (`scan`), then runs a serde deserializer over it
//! (`decode`). Type names carry what serde can't know. A container is renamed to its Go type
//! (`structs.RegisterRequest`). A type with its own `UnmarshalJSON` in Go is renamed to the anonymous type used there
//! (`struct { *structs.Alias }`), followed by ` loose` if it ignores unknown keys. The names of other types are found
//! by asking the visitor what it expects (`probe`), except for the few in `names`.
//!
//! **Left out:** matching of keys by Unicode case folding beyond ASCII; nesting deeper than `scan::DEPTH_MAX`; Go's
//! names for types inside the proxy part of a service; and, if a body has several errors, Go's choice where it is not
//! the first.

mod decode;
mod names;
mod probe;
mod request;
mod scan;
mod text;

use quorate_base::quote::quote;
use quorate_base::spelling::did_you_mean;
use serde::de::DeserializeOwned;

/// The type name of a duration, which is a text or a number.
pub(crate) const DURATION: &str = "time.Duration";

/// Parses the first JSON value in `body`.
pub fn from_slice<T: DeserializeOwned>(body: &[u8]) -> Result<T, Error> {
    let value = scan::first_value(body)?;
    quorate_json::deserialize(&mut decode::Decoder::new(value, decode::Source::Stored))
}

/// Parses a request. Unlike with [`from_slice`], these are errors:
///
/// - text after the value;
/// - a duration that is neither a text nor a number;
/// - a field that is given twice, with different values;
/// - an unknown key, in any type. The error suggests the nearest field. Those that some release of Consul has pass
///   while they are empty;
/// - a namespace or a partition other than `default`, and a peer.
pub fn from_request<T: DeserializeOwned>(body: &[u8]) -> Result<T, Error> {
    let value = scan::first_value(body)?;
    let request = quorate_json::deserialize(&mut decode::Decoder::new(value, decode::Source::Request))?;
    if value.len() < body.trim_ascii().len() {
        return Err(Error::new("json: there is more text after the first value"));
    }
    Ok(request)
}

/// Whether a body says nothing: it has no text, or only a value such as `null` or `{}`.
pub fn is_empty(body: &[u8]) -> bool {
    let text = body.trim_ascii();
    text.is_empty() || request::is_empty(text)
}

/// Why a body can't be read.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct Error {
    message: String,
    unknown_field: Option<String>,
}

impl Error {
    /// The unknown key, if that is the reason.
    pub fn unknown_field(&self) -> Option<&str> {
        self.unknown_field.as_deref()
    }

    fn new(message: impl Into<String>) -> Self {
        Self { message: message.into(), unknown_field: None }
    }

    /// `fields` are those that may have been meant.
    fn no_such_field(key: &str, fields: &[&str]) -> Self {
        let others = fields.iter().copied().filter(|field| !field.eq_ignore_ascii_case(key));
        let message = format!("json: unknown field {}{}", quote(key), did_you_mean(key, others));
        Self { message, unknown_field: Some(key.to_owned()) }
    }

    fn given_twice(field: &str) -> Self {
        Self::new(format!("json: the field {} is given twice, with different values", quote(field)))
    }
}

impl serde::de::Error for Error {
    fn custom<T: std::fmt::Display>(message: T) -> Self {
        Self::new(message.to_string())
    }
}

#[cfg(test)]
mod tests;
