//! Autopilot's configuration.

use quorate_base::msgpack::Value;
use quorate_state::Autopilot;
use serde_json::{Value as Json, json};

use super::stamp::read_stamp;

/// The fields of autopilot's configuration.
pub fn autopilot_fields(autopilot: &Autopilot) -> Json {
    json!({
        "CleanupDeadServers": autopilot.cleanup_dead_servers,
        "LastContactThreshold": autopilot.last_contact_threshold_ns,
        "MaxTrailingLogs": autopilot.max_trailing_logs,
        "MinQuorum": autopilot.min_quorum,
        "ServerStabilizationTime": autopilot.server_stabilization_time_ns,
        "RedundancyZoneTag": autopilot.redundancy_zone_tag,
        "DisableUpgradeMigration": autopilot.disable_upgrade_migration,
        "UpgradeVersionTag": autopilot.upgrade_version_tag,
        "CreateIndex": autopilot.stamp.created,
        "ModifyIndex": autopilot.stamp.modified,
    })
}

/// Reads autopilot's configuration.
pub fn read_autopilot(entry: &Value<'_>) -> Autopilot {
    let mut autopilot = Autopilot::default();
    for (name, value) in entry.fields() {
        match name {
            b"CleanupDeadServers" => autopilot.cleanup_dead_servers = value.is_true(),
            b"LastContactThreshold" => autopilot.last_contact_threshold_ns = value.signed(),
            b"MaxTrailingLogs" => autopilot.max_trailing_logs = value.unsigned(),
            b"MinQuorum" => autopilot.min_quorum = value.unsigned(),
            b"ServerStabilizationTime" => autopilot.server_stabilization_time_ns = value.signed(),
            b"RedundancyZoneTag" => autopilot.redundancy_zone_tag = value.text(),
            b"DisableUpgradeMigration" => autopilot.disable_upgrade_migration = value.is_true(),
            b"UpgradeVersionTag" => autopilot.upgrade_version_tag = value.text(),
            _ => read_stamp(name, value, &mut autopilot.stamp),
        }
    }
    autopilot
}
