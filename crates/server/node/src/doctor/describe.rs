//! What this node says about itself.

use std::time::Duration;

use futures_util::future::{OptionFuture, join, join3};
use quorate_base::disk::Usage;
use quorate_doctor::{CertificateFiles, Condition, DiskSpace, Exposure, NodeReport, Rollout, ServerReport, Tokenless};
use quorate_gossip::Gossip;
use quorate_protocol::{Access, Caller, DefaultPolicy, Refusal, ReplicationStatus, Resource};
use tokio::time::timeout;

use super::{AgentSetup, Doctor, backups};
use crate::acl::AgentToken;
use crate::server::{Server, Unready};

/// How long the disk, or a question to a different node, may take. The asker waits twice as long.
pub(super) const LOOKUP_TIMEOUT: Duration = Duration::from_secs(1);
/// A server is out of touch after this much silence. On a busy machine, a leader's lease often lapses for less.
const SILENCE_MAX: Duration = Duration::from_secs(2);

/// An election in the other datacenter delays a copy for less.
const REPLICATION_LAG_MAX: Duration = Duration::from_secs(10);

/// How many deleted files a report names.
const DELETED_FILES_MAX: usize = 8;

/// What a server finds on its disk.
#[derive(Default)]
struct OnDisk {
    /// `None` unless all of this could be read.
    space: Option<DiskSpace>,
    deleted_files: Vec<String>,
    backup_ms: Option<u64>,
}

impl Doctor {
    pub(super) async fn describe(&self) -> Result<NodeReport, Refusal> {
        let setup = self.setup()?;
        let server = OptionFuture::from(self.role.server().map(|server| self.describe_server(server, setup)));
        let (report, server) = join(self.describe_agent(setup), server).await;
        Ok(NodeReport { clock_ms: self.local.host.wall.now_ms(), server, ..report })
    }

    /// What every agent has to say.
    pub(super) async fn describe_agent(&self, setup: &AgentSetup) -> NodeReport {
        let mut exposure = setup.exposure.borrow().clone();
        if self.local.joiner.get().is_some_and(|joiner| joiner.is_open()) {
            exposure.tls = Rollout::NotStarted;
            if !self.gossip.as_ref().is_some_and(Gossip::requires_key) {
                exposure.gossip = Rollout::NotStarted;
            }
        }
        let files = timeout(LOOKUP_TIMEOUT, self.look_at_certificates(setup));
        let tokenless = timeout(LOOKUP_TIMEOUT, self.tokenless(&exposure));
        let sync_problem = timeout(LOOKUP_TIMEOUT, (setup.sync_problem)());
        let (files, tokenless, sync_problem) = join3(files, tokenless, sync_problem).await;
        let tokenless = tokenless.ok().flatten().unwrap_or(Tokenless::Unknown);
        NodeReport {
            clock_ms: self.local.host.wall.now_ms(),
            exposure: Exposure { tokenless, ..exposure },
            certificates: (setup.expiring_certificates)(),
            unsaved_tokens: (setup.unsaved_tokens)(),
            sync_problem: sync_problem.ok().flatten(),
            server: None,
            certificate_files: files.ok().flatten().unwrap_or_else(|| vec![CertificateFiles::NotRead]),
            xds_problems: (setup.xds_problems)(),
        }
    }

    async fn look_at_certificates(&self, setup: &AgentSetup) -> Option<Vec<CertificateFiles>> {
        let turn = self.certificates_turn.clone().lock_owned().await;
        let certificate_files = setup.certificate_files.clone();
        let look = move || {
            let _turn = turn;
            certificate_files()
        };
        self.local.host.offload(look).await
    }

    async fn describe_server(&self, server: &Server, setup: &AgentSetup) -> ServerReport {
        let (disk, strangers) = join(timeout(LOOKUP_TIMEOUT, self.look_at_disk(setup)), self.strangers()).await;
        let OnDisk { space, deleted_files, backup_ms } = disk.ok().flatten().unwrap_or_default();
        let member_for = self.sightings.get().map(|it| it.admission.cluster.member_for()).unwrap_or_default();
        ServerReport {
            condition: condition(server, member_for),
            is_in_memory: setup.is_in_memory,
            deleted_files,
            space,
            sync_time: server.consensus.sync_time(),
            backup_age: self.last_backup.age(backup_ms, self.local.host.wall.now_ms()),
            strangers,
            replication_problem: self.datacenters.replication().iter().find_map(replication_problem),
            unready_databases: self.leader.controller().map(|it| it.unready_databases()).unwrap_or_default(),
        }
    }

    async fn look_at_disk(&self, setup: &AgentSetup) -> Option<OnDisk> {
        let turn = self.disk_turn.clone().lock_owned().await;
        let disk = self.local.host.disk.clone();
        let directory = setup.directory.clone();
        let deleted_files = setup.deleted_files.clone();
        let look =
            move || {
                let _turn = turn;
                let mut deleted_files = deleted_files().ok()?;
                deleted_files.truncate(DELETED_FILES_MAX);
                let space = disk.usage(&directory).ok().map(|Usage { free_bytes, total_bytes, free_inodes }| {
                    DiskSpace { free_bytes, total_bytes, free_inodes }
                });
                Some(OnDisk { space, deleted_files, backup_ms: backups::read(&*disk, &directory) })
            };
        self.local.host.offload(look).await?
    }

    /// What a request without a token may do; `None` if a token can't be looked up.
    async fn tokenless(&self, exposure: &Exposure) -> Option<Tokenless> {
        let Some(config) = self.acl.config() else { return Some(Tokenless::AclsOff) };
        if config.default_policy == DefaultPolicy::Allow {
            return Some(Tokenless::AllowedByDefault);
        }
        if exposure.api_address.is_none() {
            return Some(Tokenless::Denied);
        }
        let anonymous = self.permissions_of(&Caller::anonymous()).await?;
        let mut default = self.permissions_of(&self.acl.tokens().get(AgentToken::Default)).await?;
        // Without a default token, that was the anonymous one.
        default.retain(|permission| !anonymous.contains(permission));
        Some(Tokenless::Granted { anonymous, default })
    }

    /// For each kind of resource, the most that a caller may do with any one.
    async fn permissions_of(&self, caller: &Caller) -> Option<Vec<String>> {
        let permissions = match self.acl.last_known_permissions(caller).await {
            Ok(permissions) => permissions,
            Err(Refusal::Denied(_)) => return Some(Vec::new()),
            Err(_) => return None,
        };
        let most = |resource: Resource| {
            let accesses = [(Access::Write, "write"), (Access::Read, "read")];
            let (_, access) = accesses.into_iter().find(|(access, _)| permissions.allows_any(resource, *access))?;
            Some(format!("{}:{access}", resource.word()))
        };
        Some(Resource::ALL.into_iter().filter_map(most).collect())
    }
}

fn replication_problem(copy: &ReplicationStatus) -> Option<String> {
    let error = copy.last_error.as_ref().filter(|_| copy.is_failing).map(|(_, error)| error.clone());
    let lag = || (copy.lag > REPLICATION_LAG_MAX).then(|| format!("they are {} s behind", copy.lag.as_secs()));
    Some(format!("{} from {}: {}", copy.feed, copy.source, error.or_else(lag)?))
}

fn condition(server: &Server, member_for: Duration) -> Condition {
    match server.readiness() {
        Ok(()) => Condition::Ready,
        Err(Unready::NoVote) => Condition::NoVote(member_for),
        Err(Unready::Behind) => Condition::Behind,
        Err(Unready::WentBack) => Condition::WentBack,
        Err(Unready::Diverged) => Condition::Diverged,
        Err(Unready::OutOfTouch) if server.consensus.live_leader().1 < SILENCE_MAX => Condition::Ready,
        Err(Unready::OutOfTouch) => Condition::OutOfTouch,
        Err(Unready::DiskFull) => Condition::DiskFull,
        Err(Unready::Stalled(stall)) => Condition::Stalled(stall.to_string()),
        Err(Unready::Stopped | Unready::Client) => Condition::Stopped,
    }
}
