//! Commits operations. Only the leader can.

use quorate_consensus::{Command as Proposal, Consensus, NodeId, Role};
use quorate_state::{Command, Operation, Refusal, Response};
use tokio::time::Instant;

use crate::application::Replicated;
use crate::clocks::Clocks;
use crate::codec;
use crate::error::ProposeError;
use crate::handle::Handle;

/// The leader's time. It is only valid in its term.
pub(crate) struct Timestamp {
    term: u64,
    pub(crate) now_ms: u64,
}

impl Handle {
    /// Commits and applies an operation, and returns the state's response. If there is no leader, waits a little for
    /// one.
    pub(crate) async fn commit(&self, operation: &Operation, term: Option<u64>) -> Result<Response, ProposeError> {
        let metrics = self.metrics();
        metrics.proposals.increment();
        let started = Instant::now();
        let deadline = self.patience(started);
        let response = loop {
            // Each attempt gets a new timestamp, or the waiting time would shorten the deadlines that the command sets.
            match self.propose_once(operation, term).await {
                Err(ProposeError::NotLeader { leader: None }) if Instant::now() < deadline => {
                    self.next_try(deadline).await;
                }
                applied => break applied?,
            }
        };
        metrics.commit_time.record_duration(started.elapsed());
        Ok(response)
    }

    async fn propose_once(&self, operation: &Operation, term: Option<u64>) -> Result<Response, ProposeError> {
        let Some(consensus) = self.consensus() else {
            return Err(ProposeError::NotLeader { leader: self.server_to_ask() });
        };
        let Timestamp { term: stamped_in, now_ms } = self.timestamp(consensus)?;
        let bytes = match codec::encode_operation(now_ms, operation, self.published().format()) {
            Ok(bytes) => bytes,
            Err(error) => return Ok(Response::Refused(Refusal::Invalid(error.to_string()))),
        };
        // This server applies the original command; only the others decode it.
        let command = Proposal::with_bytes(Command { now_ms, operation: operation.clone() }, bytes);
        match consensus.propose_in_term(command, term.unwrap_or(stamped_in)).await {
            // This server was elected again meanwhile. The command needs a timestamp of the new term.
            Err(ProposeError::NotLeader { leader: Some((id, _)) }) if id == self.id() && term.is_none() => {
                Err(ProposeError::NotLeader { leader: None })
            }
            applied => Ok(applied?.response),
        }
    }

    /// The timestamp for a command proposed now. Only a leader can provide one: with any other, a lock delay could end
    /// too early. A leader that has yet to apply an entry of its own term counts as none.
    pub(crate) fn timestamp(&self, consensus: &Consensus<Replicated>) -> Result<Timestamp, ProposeError> {
        let term = {
            let status = consensus.status();
            let status = status.borrow();
            if status.role == Role::Stopped {
                // Consensus refuses the proposal itself, with the reason.
                return Ok(Timestamp { term: status.term, now_ms: 0 });
            }
            if status.role != Role::Leader {
                let leader = status.leader.filter(|leader| *leader != status.id);
                let known = |id: NodeId| Some((id, status.members.members.get(&id)?.clone()));
                return Err(ProposeError::NotLeader { leader: leader.and_then(known) });
            }
            status.term
        };
        let is_ready = consensus.applied_now().is_some_and(|applied| applied.term == term);
        let state_ms = is_ready.then(|| self.published().clock_ms());
        let clocks = Clocks { monotonic: Instant::now(), wall_ms: self.host().wall.now_ms(), state_ms };
        let Some(now_ms) = self.shared().clock.now_ms(term, clocks) else {
            // If all disks are full, the term's first entry is never committed, and the client should learn why.
            consensus.check_room()?;
            return Err(ProposeError::NotLeader { leader: None });
        };
        Ok(Timestamp { term, now_ms })
    }
}
