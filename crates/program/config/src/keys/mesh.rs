//! The mesh, peering, and what only Consul Enterprise has.

use quorate_base::schema::Shape::{Any, Bool, Duration, Int, List, Map, Record, Text};
use quorate_base::schema::{OBJECT, TEXTS};

use super::Treatment::{NoEffect, NoEffectIf, Refused, RefusedUnless, Renamed, Served, WarnedThat};
use super::{INTERNAL, Key, blocks, key};

const GATEWAYS: &str = "datacenters can't federate through mesh gateways; their servers must reach each other directly";
pub(super) const LICENCE: &str = "Quorate needs no licence, and reports no usage";
const SEGMENTS: &str = "there are no network segments, so every agent would gossip with all others";

pub(super) static KEYS: &[Key] = &[
    key("audit.enabled", Bool, Served),
    key("audit.sink", Map(&Record(blocks::AUDIT_SINK)), Served),
    key("config_entries.bootstrap", Any, Served),
    key("connect.ca_config", OBJECT, Served),
    key("connect.ca_provider", Text, Served),
    key("connect.enable_mesh_gateway_wan_federation", Bool, Refused(GATEWAYS)),
    key("connect.enable_serverless_plugin", Bool, Refused("Envoy is not configured for AWS Lambda")),
    key("connect.enabled", Bool, Served),
    key("connect.test_ca_leaf_root_change_spread", Text, Served),
    key("license_path", Text, WarnedThat(LICENCE)),
    key("license_poll_base_time", Text, WarnedThat(LICENCE)),
    key("license_poll_max_time", Text, WarnedThat(LICENCE)),
    key("license_update_base_time", Text, WarnedThat(LICENCE)),
    key("license_update_max_time", Text, WarnedThat(LICENCE)),
    key("non_voting_server", Bool, Renamed("read_replica")),
    key(
        "partition",
        Text,
        RefusedUnless(
            "\"default\"",
            "there are no admin partitions, so this agent would share its data with all others",
        ),
    ),
    key(
        "peering.enabled",
        Bool,
        NoEffectIf("false", "it only allows requests to peer clusters, and each of those gets an error"),
    ),
    key("peering.test_allow_peer_registrations", Bool, Refused("Quorate does not peer clusters")),
    key("primary_gateways", TEXTS, Refused(GATEWAYS)),
    key("primary_gateways_interval", Duration, WarnedThat("it only paces primary_gateways, which is refused")),
    key("read_replica", Bool, Served),
    key("reporting.license.enabled", Bool, NoEffectIf("false", LICENCE)),
    key("segment", Text, Refused(SEGMENTS)),
    key("segment_limit", Int, NoEffect(INTERNAL)),
    key("segment_name_limit", Int, NoEffect(INTERNAL)),
    key("segments", List(&Record(blocks::SEGMENT)), Refused(SEGMENTS)),
];
