//! How routes show config entries, intentions and discovery chains. The servers have already written the JSON.

use hyper::header::{HeaderName, HeaderValue};
use quorate_mesh::{Entry, Outcome};
use serde_json::value::RawValue;

use crate::encode;
use crate::go::quote;
use crate::reply::{Refused, Reply};

/// Says that an entry does less here than it would with Envoy.
const WARNING: HeaderName = HeaderName::from_static("x-quorate-warning");

/// What a route shows.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum ConfigForm {
    Entry,
    Entries,
    Intention,
    Intentions,
    /// Matching intentions or a discovery chain, which Consul's agents can cache.
    Derived,
    GatewayServices,
}

impl ConfigForm {
    /// The body. `key` is `KIND/NAME` for an entry.
    pub(crate) fn render(self, json: &str, key: &[u8], pretty: bool) -> Result<Vec<u8>, Refused> {
        match Outcome::of(json) {
            Outcome::Found(json) => match quorate_json::from_str::<&RawValue>(json) {
                Ok(raw) => Ok(encode::json(raw, pretty)),
                Err(error) => Err(Refused::internal(format!("the server's answer is not JSON: {error}"))),
            },
            Outcome::Missing if self == Self::Entry => {
                let key = encode::text_of(key);
                let (kind, name) = key.split_once('/').unwrap_or_default();
                Err(Refused::not_found(format!("Config entry not found for {} / {}", quote(kind), quote(name))))
            }
            Outcome::Missing => Err(Refused::not_found("Intention not found")),
            Outcome::Denied => Err(Refused::forbidden("Permission denied")),
            Outcome::Failed(text) => Err(Refused::internal(text)),
        }
    }
}

/// The warnings about an entry that is read.
pub(crate) fn warnings_of(json: &str) -> Vec<String> {
    Entry::from_json(json.as_bytes()).as_ref().map(quorate_mesh::warnings).unwrap_or_default()
}

/// Adds a header for each warning. Names in them may have any characters, which are escaped.
pub(crate) fn show_warnings(reply: &mut Reply, warnings: &[String]) {
    for warning in warnings {
        let escape = |it: char| if matches!(it, ' '..='~') { it.to_string() } else { it.escape_default().to_string() };
        if let Ok(value) = HeaderValue::try_from(warning.chars().map(escape).collect::<String>()) {
            reply.headers_mut().append(WARNING, value);
        }
    }
}
