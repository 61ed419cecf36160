//! A snapshot has the tokens, but not the settings that give them their meaning. A move must not change those.

use std::time::Duration;

use futures_util::future::{join, join_all};
use quorate_node::Peers as _;
use quorate_node::extension::{SendError, next_try, servers};
use quorate_protocol::migration::RaftPeer;
use quorate_protocol::tags::{Presence, Server};
use quorate_protocol::{Caller, DefaultPolicy, Holder, Refusal, calls, message};
use quorate_state::FORMAT_BASELINE;
use tokio::time::{Instant, timeout};

use super::Migrator;
use crate::error::MigrationError;

/// How long a server may take to report its settings.
const TIMEOUT: Duration = Duration::from_secs(5);

/// Whether a server allows by default; `None` if it has no ACLs.
type Settings = Option<bool>;

impl Migrator {
    /// Fails unless all servers of both sides have the same settings as this one.
    pub(super) async fn compare_acls(&self, consul: &[RaftPeer]) -> Result<(), MigrationError> {
        let mut quorate = servers(&self.gossip).to_vec();
        quorate.retain(|server| server.presence == Presence::Alive && server.id != self.node.id());
        let theirs = join_all(consul.iter().map(|server| self.compare_with_consul(server)));
        let ours = join_all(quorate.iter().map(|server| self.compare_with_quorate(server)));
        let (theirs, ours) = join(theirs, ours).await;
        theirs.into_iter().chain(ours).collect()
    }

    async fn compare_with_consul(&self, server: &RaftPeer) -> Result<(), MigrationError> {
        let asked = calls::resolve().via(|request| self.consul.ask(&self.consul_server(server.address), request));
        let reply = match timeout(TIMEOUT, asked).await {
            Ok(Ok(reply)) => Ok(reply),
            Ok(Err(SendError::Refused(refusal))) => Err(refusal),
            // Whether a server may be down is for the command to say.
            Ok(Err(SendError::NotSent(_))) => return Ok(()),
            Ok(Err(SendError::Lost(reason))) => Err(Refusal::Failed(reason)),
            Err(_) => Err(Refusal::Failed(format!("no answer within {TIMEOUT:?}"))),
        };
        self.compare(&server.name, reply)
    }

    async fn compare_with_quorate(&self, server: &Server) -> Result<(), MigrationError> {
        let deadline = Instant::now() + TIMEOUT;
        loop {
            match self.resolve_at(server).await {
                // On behalf of others, a server waits only a moment for its leader.
                Err(Refusal::NotRead(_)) if Instant::now() < deadline => next_try(deadline).await,
                reply => return self.compare(&server.name, reply),
            }
        }
    }

    async fn resolve_at(&self, server: &Server) -> Result<Holder, Refusal> {
        let failed = |error: &dyn ToString| Refusal::Failed(error.to_string());
        let (request, reader) = calls::resolve().by(Caller::itself()).split();
        let request = message::encode_request(&request, FORMAT_BASELINE);
        let reply =
            self.connections.ask(server.id, &server.raft_member(), request.map_err(|it| failed(&it))?, TIMEOUT).await;
        reader.read(message::decode_reply(&reply.map_err(|it| failed(&it))?).map_err(|it| failed(&it))??)
    }

    /// `reply` is what a server says about the anonymous token.
    fn compare(&self, name: &str, reply: Result<Holder, Refusal>) -> Result<(), MigrationError> {
        let there = match reply {
            Ok(holder) => Some(holder.allows_by_default),
            Err(Refusal::AclsDisabled) => None,
            Err(error) => return Err(format!("{name} did not report its ACL settings: {error}").into()),
        };
        let here = self.node.acl().config().map(|config| config.default_policy == DefaultPolicy::Allow);
        if here == there {
            return Ok(());
        }
        let own = self.node.name();
        let here = words(here);
        let there = words(there);
        Err(format!("{name} has {there}, but {own} has {here}; give all servers the same acl settings").into())
    }
}

fn words(settings: Settings) -> &'static str {
    match settings {
        None => "no ACLs",
        Some(true) => "the default policy allow",
        Some(false) => "the default policy deny",
    }
}
