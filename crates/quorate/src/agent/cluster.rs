//! Converts the settings to those of a node among others.

use std::io;
use std::net::IpAddr;
use std::path::Path;
use std::sync::Arc;

use anyhow::Context as _;
use quorate_base::Host;
use quorate_base::duration::GoDuration;
use quorate_base::metrics::Registry;
use quorate_gossip::pool::{Config as PoolConfig, RECONNECT_TIMEOUT_TAG};
use quorate_node::{Cluster, ClusterConfig, Joining, KeepCluster, NotJoined, WanConfig};
use quorate_peer::Tls;
use quorate_protocol::tags::USES_TLS;
use quorate_protocol::{NodeId, PoolTags};

use super::cloud_join::{self, Port};
use super::cluster_ports::ClusterPorts;
use super::data_directory::{gossip_directory, wan_directory};
use super::identity::{self, Identity};
use super::joining;
use crate::BUILD;
use quorate_config::Settings;
use quorate_config::settings::Mode;
use quorate_config::version;

pub(super) fn config(
    settings: &Settings,
    id: NodeId,
    host: &Host,
    directory: &Path,
    metrics: &Registry,
    tls: Arc<Tls>,
) -> anyhow::Result<ClusterConfig> {
    let cluster = &settings.cluster;
    Ok(ClusterConfig {
        bind: settings.addresses.nodes,
        expected: cluster.servers_expected,
        is_read_replica: cluster.is_read_replica,
        cluster: Identity::cluster(host, directory)?,
        keep_cluster: keep_cluster(host, directory, id),
        gossip: gossip(settings, directory, metrics),
        wan: wan(settings, directory),
        tls,
        limits: settings.peers.limits,
        is_allowed: is_allowed(&settings.gossip.member_networks),
        join: cluster.start_join.clone(),
        retry_join: Joining {
            addresses: cluster.retry_join.clone(),
            discovery: cloud_join::discovery(
                &cluster.clouds,
                Port::Default(settings.addresses.gossip.port()),
                cluster.retry_interval,
            ),
            interval: cluster.retry_interval,
            retries_max: cluster.retries_max,
        },
        coordinates: settings.coordinates.clone(),
        version: version::QUORATE.to_owned(),
        revision: BUILD.revision.to_owned(),
        consul_version: version::CONSUL_API.to_owned(),
        tags: own_tags(settings),
    })
}

/// Adapts the configuration to a server that works without other nodes: it starts even if it reaches none.
pub(super) fn for_ports(mut config: ClusterConfig, ports: &ClusterPorts) -> ClusterConfig {
    if ports.is_self_sufficient {
        config.retry_join.addresses.append(&mut config.join);
    }
    if ports.closed.is_some() {
        config.retry_join.addresses.clear();
        config.retry_join.discovery.clear();
        config.wan = None;
    }
    config
}

/// Waits until the node has given up on reaching others, if it needs them.
pub(super) async fn not_joined(cluster: &mut Cluster, is_self_sufficient: bool) -> NotJoined {
    let problem = cluster.not_joined().await;
    if is_self_sufficient {
        tracing::warn!("{problem}; this server continues on its own");
        return std::future::pending().await;
    }
    problem
}

/// TLS between nodes, as the files say now.
pub(super) fn tls(settings: &Settings, host: &Host) -> anyhow::Result<Arc<Tls>> {
    let files = settings.peers.tls.load().map_err(anyhow::Error::msg)?;
    Ok(Arc::new(Tls::new(host, files).context("TLS between nodes")?))
}

fn is_allowed(networks: &[quorate_http::Network]) -> Arc<dyn Fn(IpAddr) -> bool + Send + Sync> {
    let networks = networks.to_vec();
    Arc::new(move |address| networks.is_empty() || networks.iter().any(|network| network.contains(address)))
}

fn keep_cluster(host: &Host, directory: &Path, id: NodeId) -> Arc<KeepCluster> {
    let host = host.clone();
    let directory = directory.to_owned();
    Arc::new(move |cluster| identity::join_cluster(&host, &directory, id, cluster).map_err(io::Error::other))
}

fn gossip(settings: &Settings, directory: &Path, metrics: &Registry) -> quorate_gossip::Settings {
    let gossip = &settings.gossip;
    quorate_gossip::Settings {
        advertise: Some((settings.addresses.advertise, settings.addresses.gossip.port()).into()),
        key: gossip.key.clone(),
        managed_keys: joining::membership(settings).map(|membership| membership.keyring()),
        directory: matches!(settings.mode, Mode::Disk(_)).then(|| gossip_directory(directory)),
        keeps_keys: gossip.keeps_keys,
        options: gossip.options.clone(),
        config: PoolConfig {
            swim: gossip.watching.clone(),
            reconnect_timeout: gossip.reconnect_timeout,
            rejoin_after_leave: settings.cluster.rejoin_after_leave,
            // During a migration, the addresses of Consul's servers may lead to a pool that must stay apart.
            seeks_all_saved: settings.cluster.is_server && !settings.cluster.migrates_from_consul,
        },
        metrics: metrics.clone(),
        ..quorate_gossip::Settings::new(settings.node.name.clone(), settings.addresses.gossip)
    }
}

fn wan(settings: &Settings, directory: &Path) -> Option<WanConfig> {
    let pool = settings.federation.pool.as_ref()?;
    // The gossip metrics stay those of the LAN pool.
    let lan = gossip(settings, directory, &Registry::default());
    let gossip = quorate_gossip::Settings {
        bind: pool.bind,
        advertise: Some((settings.addresses.advertise_wan, pool.bind.port()).into()),
        directory: lan.directory.map(|_| wan_directory(directory)),
        config: PoolConfig { swim: pool.watching.clone(), reconnect_timeout: pool.reconnect_timeout, ..lan.config },
        ..lan
    };
    let addresses = [&pool.start_join[..], &pool.retry_join].concat();
    let discovery = cloud_join::discovery(&pool.clouds, Port::Default(pool.bind.port()), pool.retry_interval);
    let join = Joining { addresses, discovery, interval: pool.retry_interval, retries_max: pool.retries_max };
    Some(WanConfig { gossip, is_allowed: is_allowed(&pool.member_networks), join, extension: None, source: None })
}

/// The tags that only other members and tools need.
fn own_tags(settings: &Settings) -> PoolTags {
    let timeout = settings.gossip.own_reconnect_timeout.map(|timeout| GoDuration::from_ms(timeout.as_millis() as u64));
    let timeout = timeout.map(|timeout| (RECONNECT_TIMEOUT_TAG.to_owned(), timeout.to_string()));
    let acls = if settings.acl.enforced.is_some() { "1" } else { "0" };
    let tags = [(quorate_protocol::ACLS_TAG, acls), ("ft_fs", "1"), ("ft_si", "1")]
        .map(|(name, value)| (name.to_owned(), value.to_owned()));
    let is_server = settings.cluster.is_server;
    // Without this tag, Consul opens its subscriptions in plaintext.
    let is_called_by_consul = settings.cluster.allows_consul_agents || settings.cluster.allows_consul_datacenters;
    let tls = (is_called_by_consul && settings.peers.tls.is_accepted()).then(|| (USES_TLS.to_owned(), "1".to_owned()));
    timeout.into_iter().chain(tags.into_iter().filter(|_| is_server)).chain(tls).collect()
}
