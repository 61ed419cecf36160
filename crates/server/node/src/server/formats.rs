//! Which formats the members read, and finalizing an upgrade: see [`quorate_protocol::Upgrade`].

use std::time::Duration;

use futures_util::future::join_all;
use quorate_consensus::{Member, NodeId};
use quorate_protocol::{Body, ProposeError, Reply, Request, StatusFreshness, message};
use quorate_state::{Author, FORMAT_BASELINE, Format, Operation, Refusal, Response};
use tracing::info;

use super::Server;
use crate::routing::LeaderWait;

/// How long a member may take to answer.
const TIMEOUT: Duration = Duration::from_secs(3);

/// The formats that a member reads.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Readable {
    UpTo(Format),
    /// Not even the baseline.
    Outdated,
    /// It does not answer.
    Unknown,
}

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
    /// Activates a format that waits for an operator or for its first use, if every member says that it reads it.
    /// `reason` is for the log.
    pub(super) async fn finalize(&self, format: Format, reason: &str, wait: LeaderWait) -> Result<(), NotActivated> {
        self.timestamp()?;
        if self.store.published().format() >= format {
            return Ok(());
        }
        let asked = self.ask_for_formats().await;
        for (_, Member { name, .. }, answer) in &asked {
            match *answer {
                Readable::UpTo(newest) if newest >= format => {}
                Readable::UpTo(newest) => return Err(NotActivated::TooOld { name: name.clone(), newest }),
                Readable::Outdated | Readable::Unknown => return Err(NotActivated::Silent { name: name.clone() }),
            }
        }
        // Taken only now, so that a silent member doesn't keep new servers from joining.
        let _joining = self.joining.lock().await;
        let memberships = [self.consensus.applied_membership(), (*self.consensus.status().borrow().members).clone()];
        if memberships.iter().flat_map(|now| now.members.keys()).any(|id| !asked.iter().any(|(it, ..)| it == id)) {
            return Err(NotActivated::Joined);
        }
        self.activate_format(format, None, wait).await?;
        info!(format, "finalized the upgrade because {reason}; older releases can't read this format");
        Ok(())
    }

    /// Activates a format without asking the members.
    pub(crate) async fn activate_format(
        &self,
        format: Format,
        term: Option<u64>,
        wait: LeaderWait,
    ) -> Result<(), NotActivated> {
        let activation = Operation::ActivateFormat(format);
        match self.commit_in_active_format(&Author::Cluster.into(), &activation, term, wait).await? {
            Ok(Response::Refused(refusal)) => Err(NotActivated::Refused(refusal)),
            Err(unknown) => Err(NotActivated::Refused(Refusal::Invalid(unknown.to_string()))),
            Ok(_) => Ok(()),
        }
    }

    /// Whether the state has the format that a leader needs to serve.
    pub(crate) fn has_baseline(&self) -> bool {
        self.store.published().format() >= FORMAT_BASELINE
    }

    /// Asks all members which formats they read.
    pub(crate) async fn ask_for_formats(&self) -> Vec<(NodeId, Member, Readable)> {
        let asked = self.consensus.status().borrow().members.clone();
        let ask = async |(&id, member): (&NodeId, &Member)| (id, member.clone(), self.readable_by(id, member).await);
        join_all(asked.members.iter().map(ask)).await
    }

    async fn readable_by(&self, id: NodeId, member: &Member) -> Readable {
        #[cfg(feature = "simulator")]
        if crate::hooks::hooks().skips(crate::hooks::Safeguard::FormatSupport) {
            return Readable::UpTo(quorate_state::FORMAT_NEWEST);
        }
        if id == self.local.id {
            return Readable::UpTo(self.local.format_newest);
        }
        let request = message::encode_request(&Request::local(Body::Status(StatusFreshness::Local)), FORMAT_BASELINE);
        let (Some(peers), Ok(request)) = (self.router.peers(), request) else { return Readable::Unknown };
        match peers.ask(id, member, request, TIMEOUT).await.map(|reply| message::decode_reply(&reply)) {
            Ok(Ok(Ok(Reply::Status(status)))) => Readable::UpTo(status.format_newest),
            // A server refuses this request only if it can't read it.
            Ok(_) => Readable::Outdated,
            Err(_) => Readable::Unknown,
        }
    }
}
