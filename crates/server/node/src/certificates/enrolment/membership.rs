//! The file in which a node keeps what it needs to belong to a cluster that it has joined with a token.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;

use quorate_base::Disk;
use quorate_ca::Invitation;
use quorate_gossip::keyring::Keyring;
use quorate_protocol::{ClusterAccess, Grant};
use quorate_state::{FederationAccess, Root, Secret};
use serde::{Deserialize, Serialize};

use super::files::{self, IssuedFiles};
use crate::routing::members::Member;

const VERSION: u32 = 4;
/// How many servers a node remembers of those that it has seen in gossip.
pub(super) const SERVERS_MAX: usize = 64;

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
    #[serde(rename = "founding")]
    pub(super) init_secret: Option<String>,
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
    /// Since version 2.
    #[serde(default)]
    pub(super) is_open: bool,
    /// Since version 2.
    #[serde(default, with = "as_record")]
    pub(super) federation: Option<Arc<FederationAccess>>,
    /// The id of the join token that it has used last. Since version 3.
    #[serde(default)]
    pub(super) joined_with: Option<String>,
    /// On a server of a cluster that is being secured: the ids of the join tokens for servers, and when each expires.
    /// After a restart, the state has none of them until there is a leader. Since version 4.
    #[serde(default)]
    pub(super) server_tokens: BTreeMap<String, u64>,
}

/// Stores the access to other datacenters as the log does, in base64.
mod as_record {
    use std::sync::Arc;

    use base64::Engine as _;
    use base64::engine::general_purpose::STANDARD;
    use quorate_protocol::codec;
    use quorate_state::{FORMAT_OF_JOINING_LATER, FederationAccess, Record, Roster};
    use serde::{Deserialize as _, Deserializer, Serializer, de, ser};

    type Access = Option<Arc<FederationAccess>>;

    pub(super) fn serialize<S: Serializer>(access: &Access, serializer: S) -> Result<S::Ok, S::Error> {
        let record = Record::Roster(Roster { federation: access.clone(), ..Roster::default() }.into());
        let mut bytes = Vec::new();
        codec::encode_record(&record, FORMAT_OF_JOINING_LATER, &mut bytes).map_err(ser::Error::custom)?;
        serializer.serialize_str(&STANDARD.encode(bytes))
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Access, D::Error> {
        let bytes = STANDARD.decode(String::deserialize(deserializer)?).map_err(de::Error::custom)?;
        match codec::decode_record(&bytes, FORMAT_OF_JOINING_LATER).map_err(de::Error::custom)? {
            Record::Roster(roster) => Ok(roster.federation.clone()),
            _ => Err(de::Error::custom("a record of the wrong kind")),
        }
    }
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
            Ok(kept) if (1..=VERSION).contains(&kept.version) => Ok(Some(Self { version: VERSION, ..kept })),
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

    /// Whether a leader has put the node into the roster. A server may have the keys before that.
    pub fn is_admitted(&self) -> bool {
        self.token.is_some()
    }

    /// Whether this is the token with which the node has joined last.
    pub(super) fn has_used(&self, token: &Invitation) -> bool {
        self.joined_with == Some(token.id().to_string())
    }

    /// Whether this is the secret of a join token for servers that has not expired.
    pub(super) fn admits_server(&self, join_token: &Secret, now_ms: u64) -> bool {
        let expires_ms = self.server_tokens.get(&join_token.digest().id().to_string());
        self.is_open && expires_ms.is_some_and(|expires_ms| now_ms < *expires_ms)
    }

    /// Whether this is the first server, and has yet to make the cluster.
    pub fn is_bootstrapping(&self) -> bool {
        self.init_secret.is_some()
    }

    /// The node's ACL token.
    pub fn token(&self) -> Option<Secret> {
        self.token.as_deref().map(Secret::from)
    }

    /// The gossip keys.
    pub fn keyring(&self) -> Keyring {
        Keyring::in_rotation(self.gossip_keys.iter().map(String::as_str))
    }

    /// Whether nodes that have not joined still get into the cluster.
    pub fn is_open(&self) -> bool {
        self.is_open
    }

    /// On a server, the datacenter that was the primary when it last heard, if there are several.
    pub fn primary(&self) -> Option<&str> {
        self.federation.as_ref().map(|access| &*access.primary)
    }

    /// The same node, with what it has been granted.
    pub(super) fn with(&self, grant: &Grant, access: &ClusterAccess) -> Self {
        let exposed = |secret: &Secret| secret.exposed.clone();
        // One without a version lists only the primary.
        let is_complete = |new: &Arc<FederationAccess>| !new.version.is_nil() || self.federation.is_none();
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
            is_open: access.is_open,
            federation: access.federation.clone().filter(is_complete).or_else(|| self.federation.clone()),
            ..self.clone()
        }
    }

    /// Whether this member of the pool is a server at an address that is not listed.
    pub(super) fn lacks(&self, member: &Member) -> bool {
        member.server().is_some_and(|server| !self.servers.contains(&server.address.to_string()))
    }

    /// The same node, which asks these servers first.
    pub(super) fn with_servers(mut self, live: Vec<Member>) -> Self {
        let put_first = |list: &mut Vec<String>, address: String| {
            list.retain(|other| *other != address);
            list.insert(0, address);
            list.truncate(SERVERS_MAX);
        };
        for member in live {
            let Some(server) = member.server() else { continue };
            put_first(&mut self.servers, server.address.to_string());
            put_first(&mut self.members, member.address.to_string());
        }
        self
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
            is_open: self.is_open,
            federation: self.federation.clone(),
        }
    }

    /// A grant with this certificate, and nothing else that is new.
    pub(super) fn regrant(&self, certificate: String) -> Grant {
        let roots = self.roots.iter().map(|root| Root { certificate: root.clone(), trusted_until_ms: 0 }).collect();
        Grant { certificate, roots, configuration: None, token: self.token(), access: None }
    }
}
