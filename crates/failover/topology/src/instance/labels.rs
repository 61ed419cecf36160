//! What an operator's own queries and patterns say about a server.

use serde::{Deserialize, Serialize};

/// How much an operator wants a server to be promoted. Better ones come first.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, strum::IntoStaticStr)]
#[strum(serialize_all = "snake_case")]
pub enum PromotionRule {
    /// Before others.
    Prefer,
    /// No preference.
    #[default]
    Neutral,
    /// After others.
    PreferNot,
    /// Never.
    MustNot,
}

impl PromotionRule {
    /// The name by which operators know it.
    pub fn name(self) -> &'static str {
        self.into()
    }

    pub fn named(name: &str) -> Option<Self> {
        [Self::Prefer, Self::Neutral, Self::PreferNot, Self::MustNot].into_iter().find(|rule| rule.name() == name)
    }
}

/// The results of the operator's own queries and patterns. A text is empty if there is none.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Labels {
    pub datacenter: String,
    pub region: String,
    /// Its physical environment, such as a rack or a zone.
    pub environment: String,
    /// A name for people.
    pub alias: String,
    pub cluster_alias: String,
    pub cluster_domain: String,
    pub rule: Option<PromotionRule>,
    /// How much it is wanted as a semi-synchronous replica; 0 for never.
    pub semi_sync_priority: Option<u32>,
    /// Its lag in seconds, which counts instead of the server's own figure.
    pub lag_s: Option<u64>,
}
