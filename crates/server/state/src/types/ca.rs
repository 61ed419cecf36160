//! The built-in certificate authority, which signs the certificates of client agents. In a cluster that nodes join with
//! tokens, it signs for servers too.
//!
//! Certificates and the key are stored as text. The state neither reads nor checks them.

use super::Secret;

/// The most roots that a CA may have. Each is sent to every agent, and tried in every handshake.
pub const ROOTS_MAX: usize = 16;

/// The built-in certificate authority. It belongs to the cluster: archives leave it out, and a restore keeps it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct BuiltInCa {
    /// The root that signs, then those that it has replaced, newest first.
    pub roots: Vec<Root>,
    /// The key of the first root, in PEM. The keys of the others are gone.
    pub key: Secret,
    /// How many times it has been set.
    pub revision: u64,
    /// `None` unless nodes join with tokens. Exists since format 19.
    pub cluster: Option<ClusterKeys>,
}

/// What a cluster hands to the nodes that have joined it, besides the roots.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ClusterKeys {
    /// Leads from the root that signs back to earlier ones, in PEM: each is signed by the next. So a node or a join token
    /// that knows only an earlier root still recognises the servers.
    pub chain: Vec<String>,
    /// The gossip keys in base64. The first one encrypts. An empty text stands for plaintext.
    pub gossip: Vec<Secret>,
    /// How far these keys have replaced their predecessors.
    pub rotation: Rotation,
    /// How many [removals](super::Roster::removals) there had been when the newest key was made.
    pub removals: u64,
}

/// A step in replacing keys. The next one follows when all nodes have taken it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, strum::IntoStaticStr)]
#[strum(serialize_all = "snake_case")]
pub enum Rotation {
    /// There is one root and one gossip key.
    #[default]
    Complete,
    /// The last gossip key is new, and only decrypts. The root may be new too.
    Announced,
    /// The new gossip key encrypts, and the old one still decrypts.
    Switched,
    /// The cluster was in use before, and waits for its members to join. The keys are as in [`Self::Announced`].
    Open,
    /// All members have joined. The keys are as in [`Self::Switched`].
    Closing,
    /// Only nodes that have joined get in. But others may have seen the keys, so these are about to be replaced.
    Closed,
}

impl Rotation {
    /// Whether nodes that have not joined still get in.
    pub fn is_open(self) -> bool {
        matches!(self, Self::Open | Self::Closing)
    }
}

/// A root certificate.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Root {
    /// The certificate, in PEM.
    pub certificate: String,
    /// When it stops being trusted, in milliseconds since the Unix epoch: when it expires or, once it has been
    /// replaced, when the last certificate that it signed does.
    pub trusted_until_ms: u64,
}

impl BuiltInCa {
    /// The roots that are trusted at this time, in milliseconds since the Unix epoch.
    pub fn trusted(&self, now_ms: u64) -> impl Iterator<Item = &Root> {
        self.roots.iter().filter(move |root| now_ms < root.trusted_until_ms)
    }
}
