//! Access control.

use quorate_base::schema::Shape::{Any, Bool, Duration, List, Record, Text};

use super::Treatment::{NoEffectIf, Refused, Renamed, Served};
use super::{Key, blocks, key};

const MANAGED: &str = "there are no tokens for managed service providers; use acl.tokens.initial_management";

pub(super) static KEYS: &[Key] = &[
    key("acl.default_policy", Text, Served),
    key("acl.down_policy", Text, Served),
    key("acl.enable_key_list_policy", Bool, Served),
    key("acl.enable_token_persistence", Bool, Served),
    key("acl.enable_token_replication", Bool, Served),
    key("acl.enabled", Bool, Served),
    key("acl.msp_disable_bootstrap", Bool, Refused(MANAGED)),
    key("acl.policy_ttl", Duration, Served),
    key("acl.role_ttl", Duration, Served),
    key("acl.token_ttl", Duration, Served),
    key("acl.tokens.agent", Text, Served),
    key("acl.tokens.agent_master", Text, Renamed("acl.tokens.agent_recovery")),
    key("acl.tokens.agent_recovery", Text, Served),
    key("acl.tokens.default", Text, Served),
    key("acl.tokens.initial_management", Text, Served),
    key("acl.tokens.managed_service_provider", List(&Record(blocks::MANAGED_SERVICE_PROVIDER)), Refused(MANAGED)),
    key("acl.tokens.master", Text, Renamed("acl.tokens.initial_management")),
    key("acl.tokens.replication", Text, Served),
    key("acl_agent_master_token", Text, Renamed("acl.tokens.agent_recovery")),
    key("acl_agent_token", Text, Renamed("acl.tokens.agent")),
    key("acl_datacenter", Text, Served),
    key("acl_default_policy", Text, Renamed("acl.default_policy")),
    key("acl_down_policy", Text, Renamed("acl.down_policy")),
    key("acl_enable_key_list_policy", Bool, Renamed("acl.enable_key_list_policy")),
    key("acl_enforce_version_8", Any, NoEffectIf("true", "all rules are always enforced")),
    key("acl_master_token", Text, Renamed("acl.tokens.initial_management")),
    key("acl_replication_token", Text, Renamed("acl.tokens.replication")),
    key("acl_token", Text, Renamed("acl.tokens.default")),
    key("acl_ttl", Duration, Renamed("acl.token_ttl")),
    key("enable_acl_replication", Bool, Renamed("acl.enable_token_replication")),
];
