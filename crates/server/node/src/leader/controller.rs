//! Carries messages from any server to the failover controller on the leader. Like a write, a message is delivered at
//! most once. Nobody else reaches the controller: an operator's request goes to a server's gateway, which asks for it.

use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::Bytes;
use quorate_base::panics::OrAbort as _;
use quorate_consensus::BoxFuture;
use quorate_protocol::{Access, Refusal};
use tokio::time::timeout;
use uuid::Uuid;

use super::LeaderState;
use crate::routing::LeaderWait;

/// How long an answer may take. Longer work goes on in the controller, and the sender asks how it went.
const ANSWER_TIME_MAX: Duration = Duration::from_secs(5);

/// What answers the messages that servers send with [`Handle::ask_controller`](crate::Handle::ask_controller). The node
/// doesn't look into messages or answers.
pub trait Controller: Send + Sync + 'static {
    /// Answers a message. This is called only while this server leads. The future runs on the thread of consensus, so
    /// it must not compute for long. It is dropped if the sender gives up, and after five seconds.
    fn answer(self: Arc<Self>, message: Bytes) -> BoxFuture<'static, Bytes>;

    /// A sentence for each database cluster that would not fail over. Only the leader knows any.
    fn unready_databases(&self) -> Vec<String> {
        Vec::new()
    }
}

/// What answers operators' requests about databases, on any server. The node doesn't look into them either.
pub trait FailoverGateway: Send + Sync + 'static {
    /// Answers a caller that has this access to `operator`, and must refuse a message that needs more. `accessor` is
    /// that of the caller's token, if a rule has granted that access. The future must not compute for long.
    fn answer(&self, accessor: Option<Uuid>, access: Access, message: Bytes) -> BoxFuture<'_, Bytes>;
}

impl LeaderState {
    /// Sets what answers [`Body::Failover`](quorate_protocol::Body::Failover) on this server.
    /// Call this once. The reference is weak, because a gateway holds its node.
    pub fn set_gateway(&self, gateway: Weak<dyn FailoverGateway>) {
        self.gateway.get_or_init(|| gateway);
    }

    /// Hands an admitted request to this server's gateway. Without one, the answer is empty.
    pub(crate) async fn ask_gateway(
        &self,
        accessor: Option<Uuid>,
        access: Access,
        message: Bytes,
    ) -> Result<Bytes, Refusal> {
        self.role.require_server()?;
        let Some(gateway) = self.gateway.get() else { return Ok(Bytes::new()) };
        Ok(gateway.upgrade().ok_or_else(Refusal::stopping)?.answer(accessor, access, message).await)
    }

    /// Sets what answers while this server leads. The reference is weak, because a controller holds its node.
    pub fn set_controller(&self, controller: Weak<dyn Controller>) {
        *self.controller.lock().or_abort() = Some(controller);
    }

    pub(crate) fn controller(&self) -> Option<Arc<dyn Controller>> {
        self.controller.lock().or_abort().as_ref()?.upgrade()
    }

    /// Hands a message to this server's controller. If a different server leads, the error names it.
    pub(crate) async fn control(&self, message: Bytes, wait: LeaderWait) -> Result<Bytes, Refusal> {
        self.role.lead(wait).await?;
        let Some(controller) = self.controller() else {
            let leader = self.local.name();
            return Err(Refusal::Failed(format!(
                "failover is not configured on the leader, {leader}; give every server the same failover block"
            )));
        };
        within_answer_time(controller.answer(message)).await
    }
}

/// Gives up on a controller's answer that takes too long.
pub(crate) async fn within_answer_time<T>(answer: impl Future<Output = T>) -> Result<T, Refusal> {
    timeout(ANSWER_TIME_MAX, answer).await.map_err(|_| late())
}

fn late() -> Refusal {
    Refusal::Failed(format!(
        "the leader's failover controller did not answer within {ANSWER_TIME_MAX:?}; it may still do what was asked"
    ))
}
