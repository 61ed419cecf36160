//! Settings that do nothing without a second one, their switch.
//!
//! A missing switch is an error. One that is off is a choice that somebody has written down.

use super::Resolver;
use crate::entry::asks;
use crate::{Entry, introduced};

/// Each switch, and the keys that need it.
const SWITCHES: &[(&str, &[&str])] = &[
    ("audit.enabled", &["audit.sink"]),
    (
        "auto_config.enabled",
        &["auto_config.intro_token", "auto_config.intro_token_file", "auto_config.server_addresses"],
    ),
    (
        "auto_config.authorization.enabled",
        &[
            "auto_config.authorization.static.jwks_url",
            "auto_config.authorization.static.jwt_validation_pub_keys",
            "auto_config.authorization.static.oidc_discovery_url",
        ],
    ),
    ("limits.request_limits.mode", &["limits.request_limits.read_rate", "limits.request_limits.write_rate"]),
];

/// Tokens that an agent shows to the servers. A client agent does so even if it enforces nothing itself.
const SHOWN_TOKENS: [&str; 4] =
    ["acl.tokens.agent", "acl.tokens.config_file_service_registration", "acl.tokens.default", "acl.tokens.dns"];

impl Resolver<'_> {
    pub(super) fn check_switches(&self) {
        for (switch, keys) in SWITCHES {
            keys.iter().for_each(|key| self.require(key, switch));
        }
        // The API of failover takes its rules from HTTPS.
        if !self.is_on("failover.api.tls") {
            self.require("tls.https.verify_incoming", "ports.https");
        }
        if !self.has_acls() && !introduced::is_awaited(self.merged) {
            for entry in self.merged.values().filter(|entry| self.needs_acls(entry)) {
                self.require(entry.key.path, "acl.enabled");
            }
        }
    }

    /// Refuses a key that asks for something, if its switch is missing.
    pub(super) fn require(&self, path: &str, switch: &str) {
        let is_asked = self.entry(path).is_some_and(|entry| asks(&entry.value));
        let is_missing = self.entry(switch).is_none_or(|entry| entry.value == "") && self.is_read(switch);
        if is_asked && is_missing {
            self.report(path, format_args!("it has no effect without {switch}; set that, or remove this"));
        }
    }

    fn needs_acls(&self, entry: &Entry) -> bool {
        match entry.key.path {
            _ if introduced::is_source(self.merged, entry) => false,
            "acl.default_policy" | "acl.down_policy" => entry.value == "deny",
            "acl.enable_key_list_policy" | "acl.enable_token_replication" => true,
            path if SHOWN_TOKENS.contains(&path) => self.is_server(),
            path => path.starts_with("acl.tokens."),
        }
    }
}
