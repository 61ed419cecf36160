//! Who sent a request, as the audit log shows it.
//!
//! The accessor comes with the caller's permissions. A server has the rest in its state; a client agent asks for it.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use quorate_api::acl::Time;
use quorate_base::panics::OrAbort as _;
use quorate_node::{AgentToken, Generations, Handle};
use quorate_protocol::{AclQuery, Caller, Consistency, Query, calls};
use quorate_state::{AclEntry, Token};
use serde::Serialize;
use tokio::sync::oneshot;
use tokio::time::Instant;
use uuid::Uuid;

/// Longer descriptions are cut.
const DESCRIPTION_BYTES_MAX: usize = 512;
/// The memory for cached descriptions: enough for a thousand tokens.
const CACHE_BYTES_MAX: usize = 1 << 20;
/// How often the servers are asked about a token that is in use; the default of `acl.token_ttl`.
const REFRESH_INTERVAL: Duration = Duration::from_secs(30);
/// How long a token's first request waits for the description. Later ones never wait.
const LOOKUP_WAIT: Duration = Duration::from_secs(1);

/// The field `auth` of an event.
#[derive(Clone, Default, Serialize)]
pub(super) struct Auth {
    accessor_id: String,
    description: String,
    create_time: Time,
}

impl Auth {
    fn of(token: &Token) -> Self {
        let length = token.description.floor_char_boundary(DESCRIPTION_BYTES_MAX);
        Self {
            accessor_id: token.accessor.to_string(),
            description: token.description[..length].to_owned(),
            create_time: Time::from_ns(token.created_ns),
        }
    }

    fn bare(accessor_id: String) -> Self {
        Self { accessor_id, ..Self::default() }
    }
}

/// Tokens by accessor, with the time when the servers were last asked.
type Cache = Generations<Uuid, (Auth, Instant)>;

/// Finds the tokens of callers.
pub(super) struct Identities {
    node: Handle,
    cache: Mutex<Cache>,
}

impl Identities {
    pub(super) fn new(node: Handle) -> Self {
        Self { node, cache: Mutex::new(Generations::new(CACHE_BYTES_MAX)) }
    }

    /// `None` without ACLs, and for a token that is unknown or can't be confirmed.
    pub(super) async fn of(self: &Arc<Self>, caller: &Caller) -> Option<Auth> {
        self.node.acl().config()?;
        if caller.token().is_some() && self.node.acl().tokens().get(AgentToken::Recovery) == *caller {
            return Some(Auth::bare(format!("agent-recovery:{}", self.node.name())));
        }
        let accessor = self.node.acl().permissions(caller).await.ok()?.accessor()?;
        match self.node.acl().stored_token(accessor) {
            Some(token) => Some(Auth::of(&token)),
            None => Some(self.cached(caller, accessor).await),
        }
    }

    async fn cached(self: &Arc<Self>, caller: &Caller, accessor: Uuid) -> Auth {
        let known = self.cache.lock().or_abort().get(&accessor).cloned();
        let (auth, is_new) = match known {
            Some((auth, asked)) if asked.elapsed() < REFRESH_INTERVAL => return auth,
            Some((auth, _)) => (auth, false),
            None => (Auth::bare(accessor.to_string()), true),
        };
        // So that other requests don't ask, too.
        self.keep(accessor, auth.clone());
        let this = self.clone();
        let caller = caller.clone();
        let (sender, found) = oneshot::channel();
        self.node.host().spawn(async move {
            if let Some(auth) = this.look_up(caller).await {
                this.keep(accessor, auth.clone());
                drop(sender.send(auth));
            }
        });
        if is_new && let Ok(Ok(found)) = tokio::time::timeout(LOOKUP_WAIT, found).await {
            return found;
        }
        auth
    }

    async fn look_up(&self, caller: Caller) -> Option<Auth> {
        let query = Query::Acl(AclQuery::OwnToken);
        let answered = self.node.call(calls::read(query, Consistency::Default).by(caller)).await.ok()?;
        let Some(AclEntry::Token(token)) = answered.content().acl().ok()?.first() else { return None };
        Some(Auth::of(token))
    }

    fn keep(&self, accessor: Uuid, auth: Auth) {
        let bytes = size_of::<(Uuid, Auth, Instant)>() + auth.accessor_id.len() + auth.description.len();
        self.cache.lock().or_abort().insert(accessor, (auth, Instant::now()), bytes);
    }
}
