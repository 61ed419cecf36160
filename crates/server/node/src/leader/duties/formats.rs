//! Moving to a newer format once every member can read it.

use std::time::Duration;

use quorate_consensus::{BoxFuture, Member, NodeId};
use quorate_protocol::{Body, Reply, Request, StatusFreshness, message};
use quorate_state::{Format, Operation, Response};
use tokio::time::{Instant, sleep};
use tracing::{info, warn};

use super::{Duty, Joining, Leader};

/// The first pause before the members are asked again. Those of a new cluster may still be connecting.
const PAUSE_MIN: Duration = Duration::from_millis(100);
/// The longest pause. An upgrade takes minutes.
const PAUSE_MAX: Duration = Duration::from_secs(10);
/// How long a member may take to answer.
const TIMEOUT: Duration = Duration::from_secs(5);

/// Activates the newest format that all members can read, so that the leader writes nothing that one of them doesn't
/// know.
pub(super) struct ActivateFormats {
    pub(super) joining: Joining,
}

impl Duty for ActivateFormats {
    fn run(&self, leader: Leader) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            let mut pause = PAUSE_MIN;
            while leader.store.published().format() < leader.local.format_newest {
                let joining = self.joining.lock().await;
                let asked = Instant::now();
                if let Some(format) = newest_of_all(&leader).await
                    && format > leader.store.published().format()
                {
                    activate(&leader, format).await;
                }
                drop(joining);
                // A silent member must not keep new servers from joining.
                sleep(pause.max(asked.elapsed())).await;
                pause = PAUSE_MAX.min(pause * 4);
            }
        })
    }
}

/// The newest format that every member can read; `None` if one of them does not answer.
async fn newest_of_all(leader: &Leader) -> Option<Format> {
    let members = leader.server.consensus.status().borrow().members.members.clone();
    let mut newest = leader.local.format_newest;
    for (id, member) in members.iter().filter(|(id, _)| **id != leader.local.id) {
        newest = newest.min(newest_of(leader, *id, member).await?);
    }
    Some(newest)
}

async fn newest_of(leader: &Leader, id: NodeId, member: &Member) -> Option<Format> {
    let request = Request::local(Body::Status(StatusFreshness::Local));
    let request = message::encode_request(&request, leader.store.published().format()).ok()?;
    let reply = leader.server.router.peers()?.ask(id, member, request, TIMEOUT).await.ok()?;
    match message::decode_reply(&reply) {
        Ok(Ok(Reply::Status(status))) => Some(status.format_newest),
        _ => None,
    }
}

async fn activate(leader: &Leader, format: Format) {
    match leader.propose(&Operation::ActivateFormat(format)).await {
        Ok(Response::Refused(refusal)) => warn!(format, %refusal, "activating the format was refused"),
        Ok(_) => info!(format, "all servers can read this format; it is used from now on"),
        Err(error) => warn!(format, %error, "activating the format failed and will be retried"),
    }
}
