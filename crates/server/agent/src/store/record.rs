//! What a file keeps: a service, a check, a maintenance mode, the last report of a TTL check, or what the agent has
//! added to a proxy, as JSON.
//!
//! ```text
//! {"version":2,"kind":"service","definition":{"Name":"web",...},"crc32c":"0a1b2c3d"}
//! {"version":2,"kind":"check","definition":{"Name":"disk",...},"is_of_service":false,"crc32c":...}
//! {"version":2,"kind":"maintenance","service_id":"web","notes":"why","crc32c":...}
//! {"version":2,"kind":"state","id":"disk","status":"passing","output":"fine","expires_ms":1795420220999,"crc32c":...}
//! {"version":2,"kind":"state","id":"ping","status":"passing","output":"","expires_ms":0,"resumes_until_ms":1,...}
//! {"version":3,"kind":"proxy","id":"web-sidecar-proxy","sidecar_port":21000,"merge":["{...}","{...}"],"crc32c":...}
//! ```
//!
//! The checksum covers every byte before `,"crc32c"`. Version 1 is the same without it. Version 3 only adds a kind, so
//! the other kinds stay at 2, which older agents can read.
//!
//! A status for a quick restart is stored as a report that has expired, so older agents remove it.
//!
//! A registration keeps its token: in the definition, or as `"token"` of a maintenance mode.
//!
//! Definitions are stored as clients send them and read the same way, so a newer agent applies its own rules to them.

use quorate_api as api;
use quorate_api::go_json;
use quorate_base::framing::checksum;
use quorate_state::{CheckStatus, Secret};
use serde::{Deserialize, Serialize};

use crate::machine::{Id, ProxyState, StoreKey, maintenance_of};

/// The newest version.
const VERSION: u32 = 3;

/// The first version with a checksum.
const SEALED: u32 = 2;

/// The version without a checksum.
const UNSEALED: u32 = 1;

/// The bytes before the eight hexadecimal digits of the checksum, and after them.
const SEAL: &[u8] = b",\"crc32c\":\"";
const SEAL_END: &[u8] = b"\"}";
const DIGITS: usize = 8;

/// The content of a file.
#[derive(Clone, Debug, PartialEq)]
pub enum Record {
    Service(Box<api::ServiceDefinition>),
    Check {
        definition: Box<api::AgentCheckDefinition>,
        /// Whether it was registered as part of its service.
        is_of_service: bool,
    },
    /// Maintenance mode of a service, or of the node if the id is empty.
    Maintenance {
        service_id: String,
        /// The reason given.
        notes: String,
        /// The token of whoever turned it on.
        token: Secret,
    },
    /// The last report of a TTL check.
    State {
        id: String,
        status: CheckStatus,
        output: String,
        /// When the report expires, in milliseconds since the Unix epoch.
        expires_ms: u64,
    },
    /// The status that a check continues with after a quick restart.
    Status {
        id: String,
        status: CheckStatus,
        output: String,
        /// When it stops being valid, in milliseconds since the Unix epoch.
        until_ms: u64,
    },
    /// What the agent has added to a proxy.
    Proxy {
        id: String,
        /// Its port and its defaults.
        state: ProxyState,
    },
}

/// Why a file can't be used.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Unusable {
    /// Its bytes are not those that were written.
    #[error("it is damaged: {0}")]
    Damaged(String),
    /// The bytes are intact, but this agent does not accept the definition.
    #[error("{0}")]
    Refused(String),
    /// A newer agent wrote it.
    #[error("it has format {0}; this agent reads formats up to {VERSION}")]
    Newer(u32),
}

#[derive(Serialize, Deserialize)]
struct File {
    version: u32,
    #[serde(flatten)]
    content: Content,
}

#[derive(Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "snake_case")]
enum Content {
    Service {
        definition: Box<serde_json::Value>,
    },
    Check {
        definition: Box<serde_json::Value>,
        is_of_service: bool,
    },
    Maintenance {
        service_id: String,
        notes: String,
        #[serde(default, skip_serializing_if = "String::is_empty")]
        token: String,
    },
    State {
        id: String,
        status: String,
        output: String,
        expires_ms: u64,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        resumes_until_ms: Option<u64>,
    },
    Proxy {
        id: String,
        sidecar_port: Option<i64>,
        merge: Option<(String, String)>,
    },
}

impl Record {
    /// What it is about.
    pub(crate) fn key(&self) -> StoreKey {
        let id_or_name = |id: &str, name: &str| Id::from(if id.is_empty() { name } else { id });
        match self {
            Self::Service(service) => StoreKey::Service(id_or_name(&service.id, &service.name)),
            Self::Check { definition, .. } => StoreKey::Check(id_or_name(&definition.id, &definition.name)),
            Self::Maintenance { service_id, .. } => StoreKey::Check(maintenance_of(service_id).into()),
            Self::State { id, .. } | Self::Status { id, .. } => StoreKey::State(id.as_str().into()),
            Self::Proxy { id, .. } => StoreKey::Proxy(id.as_str().into()),
        }
    }

    /// The bytes of its file.
    pub fn encode(&self) -> Vec<u8> {
        // These types always serialize.
        let value = |definition: Result<serde_json::Value, serde_json::Error>| Box::new(definition.unwrap_or_default());
        let content = match self {
            Self::Service(definition) => Content::Service { definition: value(serde_json::to_value(definition)) },
            Self::Check { definition, is_of_service } => {
                Content::Check { definition: value(serde_json::to_value(definition)), is_of_service: *is_of_service }
            }
            Self::Maintenance { service_id, notes, token } => Content::Maintenance {
                service_id: service_id.clone(),
                notes: notes.clone(),
                token: token.exposed.clone(),
            },
            Self::State { id, status, output, expires_ms } => Content::State {
                id: id.clone(),
                status: status.as_str().to_owned(),
                output: output.clone(),
                expires_ms: *expires_ms,
                resumes_until_ms: None,
            },
            Self::Status { id, status, output, until_ms } => Content::State {
                id: id.clone(),
                status: status.as_str().to_owned(),
                output: output.clone(),
                expires_ms: 0,
                resumes_until_ms: Some(*until_ms),
            },
            Self::Proxy { id, state } => {
                Content::Proxy { id: id.clone(), sidecar_port: state.sidecar_port, merge: state.merge.clone() }
            }
        };
        let version = if matches!(self, Self::Proxy { .. }) { VERSION } else { SEALED };
        let mut bytes = serde_json::to_vec(&File { version, content }).unwrap_or_default();
        // The closing brace, which follows the checksum.
        bytes.pop();
        let digits = format!("{:08x}", checksum(&bytes));
        [&bytes, SEAL, digits.as_bytes(), SEAL_END].concat()
    }

    /// Reads the bytes of a file of any version up to this one.
    pub fn decode(bytes: &[u8]) -> Result<Self, Unusable> {
        #[derive(Deserialize)]
        struct Version {
            version: u32,
        }
        let damaged = |error: &dyn std::fmt::Display| Unusable::Damaged(error.to_string());
        let is_sealed = is_sealed(bytes);
        let Version { version } = quorate_json::from_slice(bytes).map_err(|error| damaged(&error))?;
        match version {
            UNSEALED if !is_sealed => Self::read(bytes).map_err(|error| damaged(&error)),
            _ if !is_sealed => Err(damaged(&"the checksum does not match")),
            SEALED | VERSION => Self::read(bytes).map_err(|error| Unusable::Refused(error.to_string())),
            newer => Err(Unusable::Newer(newer)),
        }
    }

    fn read(bytes: &[u8]) -> Result<Self, Box<dyn std::error::Error>> {
        let text = |value: &serde_json::Value| value.to_string().into_bytes();
        let file: File = quorate_json::from_slice(bytes)?;
        Ok(match file.content {
            Content::Service { definition } => Self::Service(Box::new(go_json::from_slice(&text(&definition))?)),
            Content::Check { definition, is_of_service } => {
                Self::Check { definition: Box::new(go_json::from_slice(&text(&definition))?), is_of_service }
            }
            Content::Maintenance { service_id, notes, token } => {
                Self::Maintenance { service_id, notes, token: (&*token).into() }
            }
            Content::Proxy { id, sidecar_port, merge } => Self::Proxy { id, state: ProxyState { sidecar_port, merge } },
            Content::State { id, status, output, expires_ms, resumes_until_ms } => {
                let status = CheckStatus::from_word(&status).ok_or("unknown status")?;
                match resumes_until_ms {
                    Some(until_ms) => Self::Status { id, status, output, until_ms },
                    None => Self::State { id, status, output, expires_ms },
                }
            }
        })
    }
}

/// Whether a file ends in the checksum of what precedes it.
pub(super) fn is_sealed(bytes: &[u8]) -> bool {
    let Some(rest) = bytes.strip_suffix(SEAL_END) else { return false };
    let Some((rest, digits)) = rest.split_at_checked(rest.len().saturating_sub(DIGITS)) else { return false };
    rest.strip_suffix(SEAL).is_some_and(|content| format!("{:08x}", checksum(content)).as_bytes() == digits)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn records() -> [Record; 4] {
        let service = go_json::from_slice(br#"{"Name":"web","Check":{"TTL":"5s"},"Tags":["a"],"Port":80}"#).unwrap();
        let check = go_json::from_slice(br#"{"Name":"c","Args":["x"],"Interval":"5s"}"#).unwrap();
        [
            Record::Service(Box::new(service)),
            Record::Check { definition: Box::new(check), is_of_service: true },
            Record::Maintenance { service_id: "web".into(), notes: "why".into(), token: "secret".into() },
            Record::State { id: "c".into(), status: CheckStatus::Warning, output: "\u{1}".into(), expires_ms: 5 },
        ]
    }

    #[test]
    fn records_survive_a_round_trip() {
        for record in records() {
            assert_eq!(Record::decode(&record.encode()), Ok(record));
        }
    }

    #[test]
    fn every_flipped_bit_is_found() {
        for record in records() {
            let written = record.encode();
            for bit in 0..written.len() * 8 {
                let mut bytes = written.clone();
                bytes[bit / 8] ^= 1 << (bit % 8);
                let read = Record::decode(&bytes);
                assert!(matches!(read, Err(Unusable::Damaged(_))), "{}: {read:?}", String::from_utf8_lossy(&bytes));
            }
        }
    }

    #[test]
    fn files_that_are_cut_short_are_damaged() {
        for record in records() {
            let written = record.encode();
            for length in 0..written.len() {
                assert!(matches!(Record::decode(&written[..length]), Err(Unusable::Damaged(_))), "{length}");
            }
        }
    }

    #[test]
    fn what_is_intact_but_unusable_is_not_called_damaged() {
        let sealed = |text: &str| {
            let content = text.strip_suffix('}').unwrap();
            format!("{content},\"crc32c\":\"{:08x}\"}}", checksum(content.as_bytes())).into_bytes()
        };
        assert_eq!(Record::decode(&sealed(r#"{"version":4,"kind":"x"}"#)), Err(Unusable::Newer(4)));
        let unknown = sealed(r#"{"version":2,"kind":"check","is_of_service":true,"definition":{"Bogus":1}}"#);
        assert!(matches!(Record::decode(&unknown), Err(Unusable::Refused(_))));
    }
}
