//! Access control: finds the [`Permissions`](quorate_protocol::Permissions) of a caller (`resolve`, `lookup`,
//! `secondary`), decides
//! whether they cover a request (`admission`, `needs`), and carries out changes to tokens, policies and roles (`write`)
//! and logins (`login`) at the leader.
//!
//! **Invariants**
//! - Whatever reads or writes the state is decided by a server, on a state that is as fresh as the request asks for. A
//!   client agent's cache decides only what that agent answers itself.
//! - An answer is filtered while it is computed, and its caller's permissions are part of the key under which it is
//!   shared.
//! - A query that waits also watches its caller's permissions.
//! - A client agent has no permissions of its own.

mod admission;
mod cache;
mod config;
mod explain;
mod followed;
pub(crate) mod limits;
mod login;
mod lookup;
mod needs;
mod resolve;
mod secondary;
mod standby;
mod sweep;
mod token_name;
mod tokens;
mod validate;
mod write;

use std::sync::Arc;

use quorate_auth::{Methods, Web};
use quorate_gossip::Gossip;
use quorate_protocol::Caller;

use self::cache::Cache;
pub use self::config::{AclConfig, DownPolicy};
use self::followed::Followed;
pub(crate) use self::resolve::is_far_ahead;
pub use self::secondary::has_copies;
pub use self::tokens::{AgentToken, AgentTokens};
pub use self::validate::template as checked_template;
pub(crate) use self::write::commit;
use crate::client::Lookups;
use crate::local::Local;
use crate::local::workers::Workers;
use crate::role::Role;
use crate::routing::LeaderWait;
use crate::routing::link::LinkTable;
use crate::store::Store;

/// Finds out who may do what.
pub struct Acl {
    local: Arc<Local>,
    store: Arc<Store>,
    workers: Arc<Workers>,
    role: Role,
    gossip: Option<Gossip>,
    wan: Option<Arc<dyn LinkTable>>,
    config: Followed,
    /// The agent's own tokens.
    pub(crate) tokens: Arc<AgentTokens>,
    cache: Cache,
    /// The tokens that the primary datacenter is being asked about.
    lookups: Lookups,
}

impl Acl {
    pub(crate) fn new(
        (local, store, workers): (Arc<Local>, Arc<Store>, Arc<Workers>),
        role: Role,
        gossip: Option<Gossip>,
        wan: Option<Arc<dyn LinkTable>>,
        config: Option<AclConfig>,
        tokens: Arc<AgentTokens>,
    ) -> Self {
        Self {
            local,
            store,
            workers,
            role,
            gossip,
            wan,
            config: Followed::new(config),
            tokens,
            cache: Cache::default(),
            lookups: Lookups::default(),
        }
    }

    /// How ACLs are enforced; `None` if they are off.
    pub fn config(&self) -> Option<&AclConfig> {
        self.config.get()
    }

    /// The agent's own tokens.
    pub fn tokens(&self) -> &AgentTokens {
        &self.tokens
    }

    /// The caller for what the agent does on its own behalf.
    pub fn agent_caller(&self) -> Caller {
        self.tokens().for_use(AgentToken::Agent)
    }

    /// A token in this server's state, for the audit log. No permission is checked, so it must not reach a client.
    pub fn stored_token(&self, accessor: uuid::Uuid) -> Option<Arc<quorate_state::Token>> {
        self.store.published().token(accessor).cloned()
    }

    /// How long this node's own lookups wait for a leader.
    fn leader_wait(&self) -> LeaderWait {
        self.role.router().timeouts().leader_wait
    }
}

/// Changes tokens, policies and the rest, and logs clients in.
pub(crate) struct AclWriter {
    local: Arc<Local>,
    store: Arc<Store>,
    workers: Arc<Workers>,
    acl: Arc<Acl>,
    methods: Methods,
}

impl AclWriter {
    /// `web` is how auth methods reach their providers.
    pub(crate) fn new(acl: Arc<Acl>, web: Arc<dyn Web>) -> Self {
        let methods = Methods::new(acl.local.host.clone(), web);
        Self { local: acl.local.clone(), store: acl.store.clone(), workers: acl.workers.clone(), acl, methods }
    }
}
