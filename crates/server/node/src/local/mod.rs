//! Who this node is.

pub(crate) mod fair_queue;
pub(crate) mod generations;
pub(crate) mod workers;

use std::sync::{Arc, OnceLock};

use quorate_base::Host;
use quorate_consensus::{NodeId, Progress, Role};
use quorate_gossip::keyring::Keyring;
use quorate_protocol::{Applicant, Application, Grant, Site, Status};
use quorate_state::{FederationAccess, Format, State};
use tokio::sync::watch;
use uuid::Uuid;

/// This node's identity and machine. None of it changes once it is known.
pub(crate) struct Local {
    pub(crate) host: Host,
    pub(crate) id: NodeId,
    pub(crate) name: String,
    pub(crate) datacenter: String,
    /// Follows the id of the cluster that this server belongs to.
    pub(crate) cluster: OnceLock<watch::Receiver<Option<Uuid>>>,
    /// The primary datacenter, if the configuration names one.
    pub(crate) configured_primary: Option<String>,
    /// The newest format that this node claims to read.
    pub(crate) format_newest: Format,
    /// See [`Config::format_of_new_cluster`](crate::Config::format_of_new_cluster).
    pub(crate) format_of_new_cluster: Format,
    /// See [`Config::domain`](crate::Config::domain).
    pub(crate) domain: String,
    /// Whether service identities are on.
    pub(crate) connect: bool,
    /// Whether a connection without an intention is allowed.
    pub(crate) allows_by_default: bool,
    /// See [`Config::admits_servers`](crate::Config::admits_servers).
    pub(crate) admits_servers: bool,
    /// Set when the node has its pools.
    pub(crate) use_keys: OnceLock<UseKeys>,
    /// Set when a node of a cluster that is joined with tokens runs.
    pub(crate) joiner: OnceLock<Arc<dyn Keyholder>>,
}

/// A node that has its cluster's keys.
pub(crate) trait Keyholder: Send + Sync {
    /// Gives them to a server that lacks them, and so can't help to elect a leader. It must have joined, or be needed
    /// for a quorum and have a join token.
    fn pass_keys_on(&self, host: &Host, asked: (&Applicant, &Application), is_needed: bool) -> Option<Grant>;

    /// Whether nodes that have not joined still get in.
    fn is_open(&self) -> bool;
}

/// Has a node's pools use the gossip keys of a revision of the cluster's CA, and announces that revision.
pub(crate) type UseKeys = Box<dyn Fn(u64, &Keyring, Option<&Arc<FederationAccess>>) + Send + Sync>;

impl Local {
    /// The id of its cluster, once it has one.
    pub(crate) fn cluster_id(&self) -> Option<uuid::Uuid> {
        self.cluster.get().and_then(|id| *id.borrow())
    }

    pub(crate) fn name(&self) -> &str {
        &self.name
    }

    pub(crate) fn datacenter(&self) -> &str {
        &self.datacenter
    }

    pub(crate) fn site(&self) -> Site<'_> {
        let cluster = self.cluster.get().and_then(|id| *id.borrow());
        Site { datacenter: &self.datacenter, cluster, allows_by_default: self.allows_by_default }
    }

    /// The datacenter whose ACLs hold here, unless that is this one.
    pub(crate) fn remote_primary<'a>(&'a self, state: &'a State) -> Option<&'a str> {
        let configured = self.configured_primary.as_ref().unwrap_or(&self.datacenter);
        Some(state.primary(configured)).filter(|primary| *primary != self.datacenter)
    }

    /// Whether the configuration names a different datacenter as the primary.
    pub(crate) fn is_configured_as_secondary(&self) -> bool {
        self.configured_primary.as_ref().is_some_and(|primary| self.is_remote(primary))
    }

    /// Whether a request names a different datacenter. An empty name stands for this one.
    pub(crate) fn is_remote(&self, datacenter: &str) -> bool {
        !datacenter.is_empty() && datacenter != self.datacenter
    }

    /// The status of this node, if it takes no part in consensus.
    pub(crate) fn status(&self) -> Status {
        Status {
            id: self.id,
            name: self.name.clone(),
            datacenter: self.datacenter.clone(),
            role: Role::Learner,
            term: 0,
            format_newest: self.format_newest,
            servers: Vec::new(),
            progress: Progress::default(),
            fatal: None,
            disk_full: false,
        }
    }
}
