//! Config entries. The state stores their text, and neither reads nor checks it: a newer release may validate
//! differently, but must still apply a log as its peers did. The little that it acts on is in [`Links`].

use std::sync::Arc;

use super::{Index, Stamp};

/// How long the bodies of all config entries may be together. A secondary's first copy must fit into one message.
pub const CONFIG_BYTES_MAX: usize = 32 << 20;

/// The kind of a gateway into the mesh, as a config entry and as a service.
pub const INGRESS_GATEWAY: &str = "ingress-gateway";
/// The kind of a gateway out of the mesh, as a config entry and as a service.
pub const TERMINATING_GATEWAY: &str = "terminating-gateway";
/// The kind of a service that passes connections between datacenters.
pub const MESH_GATEWAY: &str = "mesh-gateway";
/// Among a gateway's services, this stands for all.
pub const ALL_SERVICES: &str = "*";

#[derive(Clone, Default, PartialEq, Eq, Hash, derive_more::Debug)]
pub struct ConfigEntry {
    /// Its kind, such as `service-defaults`.
    pub kind: String,
    /// Unique within the kind, regardless of case.
    pub name: String,
    /// The whole entry as JSON, without its indices. That of an `inline-certificate` has a private key.
    #[debug(skip)]
    pub body: String,
    /// What `quorate_mesh::stored_entry` has read from the body. It is not stored.
    pub links: Links,
    /// When it was created and last changed.
    pub stamp: Stamp,
}

/// What a config entry says about gateways.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Links {
    /// The services behind an ingress or a terminating gateway.
    pub services: Vec<String>,
    /// Whether it is a `service-defaults` that describes a destination outside the catalog.
    pub is_destination: bool,
}

/// A change to one config entry.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum ConfigEdit {
    /// Write it; its stamp is ignored.
    Put(Arc<ConfigEntry>),
    /// Delete it, if it exists.
    Delete { kind: String, name: String },
}

impl ConfigEdit {
    /// The kind and the name of the entry.
    pub fn target(&self) -> (&str, &str) {
        match self {
            Self::Put(entry) => (&entry.kind, &entry.name),
            Self::Delete { kind, name } => (kind, name),
        }
    }
}

/// Edits that the leader has checked against all other entries.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ConfigChange {
    /// The last change to any config entry, as the leader knew it. If that is out of date, nothing changes.
    pub since: Index,
    pub edits: Vec<ConfigEdit>,
}
