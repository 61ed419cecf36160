//! Commits operations. Only the leader can.

use quorate_consensus::{Command as Proposal, Role};
use quorate_protocol::codec::NeedsNewerFormat;
use quorate_protocol::{ProposeError, ReadError, Refusal, codec};
use quorate_state::{
    Author, Command, FORMAT_BASELINE, FORMAT_OF_PREMISES, FORMAT_OF_ROLLBACKS, Operation, Premise,
    Refusal as StateRefusal, Response,
};
use tokio::time::Instant;

use super::leadership::leader_of;
use super::{NotActivated, Server};
use crate::routing::{LeaderWait, next_try};
use crate::store::clocks::Clocks;

/// The leader's time. It is only valid in its term.
pub(crate) struct Timestamp {
    term: u64,
    pub(crate) now_ms: u64,
}

/// The state's response, unless the active format can't express the operation.
pub(crate) type Committed = Result<Response, Refusal>;
/// Like [`Committed`], but the format that is needed may still be activated.
type Attempt = Result<Response, NeedsNewerFormat>;

/// Who has asked for a write, and what its permissions were checked on.
pub(crate) struct Authorised {
    pub(crate) author: Author,
    pub(crate) premises: Vec<Premise>,
}

impl From<Author> for Authorised {
    /// For a write whose permissions depend on no entry.
    fn from(author: Author) -> Self {
        Self { author, premises: Vec::new() }
    }
}

/// A server that has just confirmed that it leads.
#[derive(Clone, Copy)]
pub(crate) struct Leading<'a> {
    pub(crate) server: &'a Server,
    wait: LeaderWait,
    author: Author,
}

impl Leading<'_> {
    /// Commits on behalf of somebody other than the cluster.
    pub(crate) fn by(self, author: Author) -> Self {
        Self { author, ..self }
    }

    /// Commits an operation. Fails if the state refuses it, or if leadership has passed to a different server by now.
    pub(crate) async fn commit(self, operation: &Operation) -> Result<Response, Refusal> {
        accepted(self.server.commit_by(&self.author.into(), operation, None, self.wait).await?)
    }
}

impl Server {
    /// Makes sure that this server leads and has everything that was committed before the call.
    pub(crate) async fn lead(&self, wait: LeaderWait) -> Result<Leading<'_>, ReadError> {
        self.confirm_leadership(wait).await.map(|()| Leading { server: self, wait, author: Author::Cluster })
    }

    /// Commits an operation of the cluster's own. See [`Self::commit_by`].
    pub(crate) async fn commit(
        &self,
        operation: &Operation,
        term: Option<u64>,
        wait: LeaderWait,
    ) -> Result<Committed, ProposeError> {
        self.commit_by(&Author::Cluster.into(), operation, term, wait).await
    }

    /// Commits and applies an operation, and returns the state's response. If there is no leader, waits a little for
    /// one. An operation that needs a newer format finalizes the upgrade, unless it is a leader's duty,
    /// which names a `term`.
    pub(crate) async fn commit_by(
        &self,
        by: &Authorised,
        operation: &Operation,
        term: Option<u64>,
        wait: LeaderWait,
    ) -> Result<Committed, ProposeError> {
        // Boxed, so that the usual write doesn't pay for the size of these.
        if let Operation::ActivateFormat(format) = *operation {
            return match Box::pin(self.finalize(format, "an operator asked for it", wait)).await {
                Ok(()) => Ok(Ok(Response::Done)),
                Err(NotActivated::NotCommitted(error)) => Err(error),
                Err(error) => Ok(Ok(refused(error))),
            };
        }
        match self.commit_in_active_format(by, operation, term, wait).await? {
            Err(lack) if term.is_none() => Box::pin(self.finalize_and_commit(by, operation, lack, wait)).await,
            committed => Ok(committed.map_err(Refusal::from)),
        }
    }

    async fn finalize_and_commit(
        &self,
        by: &Authorised,
        operation: &Operation,
        lack: NeedsNewerFormat,
        wait: LeaderWait,
    ) -> Result<Committed, ProposeError> {
        match self.finalize(lack.needed, "a write needs it", wait).await {
            Ok(()) => Ok(self.commit_in_active_format(by, operation, None, wait).await?.map_err(Refusal::from)),
            Err(NotActivated::NotCommitted(error)) => Err(error),
            Err(error) => Ok(Err(Refusal::NeedsNewerFormat(format!("{lack}: {error}")))),
        }
    }

    /// Like [`commit_by`](Self::commit_by), but without finalizing anything.
    pub(super) async fn commit_in_active_format(
        &self,
        by: &Authorised,
        operation: &Operation,
        term: Option<u64>,
        wait: LeaderWait,
    ) -> Result<Attempt, ProposeError> {
        let metrics = &self.store.metrics;
        metrics.proposals.increment();
        let started = Instant::now();
        let deadline = self.router.deadline(started, wait);
        let response = loop {
            // Each attempt gets a new timestamp, or the waiting time would shorten the deadlines that the command sets.
            match self.propose_once(by, operation, term).await {
                Err(ProposeError::NotLeader { leader: None }) if Instant::now() < deadline => {
                    next_try(deadline).await;
                }
                applied => break applied?,
            }
        };
        metrics.commit_time.record_duration(started.elapsed());
        Ok(response)
    }

    async fn propose_once(
        &self,
        by: &Authorised,
        operation: &Operation,
        term: Option<u64>,
    ) -> Result<Attempt, ProposeError> {
        let Timestamp { term: stamped_in, now_ms } = self.timestamp()?;
        let (format, clock_ms) = match self.store.published() {
            // To the sender, fenced servers are like those without a leader: nothing was written, and it may try again.
            state if state.is_fenced_against(operation) => return Err(ProposeError::NotLeader { leader: None }),
            state => (state.format(), state.clock_ms()),
        };
        if format < FORMAT_BASELINE && !matches!(operation, Operation::ActivateFormat(_)) {
            return Err(ProposeError::NotLeader { leader: None });
        }
        let mut command = Command::new(now_ms, operation.clone());
        command.author = by.author;
        command.wall_offset_ms = self.local.host.wall.now_ms().wrapping_sub(now_ms).cast_signed();
        // An older format has no place for these, and all servers must apply the same command.
        if format >= FORMAT_OF_PREMISES {
            command.premises.clone_from(&by.premises);
        }
        if format >= FORMAT_OF_ROLLBACKS {
            command.term_start_ms = self.store.clock.start_ms(stamped_in).filter(|ms| *ms > clock_ms).unwrap_or(0);
        }
        let bytes = match codec::encode_command(&command, format) {
            Ok(bytes) => bytes,
            Err(lack) => return Ok(Err(lack)),
        };
        // This server applies the original command; only the others decode it.
        let command = Proposal::with_bytes(command, bytes);
        let command = if operation.frees_room() { command.freeing_room() } else { command };
        match self.consensus.propose_in_term(command, term.unwrap_or(stamped_in)).await {
            // This server was elected again meanwhile. The command needs a timestamp of the new term.
            Err(ProposeError::NotLeader { leader: Some((id, _)) }) if id == self.local.id && term.is_none() => {
                Err(ProposeError::NotLeader { leader: None })
            }
            Ok(applied) if matches!(applied.response, Response::Refused(StateRefusal::Fenced)) => {
                Err(ProposeError::NotLeader { leader: None })
            }
            applied => Ok(Ok(applied?.response)),
        }
    }

    /// The timestamp for a command proposed now. Only a leader can provide one: with any other, a lock delay could end
    /// too early. A leader that has yet to apply an entry of its own term counts as none.
    pub(crate) fn timestamp(&self) -> Result<Timestamp, ProposeError> {
        let consensus = &self.consensus;
        let term = {
            let status = consensus.status();
            let status = status.borrow();
            if status.role == Role::Stopped {
                // Consensus refuses the proposal itself, with the reason.
                return Ok(Timestamp { term: status.term, now_ms: 0 });
            }
            if status.role != Role::Leader {
                let leader = leader_of(&status).filter(|(id, _)| *id != status.id);
                return Err(ProposeError::NotLeader { leader });
            }
            status.term
        };
        let is_ready = consensus.applied_now().is_some_and(|applied| applied.term == term);
        let state_ms = is_ready.then(|| self.store.published().clock_ms());
        let clocks = Clocks { monotonic: Instant::now(), wall_ms: self.local.host.wall.now_ms(), state_ms };
        let Some(now_ms) = self.store.clock.now_ms(term, clocks) else {
            // If all disks are full, the term's first entry is never committed, and the client should learn why.
            consensus.check_room()?;
            return Err(ProposeError::NotLeader { leader: None });
        };
        Ok(Timestamp { term, now_ms })
    }
}

/// The state's response, unless it is a refusal.
pub(crate) fn accepted(committed: Committed) -> Result<Response, Refusal> {
    match committed? {
        Response::Refused(refusal) => Err(refusal.into()),
        response => Ok(response),
    }
}

/// For callers that expect the state's response in any case.
pub(crate) fn refused(reason: impl std::fmt::Display) -> Response {
    Response::Refused(StateRefusal::Invalid(reason.to_string()))
}
