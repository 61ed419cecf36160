//! The built-in CA, which issues certificates to client agents. If nodes join with tokens, it also decides who belongs to
//! the cluster (`bootstrap`, `roster`) and to the federation (`datacenters`), and replaces the cluster's keys (`rotation`).
//!
//! The leader signs (`signing`), and agents ask ([`crate::certificates::enrolment`]).
//! [`quorate_ca::agents`] makes keys and certificates, and reads them.

mod bootstrap;
pub(crate) mod datacenters;
mod inherited;
mod membership;
mod roster;
pub(crate) mod rotation;
mod signing;

use std::collections::VecDeque;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use quorate_ca::agents;
use quorate_consensus::BoxFuture;
use quorate_gossip::Gossip;
use quorate_protocol::Refusal;
use quorate_state::Secret;
use uuid::Uuid;

use crate::acl::Acl;
use crate::federation::wan::Wan;
use crate::local::Local;
use crate::local::workers::Workers;
use crate::role::Role;
use crate::store::Store;

/// See the module's description.
pub(crate) struct Ca {
    pub(crate) local: Arc<Local>,
    pub(crate) store: Arc<Store>,
    pub(crate) workers: Arc<Workers>,
    pub(crate) role: Role,
    pub(crate) acl: Arc<Acl>,
    pub(crate) gossip: Option<Gossip>,
    pub(crate) wan: Option<Arc<Wan>>,
    /// `None` if this node issues no certificates.
    pub(crate) issuing: Option<Issuing>,
    /// The ids of the last nodes that asked for the name of a running one, each with the id of that one.
    pub(crate) name_conflicts: Mutex<VecDeque<(Uuid, Uuid)>>,
}

/// How a server issues certificates to client agents.
#[derive(Clone)]
pub struct Issuing {
    /// The cluster's DNS domain, without a dot at its end. Servers are `server.DATACENTER.DOMAIN`.
    pub domain: String,
    /// Whether a token is enough for a first certificate: Consul's `auto_encrypt.allow_tls`.
    pub accepts_tokens: bool,
    /// Whether agents of a different kind get certificates too, from the CA of services.
    pub serves_other_agents: bool,
    /// What checks intro tokens, if they are accepted: Consul's `auto_config.authorization`.
    pub introducer: Option<Arc<dyn Introducer>>,
    /// Whether nodes join with tokens. This server then has its own certificate from the same CA.
    pub is_for_joining: bool,
    /// How long a certificate is valid; 72 h as in Consul. Servers may be away for three tenths of that without harm.
    pub lifetime: Duration,
    /// How long a root is valid; ten years as in Consul. It is replaced in its last tenth, which must be longer than
    /// `lifetime`.
    pub root_lifetime: Duration,
}

impl Issuing {
    /// The usual lifetimes, and no way to get a first certificate.
    pub fn new(domain: String) -> Self {
        let lifetime = Duration::from_hours(72);
        let root_lifetime = Duration::from_hours(10 * 365 * 24);
        Self {
            domain,
            accepts_tokens: false,
            serves_other_agents: false,
            introducer: None,
            is_for_joining: false,
            lifetime,
            root_lifetime,
        }
    }

    /// The name that only the certificates of a datacenter's servers have.
    pub(crate) fn server_name(&self, datacenter: &str) -> String {
        format!("server.{datacenter}.{}", self.domain)
    }

    /// From this time on, even by a clock that is somewhat slow, for this long.
    pub(crate) fn validity(&self, now_ms: u64, lifetime: Duration) -> agents::Validity {
        now_ms.saturating_sub(self.leeway().as_millis() as u64)..now_ms + lifetime.as_millis() as u64
    }

    /// How far the clocks of nodes may differ: an hour, with the usual lifetime.
    pub(crate) fn leeway(&self) -> Duration {
        self.lifetime / 72
    }
}

/// Decides who may join with an intro token, and with which configuration.
pub trait Introducer: Send + Sync + 'static {
    /// Whether the holder of this intro token may be this node. Its name has only letters, digits, `-`, `_` and `.`. An
    /// error is sent to the holder, and logged.
    fn admit<'a>(&'a self, node: &'a str, intro_token: &'a Secret) -> BoxFuture<'a, Result<(), Refusal>>;

    /// The configuration file for a client agent that was admitted.
    fn configuration(&self, newcomer: &Newcomer) -> Secret;
}

/// What the cluster has for a client agent that was admitted.
#[derive(Debug)]
pub struct Newcomer {
    /// The key that encrypts gossip, in base64.
    pub gossip_key: Option<Secret>,
    /// The gossip addresses of the servers.
    pub members: Vec<String>,
    /// Its agent token; `None` without ACLs.
    pub token: Option<Secret>,
}
