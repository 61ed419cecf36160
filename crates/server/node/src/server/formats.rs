//! Which formats the members read, and finalizing an upgrade: see [`quorate_protocol::Upgrade`].

use std::time::Duration;

use futures_util::future::join_all;
use quorate_consensus::{Member, NodeId};
use quorate_protocol::{Body, ProposeError, Reply, Request, StatusFreshness, message};
use quorate_state::{Author, Format, Operation, Refusal, Response};
use tracing::info;

use super::Server;
use crate::routing::LeaderWait;

/// How long a member may take to answer.
const TIMEOUT: Duration = Duration::from_secs(3);

/// Why a format was not activated.
#[derive(Debug, thiserror::Error)]
pub(crate) enum NotActivated {
    #[error("the server {name:?} reads only formats up to {newest}; upgrade it")]
    TooOld { name: String, newest: Format },
    #[error("the server {name:?} does not answer; start it or remove it")]
    Silent { name: String },
    #[error("a server has just joined; try again")]
    Joined,
    #[error(transparent)]
    Refused(Refusal),
    #[error(transparent)]
    NotCommitted(#[from] ProposeError),
}

impl Server {
    /// Activates the newest format from `oldest` to `newest` that every member says it reads, and returns it.
    pub(crate) async fn activate_format(
        &self,
        (oldest, newest): (Format, Format),
        term: Option<u64>,
        wait: LeaderWait,
    ) -> Result<Format, NotActivated> {
        let asked = self.consensus.status().borrow().members.clone();
        let answers = asked.members.iter().map(async |(id, member)| (member, self.newest_of(*id, member).await));
        let mut format = newest;
        for (Member { name, .. }, answer) in join_all(answers).await {
            match answer {
                None => return Err(NotActivated::Silent { name: name.clone() }),
                Some(newest) if newest < oldest => return Err(NotActivated::TooOld { name: name.clone(), newest }),
                Some(newest) => format = format.min(newest),
            }
        }
        // Taken only now, so that a silent member doesn't keep new servers from joining.
        let _joining = self.joining.lock().await;
        let memberships = [self.consensus.applied_membership(), (*self.consensus.status().borrow().members).clone()];
        if memberships.iter().flat_map(|now| now.members.keys()).any(|id| !asked.members.contains_key(id)) {
            return Err(NotActivated::Joined);
        }
        match self
            .commit_in_active_format(&Author::Cluster.into(), &Operation::ActivateFormat(format), term, wait)
            .await?
        {
            Ok(Response::Refused(refusal)) => Err(NotActivated::Refused(refusal)),
            Err(unknown) => Err(NotActivated::Refused(Refusal::Invalid(unknown.to_string()))),
            Ok(_) => Ok(format),
        }
    }

    /// Activates a format that waits for an operator or for its first use. `reason` is for the log.
    pub(super) async fn finalize(&self, format: Format, reason: &str, wait: LeaderWait) -> Result<(), NotActivated> {
        self.timestamp()?;
        if self.store.published().format() < format {
            self.activate_format((format, format), None, wait).await?;
            info!(format, "finalized the upgrade because {reason}; older releases can't read this format");
        }
        Ok(())
    }

    async fn newest_of(&self, id: NodeId, member: &Member) -> Option<Format> {
        if id == self.local.id {
            return Some(self.local.format_newest);
        }
        let request = Request::local(Body::Status(StatusFreshness::Local));
        let request = message::encode_request(&request, self.store.published().format()).ok()?;
        let reply = self.router.peers()?.ask(id, member, request, TIMEOUT).await.ok()?;
        match message::decode_reply(&reply) {
            Ok(Ok(Reply::Status(status))) => Some(status.format_newest),
            _ => None,
        }
    }
}
