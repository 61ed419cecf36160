//! Lets checks use the CAs and the certificate that the agent has for other nodes: `enable_agent_tls_for_checks`.

use std::sync::Arc;

use quorate_agent::AgentTls;
use quorate_config::Settings;
use quorate_peer::Tls;

/// What checks use, if the settings say so. It follows reloads and renewals of `tls`.
pub(super) fn of(settings: &Settings, tls: &Arc<Tls>) -> Option<AgentTls> {
    let server_name = settings.check_tls.as_ref()?.server_name.clone();
    let tls = tls.clone();
    Some(AgentTls { server_name, current: Arc::new(move || tls.client()) })
}
