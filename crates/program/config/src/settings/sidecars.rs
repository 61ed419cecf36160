//! How the agent registers proxies. Earlier releases accepted any range of ports, so a wrong one is only a warning.

use std::ops::RangeInclusive;

use quorate_agent::MeshSettings;

use super::Resolver;
use crate::merge::Merged;

const MIN: &str = "ports.sidecar_min_port";
const MAX: &str = "ports.sidecar_max_port";

/// False for a server without `connect`. A client agent goes by its servers.
pub(super) fn may_have_mesh(merged: &Merged, is_dev: bool) -> bool {
    let flag = |key| merged.get(key).and_then(|entry| entry.value.as_bool());
    super::connect::is_enabled(merged, is_dev) || !(is_dev || flag("server") == Some(true))
}

impl Resolver<'_> {
    pub(super) fn sidecars(&self) -> MeshSettings {
        MeshSettings {
            is_enabled: self.is_server() && may_have_mesh(self.merged, self.is_dev),
            sidecar_ports: self.sidecar_ports(),
            merges_defaults: self.flag("enable_central_service_config").unwrap_or(true),
        }
    }

    fn sidecar_ports(&self) -> Option<RangeInclusive<u16>> {
        let port = |key, default: u16| {
            let given = self.entry(key).and_then(|entry| entry.value.as_i64()).unwrap_or(default.into());
            self.nearest(key, given.max(0), 0..=u16::MAX.into()) as u16
        };
        let (first, last) = MeshSettings::SIDECAR_PORTS.into_inner();
        let first = port(MIN, first);
        let last = port(MAX, last);
        if first > last {
            let key = if self.entry(MIN).is_some() { MIN } else { MAX };
            self.warn(
                key,
                format_args!("there are no ports from {first} to {last}, so each sidecar must name its own"),
            );
        }
        (1..=last).contains(&first).then_some(first..=last)
    }
}
