//! The mesh, peering, and what only Consul Enterprise has.

use super::Kind::{Any, AnyObject, BlockMap, Blocks, Bool, Duration, Int, List, Text};
use super::Treatment::{NoEffect, NoEffectIf, Renamed, Served, WarnedThat};
use super::{ENTERPRISE, Key, MESH, PEERING, blocks, key};

pub(super) static KEYS: &[Key] = &[
    key("audit.enabled", Bool, Served),
    key("audit.sink", BlockMap(&blocks::AUDIT_SINK), Served),
    key("config_entries.bootstrap", Any, Served),
    key("connect.ca_config", AnyObject, Served),
    key("connect.ca_provider", Text, Served),
    key("connect.enable_mesh_gateway_wan_federation", Bool, NoEffectIf("false", MESH)),
    key("connect.enable_serverless_plugin", Bool, NoEffectIf("false", MESH)),
    key("connect.enabled", Bool, Served),
    key("connect.test_ca_leaf_root_change_spread", Text, Served),
    key("license_path", Text, WarnedThat(ENTERPRISE)),
    key("license_poll_base_time", Text, WarnedThat(ENTERPRISE)),
    key("license_poll_max_time", Text, WarnedThat(ENTERPRISE)),
    key("license_update_base_time", Text, WarnedThat(ENTERPRISE)),
    key("license_update_max_time", Text, WarnedThat(ENTERPRISE)),
    key("non_voting_server", Bool, Renamed("read_replica")),
    key("partition", Text, WarnedThat(ENTERPRISE)),
    key("peering.enabled", Bool, NoEffectIf("false", PEERING)),
    key("peering.test_allow_peer_registrations", Bool, WarnedThat(PEERING)),
    key("primary_gateways", List, WarnedThat(MESH)),
    key("primary_gateways_interval", Duration, WarnedThat(MESH)),
    key("read_replica", Bool, Served),
    key("reporting.license.enabled", Bool, NoEffectIf("false", ENTERPRISE)),
    key("segment", Text, WarnedThat(ENTERPRISE)),
    key("segment_limit", Int, NoEffect),
    key("segment_name_limit", Int, NoEffect),
    key("segments", Blocks(&blocks::SEGMENT), WarnedThat(ENTERPRISE)),
];
