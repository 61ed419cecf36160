//! A snapshot has the tokens, but not the settings that give them their meaning. A move must not change those.

use std::net::SocketAddr;

use quorate_acl::DefaultPolicy;
use quorate_protocol::{Body, ForeignError, Refusal, Reply, Request, unexpected_reply};

use super::Migrator;

impl Migrator {
    /// Fails unless a server of Consul has the same default policy as this one.
    pub(super) async fn compare_acls(&self, server: SocketAddr) -> Result<(), String> {
        let resolved = self.consul.ask(&self.consul_server(server), Request::local(Body::Resolve));
        let resolved = tokio::time::timeout(self.node.0.leader_wait().0, resolved).await;
        let theirs = match resolved.map_err(|_| "it did not report its ACL settings in time")? {
            Ok(Reply::Holder(holder)) => Some(holder.allows_by_default),
            Err(ForeignError::Refused(Refusal::AclsDisabled)) => None,
            Ok(other) => return Err(unexpected_reply(&other).to_string()),
            Err(error) => return Err(error.to_string()),
        };
        let ours = self.node.0.acl.config().map(|config| config.default_policy == DefaultPolicy::Allow);
        if ours == theirs {
            return Ok(());
        }
        let [ours, theirs] = [ours, theirs].map(|allows| match allows {
            None => "no ACLs",
            Some(true) => "the default policy allow",
            Some(false) => "the default policy deny",
        });
        Err(format!("Consul has {theirs}, but Quorate has {ours}; give all servers the same acl settings"))
    }
}
