//! Access control, and the agent's own tokens.

use std::collections::BTreeMap;

use quorate_base::names::check_secret;
use quorate_node::{AclConfig, AgentToken, DownPolicy};
use quorate_protocol::DefaultPolicy;
use quorate_state::Secret;

use super::Resolver;

/// Access control.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AclSettings {
    /// How ACLs are enforced; `None` if they are off, which is the default.
    pub enforced: Option<AclConfig>,
    /// The agent's own tokens.
    pub tokens: BTreeMap<AgentToken, Secret>,
    /// Whether `acl.enable_token_persistence` is set to true. Only then do Consul and earlier releases use saved tokens.
    pub keeps_tokens: bool,
    /// Whether tokens that are set through the API are saved in the data directory, which is the default.
    pub saves_tokens: bool,
}

impl Resolver<'_> {
    pub(super) fn acl(&self) -> AclSettings {
        let config = AclConfig {
            default_policy: self.default_policy(),
            down_policy: self.down_policy(),
            // A client agent gets a token together with its policies and roles, so the shortest of the three counts.
            ttl: ["acl.token_ttl", "acl.policy_ttl", "acl.role_ttl"]
                .into_iter()
                .filter(|path| self.entry(path).is_some())
                .map(|path| self.duration(path, AclConfig::default().ttl))
                .min()
                .unwrap_or(AclConfig::default().ttl),
            has_key_list_policy: self.is_on("acl.enable_key_list_policy"),
            // As in Consul, the token's old name implies it.
            replicates_tokens: self.flag("acl.enable_token_replication").unwrap_or_else(|| {
                self.entry("acl.tokens.replication").is_some_and(|entry| entry.old_name().is_some())
            }),
            initial_management: self.text("acl.tokens.initial_management").unwrap_or_default().into(),
            bootstrap_reset_file: None,
        };
        if self.flag("acl.enabled") == Some(false) && config.default_policy == DefaultPolicy::Deny {
            self.warn("acl.default_policy", "it has no effect while acl.enabled is false; everybody may do everything");
        }
        let secrets = self.merged.values().filter(|entry| entry.key.path.starts_with("acl.tokens."));
        for entry in secrets {
            if let Err(problem) = check_secret(entry.value.as_str().unwrap_or_default()) {
                self.report(entry.key.path, problem);
            }
        }
        let token = |purpose: AgentToken| Some((purpose, self.text(&format!("acl.tokens.{}", purpose.word()))?.into()));
        AclSettings {
            enforced: self.has_acls().then_some(config),
            tokens: AgentToken::ALL.into_iter().filter_map(token).collect(),
            keeps_tokens: self.is_on("acl.enable_token_persistence"),
            saves_tokens: self.flag("acl.enable_token_persistence").unwrap_or(true),
        }
    }

    /// Whether the configuration turns ACLs on. Before Consul 1.4, naming the datacenter did that.
    pub(super) fn has_acls(&self) -> bool {
        self.flag("acl.enabled").unwrap_or(self.text("acl_datacenter").is_some_and(|name| !name.is_empty()))
    }

    fn default_policy(&self) -> DefaultPolicy {
        match self.text("acl.default_policy") {
            None | Some("allow") => DefaultPolicy::Allow,
            Some("deny") => DefaultPolicy::Deny,
            Some(_) => {
                self.report("acl.default_policy", "it must be \"allow\" or \"deny\"");
                DefaultPolicy::Deny
            }
        }
    }

    fn down_policy(&self) -> DownPolicy {
        let word = self.text("acl.down_policy").unwrap_or(DownPolicy::ExtendCache.word());
        DownPolicy::ALL.into_iter().find(|policy| policy.word() == word).unwrap_or_else(|| {
            self.report("acl.down_policy", "it must be \"allow\", \"deny\", \"extend-cache\" or \"async-cache\"");
            DownPolicy::Deny
        })
    }
}
