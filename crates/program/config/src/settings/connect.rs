//! Service identities: the block `connect`.

use std::time::Duration;

use quorate_base::duration::GoDuration;
use quorate_base::spelling::did_you_mean;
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
        // Client agents get their certificates from the servers' CA.
        if self.is_server() && is_enabled {
            self.review_ca(&ca);
        } else if self.is_server() {
            self.require(PROVIDER, "connect.enabled");
            self.require(CONFIG, "connect.enabled");
        }
        let spread = self
            .text(SPREAD)
            .and_then(|text| GoDuration::parse(text).map_err(|problem| self.report(SPREAD, problem)).ok());
        ConnectSettings {
            is_enabled,
            ca,
            rotation_spread: spread.map_or(quorate_node::ROTATION_SPREAD, GoDuration::to_std),
        }
    }

    fn review_ca(&self, ca: &ServiceCaConfig) {
        if let Err(error) = quorate_ca::Settings::of_new(ca).and_then(|settings| settings.check_own_root()) {
            let key = if matches!(error, quorate_ca::Error::Provider(_)) { PROVIDER } else { CONFIG };
            return self.report(key, format_args!("no CA can be created: {error}"));
        }
        for name in quorate_ca::unknown_settings(ca) {
            if name.replace('_', "").eq_ignore_ascii_case("rotationperiod") {
                self.warn(CONFIG, format_args!("{name:?} has no effect: Consul never used it either"));
            } else {
                let hint = did_you_mean(&name, quorate_ca::setting_names());
                self.report_in(CONFIG, &name, format_args!("unknown setting {name:?}{hint}"));
            }
        }
    }
}
