//! Sessions: `/v1/session`.

use std::borrow::Cow;

use quorate_base::duration::GoDuration;
use serde::{Deserialize, Serialize};

use crate::wire::DurationInput;

/// A session as it is listed.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct Session<'a> {
    /// Its id.
    #[serde(rename = "ID")]
    pub id: Cow<'a, str>,
    /// A human-readable name.
    pub name: Cow<'a, str>,
    /// The node that it belongs to.
    pub node: Cow<'a, str>,
    /// How long keys can't be acquired after the session lost them, in nanoseconds.
    pub lock_delay: i64,
    /// What happens to its keys when it ends: `release` or `delete`.
    pub behavior: Cow<'a, str>,
    /// Its time-to-live as the client wrote it; empty for none.
    #[serde(rename = "TTL")]
    pub ttl: Cow<'a, str>,
    /// The checks of its node that end it.
    pub node_checks: Option<Cow<'a, [String]>>,
    /// The checks of services that end it.
    pub service_checks: Option<Cow<'a, [ServiceCheck]>>,
    /// More checks of its node that end it, from creators that use the older name.
    #[serde(skip_serializing_if = "<[String]>::is_empty")]
    pub checks: Cow<'a, [String]>,
    /// The index of its creation.
    pub create_index: u64,
    /// Equal to `create_index`.
    pub modify_index: u64,
}

/// A check of a service that ends a session.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename = "structs.ServiceCheck", rename_all = "PascalCase", default)]
pub struct ServiceCheck {
    /// The check's id.
    #[serde(rename = "ID")]
    pub id: String,
    /// Its namespace; only the default exists.
    pub namespace: String,
}

/// The answer to creating a session.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct SessionCreated<'a> {
    /// Its id.
    #[serde(rename = "ID")]
    pub id: Cow<'a, str>,
}

/// The body of `PUT /v1/session/create`. The documentation of each field says what it defaults to.
///
/// Unlike in the other bodies, unknown fields are ignored, as in Consul.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename = "struct { LockDelay interface {}; *structs.Alias } loose", rename_all = "PascalCase", default)]
pub struct SessionCreate {
    /// Accepted and ignored, as in Consul.
    #[serde(rename = "ID", skip_serializing_if = "String::is_empty")]
    pub id: String,
    /// A human-readable name.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub name: String,
    /// The node that it belongs to; by default the agent's.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub node: Option<String>,
    /// How long keys can't be acquired after the session lost them; 15 s by default.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub lock_delay: Option<LockDelay>,
    /// `release` (the default) or `delete`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub behavior: Option<String>,
    /// The time-to-live in Go's format; none by default.
    #[serde(rename = "TTL", skip_serializing_if = "String::is_empty")]
    pub ttl: String,
    /// The checks of its node that end it; `["serfHealth"]` by default. Both `null` and `[]` mean none.
    #[serde(deserialize_with = "given", skip_serializing_if = "Option::is_none")]
    pub node_checks: Option<Option<Vec<String>>>,
    /// The checks of services that end it; none by default.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub service_checks: Option<Vec<ServiceCheck>>,
    /// The older name of `NodeChecks`.
    #[serde(deserialize_with = "given", skip_serializing_if = "Option::is_none")]
    pub checks: Option<Option<Vec<String>>>,
}

/// A list that is present, even if it is `null`. An absent one has its default.
fn given<'de, D: serde::Deserializer<'de>>(deserializer: D) -> Result<Option<Option<Vec<String>>>, D::Error> {
    Option::deserialize(deserializer).map(Some)
}

/// A lock delay as clients write it: in Go's format, or as a number, which means seconds if it is small.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LockDelay(pub GoDuration);

/// Smaller numbers can't be meant as nanoseconds and count as seconds.
const LOCK_DELAY_NS_MIN: i64 = 1000;

impl<'de> Deserialize<'de> for LockDelay {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let GoDuration(number) = DurationInput::deserialize(deserializer)?.nanoseconds();
        let is_seconds = number < LOCK_DELAY_NS_MIN;
        Ok(Self(GoDuration(if is_seconds { number.saturating_mul(GoDuration::SECOND.0) } else { number })))
    }
}

impl Serialize for LockDelay {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(&self.0)
    }
}
