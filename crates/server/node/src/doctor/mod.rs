//! Gathers the evidence from which `quorate_doctor` says what is wrong.
//!
//! - `access` decides who may ask, and `gather` pays each server a `visit`, with `direct` requests.
//! - `describe` and `probes` are what each node contributes, and `backups` is a server's record of the last backup.
//! - `invalid` looks for stored ACL entries that can't work.
//! - `strangers` notes the servers that conflict with this cluster.
//! - `sharing` lets many callers use one result.
//!
//! **Invariants**
//! - Nothing here needs a leader, and every wait for a server has a deadline.
//! - Only members of the gossip pool are asked, at the addresses that the pool has for them. A server that gossip has
//!   listed as a stranger gets only a handshake.

mod access;
mod backups;
mod describe;
mod direct;
mod gather;
mod invalid;
mod probes;
mod sharing;
mod strangers;
mod visit;

use std::path::PathBuf;
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;

use futures_util::future::join;
use quorate_base::panics::OrAbort as _;
use quorate_consensus::BoxFuture;
use quorate_doctor::{Certificate, Diagnosis, Exposure, Finding, InvalidEntry, Path, SyncProblem};
use quorate_gossip::Gossip;
use quorate_protocol::{Caller, DoctorReply, DoctorRequest, Refusal, Reply};
use tokio::sync::{Semaphore, watch};
use tokio::time::{Instant, sleep_until};

use self::access::Decision;
pub use self::backups::LAST_BACKUP_FILE;
use self::backups::LastBackup;
pub(crate) use self::invalid::invalid_logins;
use self::sharing::Shared;
pub(crate) use self::strangers::Sightings;
use crate::acl::Acl;
use crate::federation::Datacenters;
use crate::leader::LeaderState;
use crate::local::Local;
use crate::role::Role;
use crate::store::Store;

/// How long a diagnosis is given to later callers.
const DIAGNOSIS_TTL: Duration = Duration::from_secs(3);
/// The least time from the start of the first look to that of the second. An election takes less.
const SECOND_LOOK_AFTER: Duration = Duration::from_secs(1);
/// The least time between the looks, in which a server that has just woken up finds its leader again.
const PAUSE_BETWEEN_LOOKS: Duration = Duration::from_millis(500);

/// What only the program around a node knows about it.
pub struct AgentSetup {
    /// The data directory.
    pub directory: PathBuf,
    /// Whether that is in memory.
    pub is_in_memory: bool,
    /// Who can reach the agent. The node fills in [`Exposure::tokenless`].
    pub exposure: watch::Receiver<Exposure>,
    /// Lists the certificates that are near their end, or past it.
    pub expiring_certificates: Box<dyn Fn() -> Vec<Certificate> + Send + Sync>,
    /// Lists the files that a server needs for its next start, and that somebody has deleted. Blocking.
    pub deleted_files: Arc<dyn Fn() -> std::io::Result<Vec<String>> + Send + Sync>,
    /// Lists the kinds of the agent's own tokens that a restart would change.
    pub unsaved_tokens: Box<dyn Fn() -> Vec<String> + Send + Sync>,
    /// Finds out why the agent's entries in the catalog are not current, if they are not.
    pub sync_problem: Box<dyn Fn() -> BoxFuture<'static, Option<SyncProblem>> + Send + Sync>,
}

/// See the module's description.
pub(crate) struct Doctor {
    local: Arc<Local>,
    store: Arc<Store>,
    role: Role,
    acl: Arc<Acl>,
    leader: Arc<LeaderState>,
    datacenters: Arc<Datacenters>,
    gossip: Option<Gossip>,
    pub(crate) sightings: OnceLock<Arc<Sightings>>,
    pub(crate) setup: OnceLock<AgentSetup>,
    diagnosis: Shared<Diagnosis>,
    last_diagnosis: Mutex<Option<Diagnosis>>,
    invalid_entries: Shared<Vec<InvalidEntry>>,
    server_paths: Shared<Vec<Path>>,
    /// A permit for each client agent that is being probed.
    agent_probes: Semaphore,
    /// Held while a thread looks at the disk, so that a disk that hangs blocks only one.
    disk_turn: Arc<tokio::sync::Mutex<()>>,
    last_backup: LastBackup,
}

impl Doctor {
    pub(crate) fn new(
        (local, store): (Arc<Local>, Arc<Store>),
        role: Role,
        acl: Arc<Acl>,
        leader: Arc<LeaderState>,
        datacenters: Arc<Datacenters>,
        gossip: Option<Gossip>,
    ) -> Self {
        Self {
            local,
            store,
            role,
            acl,
            leader,
            datacenters,
            gossip,
            sightings: OnceLock::new(),
            setup: OnceLock::new(),
            diagnosis: Shared::default(),
            last_diagnosis: Mutex::default(),
            invalid_entries: Shared::default(),
            server_paths: Shared::default(),
            agent_probes: Semaphore::new(probes::AGENTS_MAX),
            disk_turn: Arc::default(),
            last_backup: LastBackup::default(),
        }
    }

    /// Answers a request that has been admitted.
    pub(crate) async fn serve(self: &Arc<Self>, caller: &Caller, request: &DoctorRequest) -> Result<Reply, Refusal> {
        Ok(match request {
            DoctorRequest::Diagnose => DoctorReply::Diagnosis(self.diagnose(caller).await?).into(),
            DoctorRequest::Describe => DoctorReply::Report(self.describe().await?.into()).into(),
            DoctorRequest::Probe(agent) => DoctorReply::Paths(self.probe(agent.as_deref()).await?).into(),
            DoctorRequest::AnnounceBackup => self.announce_backup(caller).await.map(|()| Reply::Done)?,
            DoctorRequest::RecordBackup => self.record_backup().await.map(|()| Reply::Done)?,
        })
    }

    /// Each caller's permission is checked. The diagnosis is the same for all who have it, except for what it says about
    /// ACL entries.
    async fn diagnose(self: &Arc<Self>, caller: &Caller) -> Result<Arc<Diagnosis>, Refusal> {
        if let Decision::Undecided(why) = self.decide(caller).await? {
            let diagnosis = self.diagnosis_of(Vec::new(), vec![why]);
            return Ok(Diagnosis { agent: String::new(), ..diagnosis }.into());
        }
        let doctor = self.clone();
        let asking = self.caller_for_servers(caller);
        let examine = async move { (doctor.examine(&asking).await, Instant::now() + DIAGNOSIS_TTL) };
        let (shared, about_acls) =
            join(self.diagnosis.get(&self.local.host, Box::pin(examine)), self.acl_findings(caller)).await;
        let mut diagnosis = shared?;
        if !about_acls.is_empty() {
            Arc::make_mut(&mut diagnosis).add(about_acls);
        }
        Ok(diagnosis)
    }

    async fn examine(self: &Arc<Self>, caller: &Caller) -> Diagnosis {
        let started = Instant::now();
        let mut evidence = self.gather(caller).await;
        let mut findings = quorate_doctor::diagnose(&evidence);
        if quorate_doctor::needs_second_look(&findings) {
            sleep_until((started + SECOND_LOOK_AFTER).max(Instant::now() + PAUSE_BETWEEN_LOOKS)).await;
            evidence = self.gather(caller).await;
            findings = quorate_doctor::confirm(&findings, quorate_doctor::diagnose(&evidence));
        }
        let mut diagnosis = self.diagnosis_of(evidence.examined(), findings);
        let mut last = self.last_diagnosis.lock().or_abort();
        diagnosis.date_findings(last.as_ref());
        *last = Some(diagnosis.clone());
        diagnosis
    }

    fn diagnosis_of(&self, examined: Vec<String>, findings: Vec<Finding>) -> Diagnosis {
        Diagnosis {
            agent: self.local.name.clone(),
            datacenter: self.local.datacenter.clone(),
            examined_at_ms: self.local.host.wall.now_ms(),
            examined,
            findings,
        }
    }

    /// A server asks the others on its own behalf, since one that lags may not know the token. A client agent has no
    /// permissions of its own.
    fn caller_for_servers(&self, caller: &Caller) -> Caller {
        if self.role.is_server() { Caller::itself() } else { caller.clone() }
    }

    fn setup(&self) -> Result<&AgentSetup, Refusal> {
        self.setup.get().ok_or_else(|| Refusal::Failed("the agent is still starting".to_owned()))
    }
}
