//! Everything that a node can be asked. Topics with several requests have tables of their own.

use std::sync::Arc;

use bytes::Bytes;
use quorate_mesh::{ConfigQuery, ConfigRequest};
use quorate_state::{AclEntry, Key, NodeCoordinate, Operation, Response, Secret, Session, SessionId};

use super::table::requests;
use super::{
    AclRequest, Answered, Archive, Ask, AskEvents, CaRequest, CheckedBy, DoctorRequest, FederationRequest, Govern,
    Limit, Login, PoolRequest, Proposal, Reply, Scope, ServiceCaRequest, StatusFreshness,
};
use crate::config::Configured;
use crate::dry_run::DryRun;
use crate::events::{Event, EventList};
use crate::execute::Execute;
use crate::freshness::{Consistency, Freshness};
use crate::history::{HistoryOutcome, HistoryRequest};
use crate::inspect::{Inspect, Inspected};
use crate::lease::LEASE_PREFIX;
use crate::permissions::{Access, Holder, Resource};
use crate::query::Query;
use crate::restore::{RestorePlan, RestoreRequest};
use crate::status::{Counts, ServerHealth, Status};
use crate::txn::{Txn, TxnAnswer};

static ALL_KEYS: Key = Key::EMPTY;

requests! {
    /// What is asked.
    #[derive(Clone, Debug, PartialEq, derive_more::From)]
    pub enum Body {
        /// Commits an operation. Consul's servers choose the id of a new prepared query themselves, and answer with
        /// that query in [`Reply::Answered`].
        Propose(proposal: Proposal) => {
            tag: 1,
            call: propose -> Response = Reply::Written(response) => response,
            rules: Rules::new(Write, proposal.limit(), Data, proposal.checked_by(), Need::Operation(&proposal.operation)),
        }
        /// Carries out a transaction, or only reads it.
        Txn(txn: Txn) => {
            tag: 2,
            call: txn -> TxnAnswer = Reply::Txn(answer) => answer,
            consistency: txn.consistency,
            rules: match txn.writes {
                true => Rules::new(Write, WriteRate, Data, Leader, Need::Txn(txn)),
                false => Rules::new(Idempotent, ReadRate, Data, Server(txn.consistency), Need::Txn(txn)),
            },
        }
        /// Says what a transaction would change. Only the leader has the time that decides about lock delays.
        DryRun(txn: Txn) => {
            tag: 28 since 18,
            call: dry_run -> DryRun = Reply::DryRun(outcome) => *outcome,
            rules: Rules::new(Idempotent, ReadRate, Data, Leader, Need::Txn(txn)),
        }
        /// Reads, and may wait for a change.
        Ask(ask: Ask) => {
            tag: 3,
            call: ask -> Answered = Reply::Answered(answered) => answered,
            consistency: ask.consistency,
            rules: Rules::new(Read, ask.limit(), ask.scope(), Server(ask.consistency), Need::Query(&ask.query)),
        }
        /// Gives a session its full time to live again. The reply is the session, if there is one.
        RenewSession(id: SessionId) => {
            tag: 4,
            call: renew_session -> Option<Arc<Session>> = Reply::Session(session) => session,
            rules: Rules::new(Idempotent, Unlimited, Data, Leader, Need::Session(*id)),
        }
        /// Fires a user event, for all agents that its filters match.
        Fire(event: Event) => {
            tag: 5,
            call: fire -> () = Reply::Done => (),
            rules: {
                let need = Need::Permission(Resource::Event, Access::Write, &event.name);
                Rules::new(Write, WriteRate, Data, RemoteServer, need)
            },
        }
        /// Lists the user events seen, and may wait for a new one.
        Events(ask: AskEvents) => {
            tag: 6,
            call: events -> EventList = Reply::Events(events) => events,
            rules: Rules::new(Idempotent, Unlimited, Cluster, Agent, Need::CheckedLater),
        }
        /// Saves the whole state.
        Save(consistency: Consistency) => {
            tag: 7,
            call: save -> Archive = Reply::Archive(archive) => archive,
            consistency: consistency,
            rules: Rules::new(Idempotent, Unlimited, Data, Server(*consistency), Need::ACL_WRITE),
        }
        /// Ends a restore or rolls one back, or only says what that would change.
        Restore(request: RestoreRequest) => {
            tag: 29 since 22,
            call: restore -> RestorePlan = Reply::Restore(plan) => *plan,
            rules: {
                let effect = if request.options.is_dry_run { Idempotent } else { MayRevoke };
                Rules::new(effect, Unlimited, Data, Leader, Need::ACL_WRITE)
            },
        }
        /// The leader and the membership.
        Status(freshness: StatusFreshness) => {
            tag: 8,
            call: status -> Status = Reply::Status(status) => *status,
            rules: Rules::new(Idempotent, Unlimited, Cluster, Nobody, Need::Nothing),
        }
        /// The number of entries of each kind.
        Counts => {
            tag: 9,
            call: counts -> Counts = Reply::Counts(counts) => counts,
            rules: Rules::new(Idempotent, Unlimited, Data, Nobody, Need::Nothing),
        }
        /// The datacenters that can be asked: this one, then the others by distance.
        Datacenters => {
            tag: 10,
            call: datacenters -> Vec<Box<str>> = Reply::Datacenters(names) => names,
            rules: Rules::new(Idempotent, Unlimited, Data, Nobody, Need::Nothing),
        }
        /// The read index for a read of this consistency. Servers ask the leader.
        ReadIndex(consistency: Consistency) => {
            tag: 11,
            call: read_index -> u64 = Reply::ReadIndex(index) => index,
            rules: Rules::new(Idempotent, Unlimited, Cluster, Nobody, Need::Nothing),
        }
        /// Changes the membership or the leader. It is answered when that has happened.
        Govern(change: Govern) => {
            tag: 12,
            call: govern -> () = Reply::Done => (),
            rules: Rules::new(Write, Unlimited, Cluster, Leader, Need::OPERATOR_WRITE),
        }
        /// The health of all servers, as the leader sees it.
        Servers => {
            tag: 13,
            call: servers -> Vec<ServerHealth> = Reply::Servers(servers) => servers,
            rules: Rules::new(Idempotent, Unlimited, Cluster, Leader, Need::OPERATOR_READ),
        }
        /// Reports a node's network coordinate, which a server will write to the catalog together with others.
        ReportCoordinate(report: NodeCoordinate) => {
            tag: 15,
            call: report_coordinate -> () = Reply::Done => (),
            rules: Rules::new(Idempotent, Unlimited, Data, Server(Consistency::STALE), Need::Node(&report.node)),
        }
        /// Finds the prepared query for a name or id, and fills it in if it is a template. The answer is
        /// [`Answer::Queries`](crate::Answer::Queries).
        Explain(name: Box<str>, consistency: Consistency) => {
            tag: 16,
            call: explain -> Answered = Reply::Answered(answered) => answered,
            consistency: consistency,
            rules: Rules::new(Read, ReadRate, Data, Server(*consistency), Need::CheckedLater),
        }
        /// Runs a prepared query, whose own token may stand in for the caller's. The answer is
        /// [`Answer::Execution`](crate::Answer::Execution).
        Execute(execute: Box<Execute>, consistency: Consistency) => {
            tag: 17,
            call: execute -> Answered = Reply::Answered(answered) => answered,
            consistency: consistency,
            rules: Rules::new(Read, ReadRate, Data, Nobody, Need::CheckedLater),
        }
        /// A request to the agent's own gossip pool.
        #[from]
        Pool(request: PoolRequest) => {
            tag: 14,
            rules: request.rules(),
        }
        /// A request to the built-in CA.
        #[from]
        Ca(request: CaRequest) => {
            tag: 40,
            rules: request.rules(),
        }
        /// Changes the ACL system. The reply is the entry that was written; `None` after a delete.
        Acl(request: AclRequest) => {
            tag: 18,
            call: change_acl -> Option<AclEntry> = Reply::Acl(entry) => entry,
            rules: {
                let effect = if let AclRequest::Write(_) | AclRequest::Delete(_) = request { MayRevoke } else { Write };
                let checked_by = if let AclRequest::Bootstrap(_) = request { Nobody } else { Leader };
                Rules::new(effect, WriteRate, Global, checked_by, Need::ACL_WRITE)
            },
        }
        /// The rules of the caller's own token. Client agents ask servers.
        Resolve => {
            tag: 19,
            call: resolve -> Holder = Reply::Holder(holder) => holder,
            rules: Rules::new(Read, Unlimited, Data, Nobody, Need::Nothing),
        }
        /// A step of logging in.
        Login(login: Box<Login>) => {
            tag: 30,
            call: log_in -> LoginOutcome = reply @ (Reply::Acl(_) | Reply::AuthUrl(_)) => LoginOutcome::of(reply)?,
            rules: Rules::new(Write, WriteRate, Global, Nobody, Need::Nothing),
        }
        /// Deletes the caller's token, if it came from a login.
        Logout => {
            tag: 31,
            call: log_out -> () = Reply::Done => (),
            rules: Rules::new(MayRevoke, WriteRate, Global, Nobody, Need::Nothing),
        }
        /// A message from a server to the leader's failover controller.
        Control(message: Bytes) => {
            tag: 20,
            call: control -> Bytes = Reply::Control(answer) => answer,
            rules: Rules::new(Write, Unlimited, Data, OnlyServers, Need::Forbidden),
        }
        /// A request about several datacenters.
        #[from(FederationRequest)]
        Federation(request: Box<FederationRequest>) => {
            tag: 21,
            rules: request.rules(),
        }
        /// Searches or explains something.
        Inspect(inspect: Box<Inspect>, consistency: Consistency) => {
            tag: 22,
            call: inspect -> (Inspected, Freshness) = Reply::Inspected(found, freshness) => (*found, freshness),
            consistency: consistency,
            rules: match &**inspect {
                // Somebody whose token has expired must still find the way to log in.
                Inspect::LoginMethods => Rules::new(Read, ReadRate, Data, Nobody, Need::Nothing),
                Inspect::Access(query) if query.subject.is_some() => {
                    Rules::new(Read, ReadRate, Data, Server(*consistency), Need::ACL_READ)
                }
                Inspect::Access(_) | Inspect::Keys(_) | Inspect::Locks => {
                    Rules::new(Read, ReadRate, Data, Server(*consistency), Need::CheckedLater)
                }
            },
        }
        /// An operator's request about databases, which may do no more than this access to `operator` allows. Any server
        /// answers it. The reply is empty if that server runs no failover.
        Failover(access: Access, message: Bytes) => {
            tag: 23,
            call: failover -> Bytes = Reply::Control(answer) => answer,
            // Reads go on without a leader. For a change, a token that was just revoked must not count.
            rules: match *access == Access::Read {
                true => Rules::new(Read, Unlimited, Data, Server(Consistency::STALE), Need::OPERATOR_READ),
                false => Rules::new(Write, Unlimited, Data, Server(Consistency::Default), Need::OPERATOR_WRITE),
            },
        }
        #[from(ServiceCaRequest)]
        ServiceCa(request: Box<ServiceCaRequest>) => {
            tag: 24,
            consistency: request,
            rules: request.rules(),
        }
        /// Changes a config entry or an intention, in the primary datacenter. The permission depends on the entry.
        Config(request: Box<ConfigRequest>) => {
            tag: 25,
            call: configure -> Configured = Reply::Configured(outcome) => outcome,
            rules: Rules::new(MayRevoke, WriteRate, Global, Leader, Need::CheckedLater),
        }
        /// A request that examines the cluster, or records a backup.
        #[from]
        Doctor(request: DoctorRequest) => {
            tag: 26,
            rules: request.rules(),
        }
        /// Reads or changes the history, or takes a change back.
        History(request: Box<HistoryRequest>, consistency: Consistency) => {
            tag: 27,
            call: history -> (HistoryOutcome, Freshness) = Reply::History(outcome, freshness) => (*outcome, freshness),
            consistency: consistency,
            rules: {
                let read = |need| Rules::new(Read, ReadRate, Data, Server(*consistency), need);
                let write = |need| Rules::new(Write, WriteRate, Data, Leader, need);
                match &**request {
                    HistoryRequest::Timeline(_) | HistoryRequest::Versions(_) | HistoryRequest::AsOf(_) => {
                        read(Need::CheckedLater)
                    }
                    HistoryRequest::Status => read(Need::OPERATOR_READ),
                    HistoryRequest::Load => Rules::new(Read, ReadRate, Data, Leader, Need::OPERATOR_READ),
                    HistoryRequest::Undo(_) => Rules::new(MayRevoke, WriteRate, Data, Leader, Need::CheckedLater),
                    HistoryRequest::Revert(_) => write(Need::CheckedLater),
                    // Any setting can make the history forget about all keys.
                    HistoryRequest::Configure(_) => write(Need::OperatorAndKeys(&ALL_KEYS)),
                    HistoryRequest::Purge(prefix) => write(Need::OperatorAndKeys(prefix)),
                }
            },
        }
    }
}

/// What a step of logging in leads to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LoginOutcome {
    /// The new token.
    Token(AclEntry),
    /// Where to go on with a browser.
    AuthUrl(Secret),
}

impl LoginOutcome {
    fn of(reply: Reply) -> Option<Self> {
        match reply {
            Reply::Acl(entry) => entry.map(Self::Token),
            Reply::AuthUrl(url) => Some(Self::AuthUrl(url)),
            _ => None,
        }
    }
}

impl Proposal {
    /// Has no wildcard arm, so that a new operation doesn't compile until it is classified.
    fn checked_by(&self) -> CheckedBy {
        match self.operation {
            // Clients have requests of their own for transactions and ACLs, which are checked more closely.
            Operation::Txn(_)
            | Operation::Acl(_)
            | Operation::Reap(_)
            | Operation::Documents(_)
            | Operation::Federation(_)
            | Operation::Config(_)
            | Operation::SetServiceCa(_)
            | Operation::AdvanceIndex
            | Operation::History(_)
            | Operation::Migrate(..)
            | Operation::Roster(_)
            | Operation::SetCa(_) => CheckedBy::OnlyServers,
            Operation::Key(_)
            | Operation::ActivateFormat(_)
            | Operation::SetManualIps(..)
            | Operation::Folder(_)
            | Operation::SessionCreate(_)
            | Operation::SessionDestroy(_)
            | Operation::Register(_)
            | Operation::Deregister(_)
            | Operation::Restore(_)
            | Operation::UpdateCoordinates(_)
            | Operation::SetAutopilot(..)
            | Operation::QueryCreate(_)
            | Operation::QueryUpdate(_)
            | Operation::QueryDelete(_) => CheckedBy::Leader,
        }
    }

    fn limit(&self) -> Limit {
        match self.operation {
            Operation::Restore(_) | Operation::SetAutopilot(..) => Limit::Unlimited,
            _ => Limit::WriteRate,
        }
    }
}

impl Ask {
    fn limit(&self) -> Limit {
        match &self.query {
            Query::Autopilot => Limit::Unlimited,
            // A proxy asks this for each connection, and the cache answers.
            Query::Config(query) if matches!(**query, ConfigQuery::Rules(_)) => Limit::Unlimited,
            Query::Key(key) if key.as_bytes().starts_with(LEASE_PREFIX.as_bytes()) => Limit::Unlimited,
            _ => Limit::ReadRate,
        }
    }

    fn scope(&self) -> Scope {
        if let Query::Acl(_) = self.query { Scope::Global } else { Scope::Data }
    }
}

impl Body {
    /// Whether it matters if the request is carried out twice.
    pub fn is_write(&self) -> bool {
        matches!(self.rules().effect, super::Effect::Write | super::Effect::MayRevoke)
    }
}

impl From<ConfigRequest> for Body {
    fn from(request: ConfigRequest) -> Self {
        Self::Config(Box::new(request))
    }
}
