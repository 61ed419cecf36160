//! Wires up all that works with Consul's agents, servers and datacenters. `without_consul` takes its place in a build
//! without the feature `consul`.

mod adoption;

use std::path::Path;
use std::sync::Arc;

use quorate_base::{Host, text_file};
use quorate_config::{Settings, version};
use quorate_consul_interop::{ConsulDatacenters, Interop};
use quorate_consul_rpc::{ConsulPort, ConsulServers, PortSettings, Registrar, saved_auto_config};
use quorate_node::extension::Migrations;
use quorate_node::{Cluster, ClusterConfig, Config, Enrolment, Handle};
use quorate_peer::Tls;
use tracing::{info, warn};

pub(super) use self::adoption::{check, take_over};
pub(crate) use self::adoption::{hand_back, has_taken_over};
use super::terms::proposal_bytes_max;

/// What the agent keeps of this part while it runs.
pub(super) struct Consul {
    /// `None` unless the settings open the server port to Consul's protocol.
    port: Option<ConsulPort>,
    /// `None` in a cluster that is joined with tokens, in which Consul has no part.
    migrations: Option<Arc<dyn Migrations>>,
}

impl Consul {
    /// Starts a node that can work with Consul. Calls to Consul's servers leave from `calling`.
    pub(super) async fn start_node(
        settings: &Settings,
        config: Config,
        cluster: ClusterConfig,
        calling: Host,
        listening: &Host,
    ) -> anyhow::Result<(Handle, Cluster, Self)> {
        if settings.certificates.joiner().is_some() {
            let (node, cluster) = quorate_node::start_cluster(config, cluster, Vec::new(), listening).await?;
            return Ok((node, cluster, Self { port: None, migrations: None }));
        }
        let allowed = &settings.cluster;
        let tls = cluster.tls.clone();
        let is_open = allowed.allows_consul_agents || allowed.allows_consul_datacenters;
        let port = is_open.then(|| ConsulPort::new(port_settings(settings, &tls), &config.metrics));
        let servers = Arc::new(ConsulServers::new(
            calling,
            tls,
            config.account.clone(),
            &settings.datacenter,
            &settings.node.name,
        ));
        let transport = servers.clone();
        let datacenters: Arc<ConsulDatacenters> = Arc::new(move |name| Arc::new(servers.for_datacenter(name)));
        let consul = quorate_consul_interop::Settings {
            transport,
            migrates: allowed.migrates_from_consul,
            allows_agents: allowed.allows_consul_agents,
            datacenters: allowed.allows_consul_datacenters.then_some(datacenters),
            listener: port.clone().map(|port| Arc::new(port) as _),
        };
        let Interop { node, cluster, migrations } =
            quorate_consul_interop::start(config, cluster, consul, Vec::new(), listening).await?;
        Ok((node, cluster, Self { port, migrations: Some(migrations) }))
    }

    pub(super) fn migrations(&self) -> Option<Arc<dyn Migrations>> {
        self.migrations.clone()
    }

    pub(super) fn reload(&self, settings: &Settings, tls: &Arc<Tls>) {
        self.port.iter().for_each(|port| port.set_settings(port_settings(settings, tls)));
        adoption::note_services(settings);
    }

    /// Sends Consul's agents to the other servers.
    pub(super) fn drain(&self) {
        self.port.iter().for_each(ConsulPort::drain);
    }
}

fn port_settings(settings: &Settings, tls: &Arc<Tls>) -> PortSettings {
    let limits = &settings.limits;
    PortSettings {
        wait_default: limits.wait_default,
        wait_max: limits.wait_max,
        session_ttls: limits.session_ttls(),
        consul_version: version::CONSUL_API,
        request_bytes_max: proposal_bytes_max(limits),
        tls: tls.clone(),
    }
}

/// Lets an agent get its certificate from Consul's servers too, or from what Consul's agent has left in this directory.
pub(super) fn extend_enrolment(mut enrolment: Enrolment, directory: &Path) -> Enrolment {
    if enrolment.joiner().is_some() {
        return enrolment;
    }
    let Enrolment { host, tls, datacenter, .. } = &enrolment;
    enrolment.fallback =
        Some(Arc::new(Registrar { host: host.clone(), tls: tls.clone(), datacenter: datacenter.clone() }));
    let saved = directory.join("auto-config.json");
    if !enrolment.credential.is_agent_token()
        && let Err(error) = inherit(&enrolment, &saved)
    {
        warn!(path = %saved.display(), %error, "what Consul's agent got by auto_config can't be used");
    }
    enrolment
}

/// Takes over what Consul's agent has saved, if anything. Its intro token has usually expired long ago.
fn inherit(enrolment: &Enrolment, saved: &Path) -> anyhow::Result<()> {
    /// Such a file has a few kilobytes.
    const BYTES_MAX: usize = 1 << 20;
    let Some(json) = text_file::read(&*enrolment.host.disk, saved, BYTES_MAX)? else { return Ok(()) };
    let (grant, key) = saved_auto_config(&json).map_err(anyhow::Error::msg)?;
    if enrolment.inherit(&grant, &key)? {
        info!("taking over the certificate and the configuration that Consul's agent got by auto_config");
    }
    Ok(())
}
