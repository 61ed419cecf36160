//! Answers searches and explanations on a server's state, on another thread.

use quorate_protocol::inspect::{self, Inspect, Inspected};
use quorate_protocol::{Consistency, Permissions, Refusal, Reply, Resource};
use quorate_state::Key;

use super::Reads;
use crate::routing::LeaderWait;

impl Reads {
    /// Answers here, or refuses and names the node to ask.
    pub(crate) async fn inspect(
        &self,
        permissions: &Permissions,
        inspect: &Inspect,
        consistency: Consistency,
        wait: LeaderWait,
    ) -> Result<Reply, Refusal> {
        let freshness = self.role.require_server()?.ready(consistency, wait).await?;
        let state = self.store.snapshot();
        let is_shown = self.key_filter(permissions.clone());
        let found = match inspect.clone() {
            Inspect::Keys(search) => Inspected::Keys(self.workers.run(move || search.run(&state, is_shown)).await??),
            Inspect::Locks => Inspected::Locks(self.workers.run(move || inspect::locks(&state, is_shown)).await?),
            Inspect::Access(query) => Inspected::Access(self.acl.explain(permissions, *query).await?),
            Inspect::LoginMethods if self.acl.config().is_none() => return Err(Refusal::AclsDisabled),
            Inspect::LoginMethods => Inspected::LoginMethods(inspect::login_methods(&state)),
        };
        Ok(Reply::Inspected(found.into(), freshness))
    }

    /// Which keys a caller may find without knowing their names.
    fn key_filter(&self, permissions: Permissions) -> impl Fn(&Key) -> bool + use<> {
        let access = self.acl.key_access();
        move |key| permissions.allows(Resource::Key, access, key.as_bytes())
    }
}
