//! The file in which a node keeps what it needs to belong to a cluster that it has joined with a token.

use std::io;

use quorate_base::Disk;
use quorate_gossip::keyring::{Key, Keyring};
use quorate_protocol::{ClusterAccess, Grant};
use quorate_state::{Root, Secret};
use serde::{Deserialize, Serialize};

use super::files::{self, IssuedFiles};

const VERSION: u32 = 1;

/// The content of the file. It has no `Debug`, because most of it is secret.
#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Membership {
    version: u32,
    /// It is saved before the node asks to join. So the node can ask again if the answer is lost.
    pub(super) credential: String,
    /// The name and the datacenter with which it has asked.
    pub(super) node: String,
    pub(super) datacenter: String,
    /// On the first server, until the cluster is in its log: the init secret.
    pub(super) founding: Option<String>,
    pub(super) revision: u64,
    /// Empty until the node has joined.
    pub(super) roots: Vec<String>,
    pub(super) chain: Vec<String>,
    pub(super) gossip_keys: Vec<String>,
    pub(super) ca_key: Option<String>,
    pub(super) token: Option<String>,
    pub(super) server_ids: Vec<String>,
    pub(super) servers: Vec<String>,
    pub(super) members: Vec<String>,
}

impl Membership {
    pub(super) fn new(credential: Secret) -> Self {
        Self { version: VERSION, credential: credential.exposed, ..Self::default() }
    }

    /// Reads the file; `None` if there is none.
    pub fn load(disk: &dyn Disk, files: &IssuedFiles) -> io::Result<Option<Self>> {
        let Some(text) = files::read(disk, &files.membership())? else { return Ok(None) };
        // The parser's message might quote a secret.
        match quorate_json::from_str::<Self>(&text.exposed) {
            Ok(membership) if membership.version == VERSION => Ok(Some(membership)),
            _ => Err(io::Error::new(io::ErrorKind::InvalidData, "cluster.json is damaged, or of a later release")),
        }
    }

    pub(super) fn save(&self, disk: &dyn Disk, files: &IssuedFiles) -> io::Result<()> {
        files.save_membership(disk, &(serde_json::to_string_pretty(self)? + "\n"))
    }

    /// Whether the node has the cluster's keys.
    pub fn has_joined(&self) -> bool {
        !self.roots.is_empty()
    }

    /// Whether this is the first server, and has yet to make the cluster.
    pub fn is_founding(&self) -> bool {
        self.founding.is_some()
    }

    /// The node's ACL token.
    pub fn token(&self) -> Option<Secret> {
        self.token.as_deref().map(Secret::from)
    }

    /// The gossip keys.
    pub fn keyring(&self) -> Keyring {
        Keyring::of(&Vec::from_iter(self.gossip_keys.iter().filter_map(|key| Key::from_base64(key).ok())))
    }

    /// The same node, with what it has been granted.
    pub(super) fn with(&self, grant: &Grant, access: &ClusterAccess) -> Self {
        let exposed = |secret: &Secret| secret.exposed.clone();
        Self {
            revision: access.revision,
            roots: grant.roots.iter().map(|root| root.certificate.clone()).collect(),
            chain: access.chain.clone(),
            gossip_keys: access.gossip_keys.iter().map(exposed).collect(),
            ca_key: access.ca_key.as_ref().map(exposed),
            token: grant.token.as_ref().map(exposed).or_else(|| self.token.clone()),
            server_ids: access.server_ids.iter().map(ToString::to_string).collect(),
            servers: access.servers.clone(),
            members: access.members.clone(),
            ..self.clone()
        }
    }

    /// What a server passes on to a different one.
    pub(super) fn access(&self) -> ClusterAccess {
        ClusterAccess {
            revision: self.revision,
            chain: self.chain.clone(),
            gossip_keys: self.gossip_keys.iter().map(|key| key.as_str().into()).collect(),
            ca_key: self.ca_key.as_deref().map(Secret::from),
            server_ids: self.server_ids.iter().filter_map(|id| id.parse().ok()).collect(),
            servers: self.servers.clone(),
            members: self.members.clone(),
        }
    }

    /// A grant with this certificate, and nothing else that is new.
    pub(super) fn regrant(&self, certificate: String) -> Grant {
        let roots = self.roots.iter().map(|root| Root { certificate: root.clone(), trusted_until_ms: 0 }).collect();
        Grant { certificate, roots, configuration: None, token: self.token(), access: None }
    }
}
