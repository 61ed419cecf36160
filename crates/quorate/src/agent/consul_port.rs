//! Opens the server port to Consul's protocol, if the settings allow that.

use std::sync::Arc;

use quorate_base::duration::GoDuration;
use quorate_base::metrics::Registry;
use quorate_config::{Settings, version};
use quorate_consul_rpc::{ConsulPort, PortSettings};
use quorate_peer::Tls;

use super::terms::proposal_bytes_max;

pub(super) fn of(settings: &Settings, tls: &Arc<Tls>, metrics: &Registry) -> Option<ConsulPort> {
    is_open(settings).then(|| ConsulPort::new(port_settings(settings, tls), metrics))
}

fn is_open(settings: &Settings) -> bool {
    settings.cluster.allows_consul_agents || settings.cluster.allows_consul_datacenters
}

pub(super) fn port_settings(settings: &Settings, tls: &Arc<Tls>) -> PortSettings {
    let limits = &settings.limits;
    PortSettings {
        wait_default: limits.wait_default,
        wait_max: limits.wait_max,
        session_ttls: (
            GoDuration::from_ms(limits.session_ttl_min.as_millis() as u64),
            quorate_http::Settings::default().session_ttl_max,
        ),
        consul_version: version::CONSUL_API,
        request_bytes_max: proposal_bytes_max(limits),
        tls: tls.clone(),
    }
}
