//! Carries messages from any server to the failover controller on the leader. Like a write, a message is delivered at
//! most once.

use std::time::Duration;

use bytes::Bytes;
use tokio::time::timeout;

use crate::caller::Caller;
use crate::error::Refusal;
use crate::handle::Handle;
use crate::request::{Body, Reply, Request};
use crate::served::unexpected_reply;

/// How long an answer may take. Longer work goes on in the controller, and the sender asks how it went.
const ANSWER_TIME_MAX: Duration = Duration::from_secs(5);

impl Handle {
    /// Sends a message to the leader's controller and returns its answer, within five seconds. Only a server may.
    pub async fn ask_controller(&self, message: Bytes) -> Result<Bytes, Refusal> {
        let asked = async { self.serve(Request::by(Caller::itself(), Body::Control(message))).await.reply().await };
        match timeout(ANSWER_TIME_MAX, asked).await.map_err(|_| late())?? {
            Reply::Control(answer) => Ok(answer),
            other => Err(unexpected_reply(&other)),
        }
    }

    /// Hands a message to this server's controller. If a different server leads, the error names it.
    pub(crate) async fn control(&self, message: Bytes) -> Result<Bytes, Refusal> {
        self.lead_now().await?;
        let Some(controller) = self.controller() else {
            let leader = self.name();
            return Err(Refusal::Other(format!(
                "failover is not configured on the leader, {leader}; give every server the same failover block"
            )));
        };
        timeout(ANSWER_TIME_MAX, controller.answer(message)).await.map_err(|_| late())
    }
}

fn late() -> Refusal {
    Refusal::Other(format!(
        "the leader's failover controller did not answer within {ANSWER_TIME_MAX:?}; it may still do what was asked"
    ))
}
