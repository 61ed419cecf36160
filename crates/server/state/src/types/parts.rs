//! The optional parts of nodes, services and checks: proxy and Connect settings, named ports, locality and so on.
//!
//! On disk and between nodes a part is JSON text. `quorate_mesh::parts` reads that text once, wherever it comes from, and
//! checks all of it against the types that clients decode. The types here have the fields that a server acts on, so
//! nothing in this crate parses.

use std::hash::{Hash, Hasher};
use std::sync::Arc;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Proxy {
    /// The service behind it.
    pub destination_service: String,
    /// Whether traffic is redirected to it.
    pub is_transparent: bool,
    /// The services that it connects to.
    pub upstreams: Vec<String>,
}

/// How a service takes part in the mesh.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Connect {
    /// Whether it speaks the mesh's mutual TLS itself.
    pub is_native: bool,
}

/// One of several ports of an instance.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NamedPort {
    /// Unique on its instance.
    pub name: String,
    pub port: i64,
    /// Whether it is used where no name is given.
    pub is_default: bool,
}

/// Where a node or an instance is. Only clients act on it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Locality;

/// The role of a service among AI agents. Only clients act on it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AiRole;

/// How a check is run.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CheckMethod {
    /// The type of check that this amounts to; empty if no agent would run it.
    pub kind: &'static str,
    /// The name of the sessions that it follows; empty for none.
    pub session_name: String,
}

/// A part, or none. Two are equal if they are stored as the same text.
#[derive(Clone, derive_more::Debug)]
#[debug("{:?}", self.stored())]
pub struct Part<T>(Option<Arc<PartContent<T>>>);

/// What reading the text of a part has found.
#[derive(Debug, Default)]
pub struct PartContent<T> {
    /// The fields that a server acts on.
    pub value: T,
    /// The text as it was written, which never changes.
    pub stored: Box<str>,
    /// The JSON for clients, if it differs from the text: in the usual spelling, and without the fields of a wrong type.
    pub shown: Option<Box<str>>,
    /// Why it can't be written. Earlier releases checked less, so a part that is already stored may have a problem.
    pub problem: Option<Box<str>>,
}

impl<T> Part<T> {
    /// A part that was read. `clippy.toml` leaves this to `quorate_mesh::parts`.
    pub fn new(content: PartContent<T>) -> Self {
        Self(Some(Arc::new(content)))
    }

    /// Its fields, unless there is none.
    pub fn get(&self) -> Option<&T> {
        self.0.as_ref().map(|content| &content.value)
    }

    /// Whether there is none.
    pub fn is_none(&self) -> bool {
        self.0.is_none()
    }

    /// The text for the log, snapshots and other nodes; empty for none.
    pub fn stored(&self) -> &str {
        self.0.as_ref().map_or("", |content| &content.stored)
    }

    /// The JSON that every client can decode; empty for the default.
    pub fn json(&self) -> &str {
        self.0.as_ref().map_or("", |content| content.shown.as_ref().unwrap_or(&content.stored))
    }

    /// Why it can't be written.
    pub fn problem(&self) -> Option<&str> {
        self.0.as_ref()?.problem.as_deref()
    }
}

impl<T> Default for Part<T> {
    fn default() -> Self {
        Self(None)
    }
}

impl<T> PartialEq for Part<T> {
    fn eq(&self, other: &Self) -> bool {
        self.stored() == other.stored()
    }
}

impl<T> Eq for Part<T> {}

impl<T> Hash for Part<T> {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.stored().hash(state);
    }
}
