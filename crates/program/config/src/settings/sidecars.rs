//! How the agent registers proxies.

use std::ops::RangeInclusive;

use quorate_agent::MeshSettings;

use super::Resolver;
use crate::merge::Merged;

const SIDECAR_KEYS: [&str; 2] = ["ports.sidecar_min_port", "ports.sidecar_max_port"];
const EXPOSE_KEYS: [&str; 2] = ["ports.expose_min_port", "ports.expose_max_port"];

/// False for a server without `connect`. A client agent goes by its servers.
pub(super) fn may_have_mesh(merged: &Merged, is_dev: bool) -> bool {
    let flag = |key| merged.get(key).and_then(|entry| entry.value.as_bool());
    super::connect::is_enabled(merged, is_dev) || !(is_dev || flag("server") == Some(true))
}

impl Resolver<'_> {
    pub(super) fn sidecars(&self) -> MeshSettings {
        MeshSettings {
            is_enabled: self.is_server() && may_have_mesh(self.merged, self.is_dev),
            sidecar_ports: self.port_range(SIDECAR_KEYS, MeshSettings::SIDECAR_PORTS),
            expose_ports: self.port_range(EXPOSE_KEYS, MeshSettings::EXPOSE_PORTS),
            merges_defaults: self.flag("enable_central_service_config").unwrap_or(true),
        }
    }

    /// `None` if either end is 0.
    fn port_range(&self, [min, max]: [&'static str; 2], default: RangeInclusive<u16>) -> Option<RangeInclusive<u16>> {
        let port = |key, default: u16| {
            let given = self.entry(key).and_then(|entry| entry.value.as_i64()).unwrap_or(default.into());
            self.nearest(key, given.max(0), 0..=u16::MAX.into()) as u16
        };
        let first = port(min, *default.start());
        let last = port(max, *default.end());
        if first > last && last > 0 {
            let key = if self.entry(min).is_some() { min } else { max };
            self.report(key, format_args!("there are no ports from {first} to {last}"));
        }
        (1..=last).contains(&first).then_some(first..=last)
    }
}
