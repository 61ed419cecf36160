//! Sessions: `/v1/session`.

use std::borrow::Cow;

use quorate_base::duration::GoDuration;
use serde::{Deserialize, Serialize};

use crate::wire::DurationInput;

/// A session.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Session<'a> {
    /// Its id.
    #[serde(rename = "ID")]
    pub id: Cow<'a, str>,
    /// A human-readable name.
    pub name: Cow<'a, str>,
    /// The node that it belongs to.
    pub node: Cow<'a, str>,
    /// How long its keys can't be acquired after it has ended, in nanoseconds.
    pub lock_delay: i64,
    /// What happens to its keys when it ends.
    pub behavior: Cow<'a, str>,
    /// Its time-to-live as the client wrote it; empty for none.
    #[serde(rename = "TTL")]
    pub ttl: Cow<'a, str>,
    /// The checks of its node that end it when they turn critical.
    pub node_checks: Option<Cow<'a, [String]>>,
    /// The checks of instances that end it when they turn critical.
    pub service_checks: Option<Cow<'a, [ServiceCheck]>>,
    /// More checks that end it, if it was created with `Checks`.
    #[serde(skip_serializing_if = "<[String]>::is_empty")]
    pub checks: Cow<'a, [String]>,
    /// The index of its creation.
    pub create_index: u64,
    /// Equal to `CreateIndex`.
    pub modify_index: u64,
}

/// A check of an instance, on which a session depends.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename = "structs.ServiceCheck", rename_all = "PascalCase", default)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(rename = "SessionServiceCheck"))]
pub struct ServiceCheck {
    /// The check's id.
    #[serde(rename = "ID")]
    pub id: String,
    /// Its namespace; only the default exists.
    pub namespace: String,
}

/// A new session.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct SessionCreated<'a> {
    /// Its id.
    #[serde(rename = "ID")]
    pub id: Cow<'a, str>,
}

/// The settings of a new session.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename = "struct { LockDelay interface {}; *structs.Alias }", rename_all = "PascalCase", default)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(rename = "SessionCreate"))]
pub struct SessionCreate {
    /// Must be empty: the server chooses it.
    #[serde(rename = "ID", skip_serializing_if = "String::is_empty")]
    pub id: String,
    /// A human-readable name.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub name: String,
    /// The node that it belongs to, which must be in the catalog; by default the agent's.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub node: Option<String>,
    /// How long its keys can't be acquired after it has ended; 15 s by default. More than 60 s counts as 60 s. That gives the old
    /// holder time to notice. `0s` turns it off.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub lock_delay: Option<LockDelay>,
    /// What happens to its keys when it ends: by default they are released and keep their values.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub behavior: Option<String>,
    /// It ends unless it is renewed in this time, from `10s` to `24h`. The servers allow twice as long. By default it
    /// needs no renewal.
    #[serde(rename = "TTL", skip_serializing_if = "String::is_empty")]
    pub ttl: String,
    /// The checks of its node that end it when they turn critical. The default, `["serfHealth"]`, ends it when the
    /// node's agent fails. `[]` means none.
    #[serde(deserialize_with = "given", skip_serializing_if = "Option::is_none")]
    pub node_checks: Option<Option<Vec<String>>>,
    /// The checks of instances on its node that end it when they turn critical.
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
