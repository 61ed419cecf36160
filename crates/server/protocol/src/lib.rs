//! What a node can be asked and what it answers, and the bytes of both. This is all that a front end or a remote server
//! needs.
//!
//! - A [`Request`] has a [`Caller`] and a [`Body`]. It gets a [`Reply`] or a [`Refusal`]. Each kind is
//!   declared once, with its [`Rules`] and with a function in [`calls`] that knows the type of its reply.
//! - A [`Query`] is a read as a value. An [`Evaluator`] answers it on a given state, within the caller's
//!   [`Permissions`].
//! - [`message`] encodes requests and replies between nodes, [`codec`] commands and records in the log and in
//!   snapshots, and [`archive`] reads the files of `snapshot save`. [`tags`] has what nodes say about themselves in
//!   gossip.
//!
//! **Invariant:** there is no task, socket, file, clock or randomness here.

pub mod archive;
mod caller;
mod certificates;
pub mod codec;
mod config;
mod doctor;
mod dry_run;
mod error;
pub mod events;
mod execute;
mod federation;
mod freshness;
pub mod history;
pub mod inspect;
mod invalid;
mod lease;
pub mod message;
pub mod migration;
mod origin;
mod permissions;
mod placement;
mod pool;
mod query;
mod replication;
mod request;
pub mod restore;
mod retry;
mod selection;
mod served;
mod service_ca;
mod status;
pub mod tags;
pub mod targets;
pub mod translate;
mod txn;
mod upgrade;
pub mod validate;

pub use caller::Caller;
pub use certificates::{
    Applicant, Application, CertificateNames, ClusterAccess, ClusterBootstrap, ClusterOverview, DatacenterApplication,
    DatacenterReport, Grant, LocalKey, NewJoinToken,
};
pub use config::{Configured, Revert, Site};
pub use doctor::{CachedService, CheckIn, DoctorReply, EntryDigests, FORMAT_OF_SURVEYS};
pub use dry_run::{DRY_RUN_CHANGES_MAX, DryRun, EntryKind, PlannedChange};
pub use error::{Busy, Denial, Outcome, ProposeError, RateLimited, ReadError, Refusal, RestoreError, TooManyWatches};
pub use events::{Event, EventList};
pub use execute::Execute;
pub use federation::{Amendment, FederationReply, Heartbeat, LinkState, LinkStatus, ReplicationStatus};
pub use freshness::{Consistency, Freshness};
pub use invalid::InvalidRequest;
pub use lease::LEASE_PREFIX;
pub use origin::Origin;
pub use permissions::{
    ACLS_TAG, Access, AclFilter, Bearer, DefaultPolicy, HIDDEN, Held, Holder, Permissions, Resource,
    rules_of_identities,
};
pub use placement::Placement;
pub use pool::{KeyRequest, PoolKeys, PoolReply, PoolStatistics};
pub use query::{
    AclQuery, Answer, Evaluator, Execution, FilterText, HealthQuery, Indexed, Instance, LONG_BYTES, NODE_META_MAX,
    NodeEntries, NodeMeta, NodeServices, Overview, Query, ServiceSummary, Summary, SummaryQuery, TAGS_MAX, Tags, Tally,
    TokenFilter, TooCostly, Usage, Wanted, bytes_of, feed, instances_on, is_health_long,
};
pub use quorate_consensus::{BoxFuture, LogId, Member, NodeId, Progress, Role};
pub use quorate_gossip::KeyReport;
pub use quorate_mesh::{ConfigQuery, ConfigRequest, IntentionId};
pub use replication::{Delta, Pull, Update};
pub use request::{
    AclRequest, Answered, Archive, Ask, AskEvents, Body, CaRequest, Call, CheckedBy, DoctorRequest, Effect,
    FederationRequest, Govern, Limit, Login, LoginOutcome, LoginStep, Need, PoolRequest, Proposal, Reply, ReplyReader,
    Request, Rules, Scope, ServiceCaRequest, Signed, StatusFreshness, Wait, calls,
};
pub use retry::Retry;
pub use served::{Served, Waiting, done, unexpected};
pub use service_ca::{ServiceCaReply, ServiceRoots};
pub use status::{ClusterHealth, Counts, Server, ServerHealth, Status};
pub use tags::{ConsulServer, Member as PoolMember, Presence, Tags as PoolTags};
pub use txn::{InvalidStep, Txn, TxnAnswer};
pub use upgrade::{Upgrade, UpgradeStage};
