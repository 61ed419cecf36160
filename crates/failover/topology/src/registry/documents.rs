//! The registry as documents of the replicated state: one JSON text for each entry.
//!
//! ```text
//! failover/1/header            failover/1/cluster/ID      failover/1/audit/NUMBER
//! failover/1/server/HOST:PORT  failover/1/recovery/ID
//! ```
//!
//! The 1 is the version. The names of fields and variants are those in the code, so renaming one needs a new version;
//! a fixture holds them. New fields with defaults make a new minor version, which each document states as `minor`. Readers
//! skip the fields that they don't know, so any server can lead during an upgrade.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::str::FromStr;
use std::sync::Arc;

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::Registry;

const FAMILY: &str = "failover/";
const PREFIX: &str = "failover/1/";
const MINOR_VERSION: u32 = 7;

#[derive(Debug, thiserror::Error)]
enum Unreadable {
    #[error("its version is unknown")]
    UnknownVersion,
    #[error("its kind is unknown")]
    UnknownKind,
    #[error("its name is not valid")]
    InvalidName,
    #[error(transparent)]
    Json(#[from] serde_json::Error),
}

/// A document can't be read.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the document {name} can't be read: {reason}; run the release that wrote it, or a later one")]
pub struct DocumentError {
    name: String,
    reason: String,
}

/// A document's name, with its content or `None` to delete it.
type Change = (String, Option<Vec<u8>>);

impl Registry {
    /// Reads the registry. Documents of others are skipped.
    pub fn from_documents<'a>(documents: impl Iterator<Item = (&'a [u8], &'a [u8])>) -> Result<Self, DocumentError> {
        let mut registry = Self::default();
        for (name, content) in documents.filter(|(name, _)| name.starts_with(FAMILY.as_bytes())) {
            let name = String::from_utf8_lossy(name);
            registry
                .read(&name, content)
                .map_err(|error| DocumentError { name: name.into_owned(), reason: error.to_string() })?;
        }
        Ok(registry)
    }

    fn read(&mut self, name: &str, content: &[u8]) -> Result<(), Unreadable> {
        let name = name.strip_prefix(PREFIX).ok_or(Unreadable::UnknownVersion)?;
        match name.split_once('/').unwrap_or((name, "")) {
            ("header", "") => self.header = quorate_json::from_slice(content)?,
            ("server", id) => insert(&mut self.servers, id, content)?,
            ("cluster", id) => insert(&mut self.clusters, id, content)?,
            ("recovery", id) => insert(&mut self.recoveries, id, content)?,
            ("audit", id) => insert(&mut self.audit, id, content)?,
            _ => return Err(Unreadable::UnknownKind),
        }
        Ok(())
    }

    /// The documents that turn `old` into this registry.
    pub fn changes_since(&self, old: &Self) -> Vec<Change> {
        let header = (self.header != old.header).then(|| (format!("{PREFIX}header"), Some(json(&self.header))));
        (header.into_iter())
            .chain(differences("server", &old.servers, &self.servers))
            .chain(differences("cluster", &old.clusters, &self.clusters))
            .chain(differences("recovery", &old.recoveries, &self.recoveries))
            .chain(differences("audit", &old.audit, &self.audit))
            .collect()
    }
}

fn insert<K: FromStr + Ord, V: DeserializeOwned>(
    table: &mut BTreeMap<K, Arc<V>>,
    id: &str,
    content: &[u8],
) -> Result<(), Unreadable> {
    let id = id.parse().map_err(|_| Unreadable::InvalidName)?;
    table.insert(id, quorate_json::from_slice(content)?);
    Ok(())
}

fn differences<K: Display + Ord, V: Serialize>(
    kind: &str,
    old: &BTreeMap<K, Arc<V>>,
    new: &BTreeMap<K, Arc<V>>,
) -> Vec<Change> {
    let written = new.iter().filter(|(id, entry)| !old.get(id).is_some_and(|before| Arc::ptr_eq(before, entry)));
    let deleted = old.keys().filter(|id| !new.contains_key(id));
    let changes = written.map(|(id, entry)| (id, Some(json(entry)))).chain(deleted.map(|id| (id, None)));
    changes.map(move |(id, content)| (format!("{PREFIX}{kind}/{id}"), content)).collect()
}

fn json(entry: &impl Serialize) -> Vec<u8> {
    #[derive(Serialize)]
    struct Document<T> {
        minor: u32,
        #[serde(flatten)]
        entry: T,
    }
    serde_json::to_vec(&Document { minor: MINOR_VERSION, entry }).expect("all keys of maps are texts")
}
