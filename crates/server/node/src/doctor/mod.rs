//! Gathers the evidence from which `quorate_doctor` says what is wrong.
//!
//! - `examine` puts a diagnosis together. `access` decides who may ask, and `gather` pays each server a `visit`, with `direct` requests.
//! - `describe` and `probes` are what each node contributes, and `backups` is a server's record of the last backup.
//! - In the leader's `survey` each agent sends a `check_in` with `digests`, to `compare` with the catalog.
//! - `invalid` looks for stored ACL entries that can't work.
//! - `strangers` notes the servers that conflict with this cluster.
//! - `sharing` lets many callers use one result.
//!
//! **Invariants**
//! - Only the survey needs a leader, and every wait for a server has a deadline.
//! - Only members of the gossip pool are asked, at the addresses that the pool has for them. A node that gossip has
//!   listed as a stranger gets only a handshake, or a request for its members.

mod access;
mod backups;
mod check_in;
mod compare;
mod describe;
mod digests;
mod direct;
mod examine;
mod gather;
mod invalid;
mod probes;
mod sharing;
mod strangers;
mod survey;
mod visit;

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;

use quorate_consensus::BoxFuture;
use quorate_doctor::{Certificate, CertificateFiles, Exposure, InvalidEntry, Path, SyncProblem, Tally, XdsProblem};
use quorate_gossip::Gossip;
use quorate_protocol::{Caller, CheckIn, DoctorReply, DoctorRequest, EntryDigests, Refusal, Reply};
use tokio::sync::{Semaphore, watch};

pub use self::backups::LAST_BACKUP_FILE;
use self::backups::LastBackup;
pub use self::digests::entry_digests;
use self::examine::Diagnoses;
pub(crate) use self::invalid::invalid_logins;
use self::sharing::Shared;
pub(crate) use self::strangers::Sightings;
use crate::acl::Acl;
use crate::federation::Datacenters;
use crate::leader::LeaderState;
use crate::local::Local;
use crate::local::workers::Workers;
use crate::role::Role;
use crate::store::Store;

/// How long a diagnosis is given to later callers.
const DIAGNOSIS_TTL: Duration = Duration::from_secs(3);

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
    /// Digests the agent's address, services and checks with [`entry_digests`]. This may take milliseconds.
    pub entries: Arc<dyn Fn() -> EntryDigests + Send + Sync>,
    pub serves_dns: bool,
    /// Lists the files that no longer have the certificates or CAs in use. Blocking.
    pub certificate_files: Arc<dyn Fn() -> Vec<CertificateFiles> + Send + Sync>,
    /// Lists what is wrong with the agent's Envoys and gRPC programs.
    pub xds_problems: Box<dyn Fn() -> BTreeSet<XdsProblem> + Send + Sync>,
}

/// See the module's description.
pub(crate) struct Doctor {
    local: Arc<Local>,
    store: Arc<Store>,
    workers: Arc<Workers>,
    role: Role,
    acl: Arc<Acl>,
    leader: Arc<LeaderState>,
    datacenters: Arc<Datacenters>,
    gossip: Option<Gossip>,
    pub(crate) sightings: OnceLock<Arc<Sightings>>,
    pub(crate) setup: OnceLock<AgentSetup>,
    diagnoses: Shared<Diagnoses>,
    last_diagnoses: Mutex<Option<Diagnoses>>,
    /// On the leader: the last survey, and the one that takes check-ins.
    tally: Shared<Tally>,
    running_survey: Mutex<Option<Arc<survey::Running>>>,
    /// Held while this agent checks in.
    check_in_turn: tokio::sync::Mutex<()>,
    invalid_entries: Shared<Vec<InvalidEntry>>,
    server_paths: Shared<Vec<Path>>,
    /// A permit for each client agent that is being probed.
    agent_probes: Semaphore,
    /// Held while a thread looks at the disk, so that a disk that hangs blocks only one.
    disk_turn: Arc<tokio::sync::Mutex<()>>,
    /// Held while a thread reads certificates, which may be on a different disk.
    certificates_turn: Arc<tokio::sync::Mutex<()>>,
    last_backup: LastBackup,
}

impl Doctor {
    pub(crate) fn new(
        (local, store, workers): (Arc<Local>, Arc<Store>, Arc<Workers>),
        role: Role,
        acl: Arc<Acl>,
        leader: Arc<LeaderState>,
        datacenters: Arc<Datacenters>,
        gossip: Option<Gossip>,
    ) -> Self {
        Self {
            local,
            store,
            workers,
            role,
            acl,
            leader,
            datacenters,
            gossip,
            sightings: OnceLock::new(),
            setup: OnceLock::new(),
            diagnoses: Shared::default(),
            last_diagnoses: Mutex::default(),
            tally: Shared::default(),
            running_survey: Mutex::default(),
            check_in_turn: tokio::sync::Mutex::default(),
            invalid_entries: Shared::default(),
            server_paths: Shared::default(),
            agent_probes: Semaphore::new(probes::AGENTS_MAX),
            disk_turn: Arc::default(),
            certificates_turn: Arc::default(),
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
            DoctorRequest::Survey(asker) => DoctorReply::Survey(self.serve_survey(asker).await?).into(),
            DoctorRequest::CheckIn(check_in) => {
                DoctorReply::CheckedIn(self.receive_check_in(caller, CheckIn::clone(check_in)).await?).into()
            }
        })
    }

    fn setup(&self) -> Result<&AgentSetup, Refusal> {
        self.setup.get().ok_or_else(|| Refusal::Failed("the agent is still starting".to_owned()))
    }
}
