//! The settings of access control.

use std::path::PathBuf;
use std::time::Duration;

use quorate_acl::DefaultPolicy;
use quorate_state::Secret;

/// How a node enforces ACLs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AclConfig {
    /// The decision where no rule applies.
    pub default_policy: DefaultPolicy,
    /// What holds once a token can't be confirmed, because no server answers.
    pub down_policy: DownPolicy,
    /// How long a client agent trusts what a server said about a token; 30 s in Consul. A deleted token keeps working
    /// on that agent's own routes for this long. With 0, each such request and each DNS query asks a server.
    pub ttl: Duration,
    /// Whether listing the keys under a prefix needs the `list` level.
    pub has_key_list_policy: bool,
    /// Whether a secondary datacenter copies tokens too. Otherwise it asks the primary about each secret.
    pub replicates_tokens: bool,
    /// The secret of a management token that each new leader creates if it is missing; empty for none.
    pub initial_management: Secret,
    /// The file in which an operator who lost all management tokens writes the reset index.
    pub bootstrap_reset_file: Option<PathBuf>,
}

impl Default for AclConfig {
    fn default() -> Self {
        Self {
            default_policy: DefaultPolicy::Allow,
            down_policy: DownPolicy::ExtendCache,
            ttl: Duration::from_secs(30),
            has_key_list_policy: false,
            replicates_tokens: false,
            initial_management: Secret::default(),
            bootstrap_reset_file: None,
        }
    }
}

/// What holds for a token that can't be confirmed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, strum::IntoStaticStr)]
#[strum(serialize_all = "kebab-case")]
pub enum DownPolicy {
    /// Everything is allowed, except managing ACLs.
    Allow,
    /// Nothing is allowed. This also holds on a server that has not heard from a leader for a whole TTL.
    Deny,
    /// What was last known, however old. For an unknown token, the default policy.
    ExtendCache,
    /// Like `ExtendCache`, but a known token never waits for a server: it is refreshed in the background.
    AsyncCache,
}

impl DownPolicy {
    pub const ALL: [Self; 4] = [Self::Allow, Self::Deny, Self::ExtendCache, Self::AsyncCache];

    /// Its word in the configuration.
    pub fn word(self) -> &'static str {
        self.into()
    }
}
