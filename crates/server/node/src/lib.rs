//! A member of the cluster: combines consensus and state behind one [`Handle`].
//!
//! Everything that can be asked is a [`Request`], and [`Handle::serve`] answers it. A write is encoded, proposed,
//! committed, applied by a single task, published, and only then answered. So a client that got an answer finds its
//! write in every later read from the same server. A read uses the published state without a lock, after making sure
//! that it is as fresh as was asked for. A blocking query is parked on its own topics.
//!
//! **Invariants**
//! - Nothing above this crate touches consensus, and it reaches the state only through a request or a [`View`].
//! - A watch is registered before its question is evaluated, and a batch is published before watches are woken.
//! - A leader's duties are proposals like any other.
//! - Answers are shared only if everything that determines them is equal, including the caller and its rights.

mod access;
mod application;
pub mod archive;
mod ask_pool;
mod asked;
mod caller;
mod certificate_requests;
mod certificates;
mod client;
mod client_answers;
mod clocks;
mod cluster;
pub mod codec;
mod config;
mod control;
mod controller;
mod coordinate_tasks;
mod coordinates;
mod enrolment;
mod error;
mod evaluation;
mod event_gossip;
mod event_wait;
mod events;
mod forward;
mod freshness;
mod generations;
mod govern;
mod handle;
#[cfg(feature = "sabotage")]
mod inside;
mod kept;
mod leader;
mod leadership;
mod lost_leader;
mod members;
pub mod message;
mod metrics;
mod near;
mod park;
mod parked;
mod peers;
mod pool;
mod positions;
mod prepared;
mod prepared_requests;
mod question;
mod reads;
mod request;
mod restore;
mod retry;
mod rights;
#[cfg(feature = "sabotage")]
mod sabotage;
mod selection;
mod serve;
mod served;
mod shown;
mod start;
mod status;
mod turns;
mod txn;
mod unchanged;
mod view;
mod watch;
mod writes;

pub use access::{checked_template, proxy_destination};
pub use caller::Caller;
pub use certificates::{Applicant, AuthorityRequest, CertificateNames, Grant, Introducer, Issuing, Newcomer};
pub use client::{RequestRate, Subject};
#[cfg(feature = "sabotage")]
pub use clocks::history::last_change_of_leader;
pub use cluster::{Cluster, ClusterConfig, ClusterError, Joining, KeepCluster, NotJoined, start as start_cluster};
pub use config::{Config, READ_WAIT};
pub use controller::Controller;
pub use coordinates::CoordinateConfig;
pub use enrolment::{Credential, Enrolment, IssuedFiles, Renewal};
pub use error::{Outcome, ProposeError, ReadError, Refusal, RestoreError};
pub use events::{Event, EventList, EventReceiver, OwnService};
pub use forward::Asker;
pub use freshness::{Consistency, Freshness};
pub use generations::Generations;
pub use handle::Handle;
#[cfg(feature = "sabotage")]
pub use inside::Inside;
pub use leader::{Duty, Leader};
pub use leadership::{Leadership, LeadershipWatch};
pub use members::{Member as PoolMember, Presence, Tags as PoolTags};
pub use parked::WaitPlace;
pub use peers::{Fault, Peers};
pub use pool::{KeyRequest, PoolReply, PoolRequest, PoolStatistics};
pub use prepared::{Execute, Templates};
pub use question::{
    AclQuestion, Answer, Execution, FilterText, HealthQuestion, Indexed, Instance, NodeEntries, NodeMeta, NodeServices,
    Overview, Question, ServiceSummary, Summary, SummaryQuestion, TAGS_MAX, Tags, Tally, TokenFilter, Usage, Wanted,
    bytes_of,
};
pub use quorate_consensus::recovery;
pub use quorate_gossip::KeyReport;
pub use request::{
    AclRequest, Answered, Archive, Ask, AskEvents, Body, Govern, Login, LoginStep, Proposal, Reply, Request,
    StatusFreshness, Wait,
};
pub use restore::{Restore, Restored, unusable};
pub use rights::{
    ACLS_TAG, Access, AclConfig, AgentToken, AgentTokens, DefaultPolicy, DownPolicy, HIDDEN, Holder, Resource, Rights,
    rules_of_identities,
};
#[cfg(feature = "sabotage")]
pub use sabotage::Sabotage;
pub use served::{Served, Waiting};
pub use status::{ClusterHealth, Counts, Server, ServerHealth, Status};
pub use turns::{Busy, Turn, Turns};
pub use txn::{Txn, TxnAnswer};
pub use view::View;
pub use watch::{TooManyWatches, Watch, Woken};

pub use quorate_consensus::{
    BoxFuture, Config as ConsensusConfig, LogWriter, Member, NodeId, PROMISE_MS_MIN, Progress, Role, Rpc, RpcError,
    RpcReply, StartError, Transport, TransportError,
};
