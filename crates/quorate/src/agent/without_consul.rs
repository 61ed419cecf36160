//! Takes the place of `consul` in a build without that feature. Whatever would need it is refused before the agent starts.

use std::path::Path;
use std::sync::Arc;

use anyhow::{bail, ensure};
use quorate_base::{Host, text_file};
use quorate_cli::HandedBack;
use quorate_config::Settings;
use quorate_config::settings::Mode;
use quorate_gossip::MEMBERS_FILE;
use quorate_node::extension::{Migrations, Migrator};
use quorate_node::{Cluster, ClusterConfig, Config, Enrolment, Handle};
use quorate_peer::Tls;
use quorate_protocol::migration::{ANY_POOL_FILE, MIGRATION_FILE, OWN_POOL_FILE};
use quorate_protocol::{Access, BoxFuture, Caller, Refusal, Resource};

use super::data_directory::{Adopted, directory_of_consul, gossip_directory};

const NEEDED: &str = "needs a build of Quorate with the feature consul";

pub(super) fn check(settings: &Settings) -> anyhow::Result<Vec<String>> {
    let cluster = &settings.cluster;
    ensure!(!cluster.migrates_from_consul, "migrate_from_consul {NEEDED}");
    ensure!(!cluster.allows_consul_agents, "allow_consul_agents {NEEDED}");
    ensure!(!cluster.allows_consul_datacenters, "allow_consul_datacenters {NEEDED}");
    if let Some(directory) = directory_of_consul(settings) {
        bail!("Consul's agent has run in {}, and using that directory {NEEDED}", directory.display());
    }
    if let Mode::Disk(directory) = &settings.mode {
        // The others would refuse this node. As a leader, it would take them for gone and remove them from the catalog.
        let has = |name| gossip_directory(directory).join(name).exists();
        let may_be_among_consul = has(MIGRATION_FILE) || has(ANY_POOL_FILE) && has(MEMBERS_FILE);
        ensure!(
            has(OWN_POOL_FILE) || !may_be_among_consul,
            "this node is in a pool of Consul, or in a migration that is not finished, and that {NEEDED}"
        );
    }
    Ok(Vec::new())
}

/// There is nothing to take over. An agent that had not decided on a kind of pool can now join only Quorate's.
pub(super) fn take_over(settings: &Settings, host: &Host) -> anyhow::Result<Option<Adopted>> {
    check(settings)?;
    if let Mode::Disk(directory) = &settings.mode
        && gossip_directory(directory).join(ANY_POOL_FILE).exists()
    {
        text_file::replace(&*host.disk, &gossip_directory(directory), OWN_POOL_FILE, "")?;
    }
    Ok(None)
}

pub(crate) fn has_taken_over(_: &Path) -> bool {
    true
}

pub(crate) fn hand_back(_: &Path, _: bool) -> anyhow::Result<HandedBack> {
    bail!("this {NEEDED}")
}

pub(super) fn extend_enrolment(enrolment: Enrolment, _: &Path) -> Enrolment {
    enrolment
}

#[derive(Clone)]
pub(super) struct Consul(Handle);

impl Consul {
    pub(super) async fn start_node(
        _: &Settings,
        config: Config,
        cluster: ClusterConfig,
        _: Host,
        listening: &Host,
    ) -> anyhow::Result<(Handle, Cluster, Self)> {
        let (node, cluster) = quorate_node::start_cluster(config, cluster, Vec::new(), listening).await?;
        Ok((node.clone(), cluster, Self(node)))
    }

    pub(super) fn migrations(&self) -> Option<Arc<dyn Migrations>> {
        Some(Arc::new(self.clone()))
    }

    pub(super) fn reload(&self, _: &Settings, _: &Arc<Tls>) {}

    pub(super) fn drain(&self) {}
}

impl Migrations for Consul {
    /// A caller without the permission is denied, as in any build.
    fn direct(&self, caller: Caller) -> BoxFuture<'_, Result<Box<dyn Migrator>, Refusal>> {
        Box::pin(async move {
            self.0.acl().cluster_permissions(&caller).await?.require(Resource::Acl, Access::Write, "")?;
            Err(Refusal::Conflict(format!("a migration {NEEDED}")))
        })
    }
}
