//! What a node answers.

use std::sync::Arc;

use bytes::Bytes;
use quorate_state::{AclEntry, Index, Response, Root, Secret, Session};
use tokio::sync::mpsc;

use crate::certificates::{ClusterOverview, Grant, NewJoinToken};
use crate::config::Configured;
use crate::doctor::DoctorReply;
use crate::dry_run::DryRun;
use crate::error::Refusal;
use crate::events::EventList;
use crate::federation::FederationReply;
use crate::freshness::Freshness;
use crate::history::HistoryOutcome;
use crate::inspect::Inspected;
use crate::permissions::Holder;
use crate::pool::PoolReply;
use crate::query::{Answer, Indexed};
use crate::replication::Delta;
use crate::restore::RestorePlan;
use crate::service_ca::ServiceCaReply;
use crate::status::{Counts, ServerHealth, Status};
use crate::txn::TxnAnswer;

/// The reply to a request.
#[derive(Debug, derive_more::From)]
pub enum Reply {
    /// The state's answer to an operation.
    Written(Response),
    /// The outcome of a transaction.
    Txn(TxnAnswer),
    /// The answer to a query.
    Answered(Answered),
    /// The session, if there is one.
    Session(Option<Arc<Session>>),
    Done,
    /// The events seen.
    Events(EventList),
    /// A point-in-time copy of the state.
    Archive(Archive),
    /// The node and the cluster as the node knows it.
    Status(Box<Status>),
    /// The number of entries of each kind.
    Counts(Counts),
    Datacenters(Vec<Box<str>>),
    /// An index in the log.
    ReadIndex(u64),
    /// The health of all servers.
    Servers(Vec<ServerHealth>),
    /// What the pool answered.
    Pool(PoolReply),
    /// The trusted roots of the built-in CA.
    Roots(Vec<Root>),
    /// A certificate for a client agent.
    Grant(Box<Grant>),
    /// A join token, with its secret.
    JoinToken(Box<NewJoinToken>),
    /// What the primary grants a datacenter that has joined with a token.
    FederationAccess(Box<quorate_state::FederationAccess>),
    /// Who has joined the cluster.
    Cluster(Box<ClusterOverview>),
    /// The ACL entry that was written; `None` after a delete.
    Acl(Option<AclEntry>),
    /// The rules of a token.
    Holder(Holder),
    /// Where to log in with a browser.
    AuthUrl(Secret),
    /// What the controller answered.
    Control(Bytes),
    /// Something about several datacenters.
    #[from(FederationReply)]
    Federation(Box<FederationReply>),
    /// What was found, or the explanation.
    Inspected(Box<Inspected>, Freshness),
    /// What the CA of services answered.
    ServiceCa(Box<ServiceCaReply>),
    /// The outcome of a change to a config entry or an intention.
    Configured(Configured),
    /// What the doctor found.
    #[from(DoctorReply)]
    Doctor(Box<DoctorReply>),
    /// What the history says, or why it can't.
    History(Box<HistoryOutcome>, Freshness),
    /// What a transaction would do.
    DryRun(Box<DryRun>),
    /// What a restore or a rollback has changed, or would.
    Restore(Box<RestorePlan>),
}

/// For those who pass on requests of any kind, and so have no [`Call`](super::Call).
impl Reply {
    /// The reply to a query.
    pub fn into_answered(self) -> Result<Answered, Refusal> {
        if let Self::Answered(answered) = self { Ok(answered) } else { Err(Refusal::wrong_reply()) }
    }

    /// The reply to a pull.
    pub fn into_delta(self) -> Result<Delta, Refusal> {
        let Self::Federation(reply) = self else { return Err(Refusal::wrong_reply()) };
        if let FederationReply::Pull(delta) = *reply { Ok(delta) } else { Err(Refusal::wrong_reply()) }
    }

    /// Completes the reply to [`Body::Save`](super::Body::Save), whose bytes travel separately.
    pub fn with_pieces(self, pieces: mpsc::Receiver<Bytes>) -> Result<Self, Refusal> {
        let Self::Archive(archive) = self else { return Err(Refusal::wrong_reply()) };
        Ok(Self::Archive(Archive { pieces, ..archive }))
    }
}

/// The answer to a query.
#[derive(Clone, Debug)]
pub struct Answered {
    /// The answer with its index. Pointer equality implies the same answer.
    pub answer: Arc<Indexed>,
    /// How fresh it is.
    pub freshness: Freshness,
    /// Whether the answer may be shared with other callers, which makes anything derived from it worth caching.
    pub is_shared: bool,
    /// Whether it was computed for an earlier caller.
    pub is_cached: bool,
    /// Whether a wait ended because the caller's permissions changed. The answer may then differ although its index
    /// doesn't.
    pub has_new_permissions: bool,
    /// The index of the last change to the caller's token, or to any policy or role, since the token was created; 0 if
    /// there was none, or if that is not known.
    pub permissions_index: Index,
}

impl Answered {
    /// An answer for one caller only.
    pub fn new(answer: Arc<Indexed>, freshness: Freshness) -> Self {
        Self { answer, freshness, is_shared: false, is_cached: false, has_new_permissions: false, permissions_index: 0 }
    }

    /// The index to show to a program that has waited for a change after `seen`. Most programs drop an answer with the
    /// index that they have, and nobody knows with which permissions they got theirs. So a change of permissions counts
    /// as a change of the answer. That hides no other change, because this answer is from after it.
    pub fn index_after(&self, seen: Index) -> Index {
        if seen == 0 { self.answer.index } else { self.answer.index.max(self.permissions_index) }
    }

    /// The answer without its index.
    pub fn content(&self) -> &Answer {
        &self.answer.answer
    }
}

/// The state as an archive.
#[derive(Debug)]
pub struct Archive {
    /// The largest index in it; at least 1.
    pub index: Index,
    /// How fresh it is.
    pub freshness: Freshness,
    pub pieces: mpsc::Receiver<Bytes>,
}

impl Archive {
    /// Splits the archive into its metadata and its bytes.
    pub fn split(self) -> (Self, mpsc::Receiver<Bytes>) {
        (Self { pieces: mpsc::channel(1).1, ..self }, self.pieces)
    }
}
