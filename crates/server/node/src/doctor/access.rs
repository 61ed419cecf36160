//! Who may see a diagnosis. A server decides, and any server will do.

use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use quorate_doctor::Finding;
use quorate_protocol::{Caller, Consistency, Refusal, calls};
use tokio::time::timeout;

use super::Doctor;
use super::direct::{ANSWER_TIMEOUT, Unanswered};
use crate::routing::members::{Member, Presence};

/// How long a client agent waits for its usual server before it asks all of them.
const USUAL_SERVER_TIMEOUT: Duration = Duration::from_millis(300);

/// The outcome for a caller that was not refused.
pub(super) enum Decision {
    /// It has `operator:read`.
    Allowed,
    /// No server can check its token. The caller may learn only why.
    Undecided(Finding),
}

impl Doctor {
    pub(super) async fn decide(&self, caller: &Caller) -> Result<Decision, Refusal> {
        match self.check_token(caller).await {
            Err(Refusal::Denied(_)) if self.has_no_cluster() => {
                Ok(Decision::Undecided(quorate_doctor::without_cluster()))
            }
            decision => decision,
        }
    }

    /// Whether the servers that decide belong to no cluster yet. They have no tokens then, and deny everybody.
    fn has_no_cluster(&self) -> bool {
        if let Some(server) = self.role.server() {
            return server.status().servers.is_empty();
        }
        let mut servers = self.other_servers();
        servers.retain(|member| member.presence == Presence::Alive);
        let is_new = |member: &Member| member.server().is_some_and(|server| server.cluster.is_none());
        !servers.is_empty() && servers.iter().all(is_new)
    }

    async fn check_token(&self, caller: &Caller) -> Result<Decision, Refusal> {
        let usual = self.acl.require_operator_read(caller, Consistency::STALE);
        if self.role.is_server() {
            return usual.await.map(|()| Decision::Allowed);
        }
        let limit = if self.role.router().uses_upstream() { 2 * ANSWER_TIMEOUT } else { USUAL_SERVER_TIMEOUT };
        match timeout(limit, usual).await {
            Ok(Ok(())) => Ok(Decision::Allowed),
            Ok(Err(denial @ Refusal::Denied(_))) => Err(denial),
            Ok(Err(_)) | Err(_) => self.ask_all_servers(caller).await,
        }
    }

    /// Returns the first decision of any server.
    async fn ask_all_servers(&self, caller: &Caller) -> Result<Decision, Refusal> {
        let servers = self.other_own_servers();
        // This needs just `operator:read`, and no leader.
        let call = calls::describe_node().by(caller.clone());
        let mut answers: FuturesUnordered<_> =
            servers.iter().map(|it| self.ask_until_answered(it, call.clone())).collect();
        while let Some(answer) = answers.next().await {
            match answer {
                Ok(_) => return Ok(Decision::Allowed),
                Err(Unanswered::Refused(denial @ Refusal::Denied(_))) => return Err(denial),
                Err(_) => {}
            }
        }
        Ok(Decision::Undecided(quorate_doctor::without_servers()))
    }
}
