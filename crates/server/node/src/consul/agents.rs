//! What serving Consul's agents takes besides requests. Those agents compile ACL rules, decide about connections and
//! renew certificates in ways of their own.

use std::net::IpAddr;
use std::sync::Arc;

use quorate_consensus::BoxFuture;
use quorate_protocol::{AclQuery, Caller, Consistency, Held, Holder, Refusal};
use quorate_state::{AclEntry, Index, Operation, Response};

use crate::node::handle::Handle;

impl Handle {
    /// Compiles the rules of a token, unless the same ones were compiled before.
    pub fn compile_rules(&self, holder: Holder) -> BoxFuture<'_, Result<Arc<Held>, Refusal>> {
        Box::pin(self.0.acl.compile(holder))
    }

    /// The caller's token, roles and policies, if this server has that token. Any token may read these, but whether it is
    /// still valid is up to [`Body::Resolve`](quorate_protocol::Body::Resolve).
    pub fn own_acl_entries(&self, caller: &Caller) -> Vec<AclEntry> {
        let state = self.0.store.published();
        state.token_by_secret(&caller.digest()).map(|token| AclQuery::expand(token, &state)).unwrap_or_default()
    }

    /// Whether a remote server of Consul has this address. A client agent may have it too.
    pub fn has_consul_server_at(&self, address: IpAddr) -> bool {
        self.0.datacenters.wan.as_ref().is_some_and(|wan| wan.has_consul_server_at(address.to_canonical()))
    }

    /// The index at which a snapshot was last restored; 0 if none was.
    pub fn last_restore(&self) -> u64 {
        self.0.store.published().restored()
    }

    /// The rules of the caller's token by this server's state, however old that is.
    pub fn last_known_holder(&self, caller: &Caller) -> Option<Holder> {
        let state = self.0.store.published();
        Some(Holder::of(
            state.token_by_secret(&caller.digest())?,
            &state,
            self.datacenter(),
            self.acl()?.default_policy,
        ))
    }

    /// Refuses in a secondary datacenter that has no copy of the primary's intentions yet.
    pub fn require_intentions(&self) -> Result<(), Refusal> {
        self.0.acl.require_intentions()
    }

    /// Whether a token is enough for an agent's first certificate.
    pub fn accepts_tokens_for_certificates(&self) -> bool {
        self.0.ca.issuing.as_ref().is_some_and(|issuing| issuing.accepts_tokens)
    }

    /// An index that is greater than any before this call. It takes an entry in the log.
    pub fn advance_index(&self) -> BoxFuture<'_, Result<Index, Refusal>> {
        Box::pin(async {
            if let Response::Refused(refusal) = self.propose(Operation::AdvanceIndex).await? {
                return Err(Refusal::Other(refusal.to_string()));
            }
            self.0.datacenters.catch_up(Consistency::Default, self.0.leader_wait()).await?;
            Ok(self.0.store.published().index())
        })
    }
}
