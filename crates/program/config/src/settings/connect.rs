//! Service identities: the block `connect`.
//!
//! Earlier releases started with any value in it. So a CA that can't be set up is a warning, and none is created in its
//! place.

use std::time::Duration;

use quorate_base::duration::GoDuration;
use quorate_state::ServiceCaConfig;

use super::Resolver;
use super::certificates::{ACCEPTS_INTRO_TOKENS, ACCEPTS_TOKENS};
use crate::merge::Merged;

const PROVIDER: &str = "connect.ca_provider";
const CONFIG: &str = "connect.ca_config";
const SPREAD: &str = "connect.test_ca_leaf_root_change_spread";

/// Whether services get identities, and from which CA.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConnectSettings {
    /// Whether this server runs the CA and serves intentions; on by default only in development.
    pub is_enabled: bool,
    /// The configuration with which the CA is created.
    pub ca: ServiceCaConfig,
    /// Over how long this agent spreads its renewals after a rotation.
    pub rotation_spread: Duration,
}

/// Consul turns `connect` on where it issues certificates to agents. A server that takes over from it, or serves
/// its agents, does the same.
pub(super) fn is_enabled(merged: &Merged, is_dev: bool) -> bool {
    let flag = |key| merged.get(key).and_then(|entry| entry.value.as_bool());
    let is_on = |key| flag(key) == Some(true);
    flag("connect.enabled").unwrap_or(is_dev)
        || (is_on("migrate_from_consul") || is_on("allow_consul_agents"))
            && (is_on(ACCEPTS_TOKENS) || is_on(ACCEPTS_INTRO_TOKENS))
}

impl Resolver<'_> {
    pub(super) fn connect(&self) -> ConnectSettings {
        let is_enabled = is_enabled(self.merged, self.is_dev);
        let given = self.entry(CONFIG).and_then(|entry| entry.value.as_object()).cloned().unwrap_or_default();
        let ca = quorate_ca::initial_config(self.text(PROVIDER).filter(|name| !name.is_empty()), given);
        if is_enabled {
            self.review_ca(&ca);
        } else {
            for key in [PROVIDER, CONFIG].into_iter().filter(|key| self.entry(key).is_some()) {
                self.warn(key, "it has no effect without connect.enabled");
            }
        }
        let spread = self.text(SPREAD).and_then(|text| {
            GoDuration::parse(text).map_err(|problem| self.warn(SPREAD, format_args!("{problem}; it is ignored"))).ok()
        });
        ConnectSettings {
            is_enabled,
            ca,
            rotation_spread: spread.map_or(quorate_node::ROTATION_SPREAD, GoDuration::to_std),
        }
    }

    fn review_ca(&self, ca: &ServiceCaConfig) {
        if let Err(error) = quorate_ca::Settings::of_new(ca).and_then(|settings| settings.check_own_root()) {
            let key = if matches!(error, quorate_ca::Error::Provider(_)) { PROVIDER } else { CONFIG };
            return self.warn(key, format_args!("no CA is created: {error}"));
        }
        for name in quorate_ca::unknown_settings(ca) {
            self.warn(CONFIG, format_args!("the unknown setting {name:?} has no effect"));
        }
    }
}
