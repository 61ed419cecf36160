//! Answers requests about the history. Any server reads it, and the leader changes it.
//!
//! A request may scan a whole log. Scans have a queue of their own and run one at a time, so they take one core at most,
//! and nothing else ever waits for them.

use std::sync::Arc;

use quorate_protocol::history::{
    self, Failure, HistoryError, HistoryReply, HistoryRequest, HistoryStatus, Planned, RevertRequest, UndoReport,
    UndoRequest,
};
use quorate_protocol::{Consistency, Permissions, Refusal, Reply};
use quorate_state::history::Operation;
use quorate_state::{Operation as StateOperation, State};
use tracing::info;

use super::Node;
use crate::routing::LeaderWait;

/// What a caller waits for. Undo has lanes of its own, because without ACLs all callers are the same.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Lane {
    Read,
    Undo,
}

impl Node {
    /// Answers here, or refuses and names the node to ask.
    pub(super) async fn serve_history(
        &self,
        permissions: &Permissions,
        request: &HistoryRequest,
        consistency: Consistency,
        wait: LeaderWait,
    ) -> Result<Reply, Refusal> {
        let freshness = self.role.ready(consistency, wait).await?;
        let outcome = match self.answer_history(permissions, request.clone(), wait).await {
            Ok(reply) => Ok(reply),
            Err(Failure::History(error)) => Err(error),
            Err(Failure::Refused(refusal)) => return Err(refusal),
        };
        Ok(Reply::History(outcome.into(), freshness))
    }

    async fn answer_history(
        &self,
        permissions: &Permissions,
        request: HistoryRequest,
        wait: LeaderWait,
    ) -> Result<HistoryReply, Failure> {
        Ok(match request {
            HistoryRequest::Timeline(query) => {
                let key_access = self.acl.key_access();
                let found = self.scan(Lane::Read, permissions, move |state, it| query.run(state, it, key_access));
                HistoryReply::Timeline(found.await?)
            }
            HistoryRequest::Versions(query) => {
                HistoryReply::Versions(self.scan(Lane::Read, permissions, move |state, it| query.run(state, it)).await?)
            }
            HistoryRequest::AsOf(query) => {
                HistoryReply::AsOf(self.scan(Lane::Read, permissions, move |state, it| query.run(state, it)).await?)
            }
            HistoryRequest::Status => self.history_status()?,
            HistoryRequest::Load => HistoryReply::Load(self.leader.ask_load(wait).await.map_err(Refusal::from)?),
            HistoryRequest::Undo(request) => {
                let UndoRequest { allows_partial, is_dry_run, .. } = request;
                let local = self.local.clone();
                let plan = move |state: &State, it: &Permissions| request.plan(state, it, local.site());
                let accepts = |report: &UndoReport| !is_dry_run && report.is_acceptable(allows_partial);
                HistoryReply::Undo(self.undo(permissions, plan, accepts, wait).await?)
            }
            HistoryRequest::Revert(request) => {
                let RevertRequest { allows_partial, is_dry_run, .. } = request;
                let plan = move |state: &State, it: &Permissions| request.plan(state, it);
                let accepts = |report: &UndoReport| !is_dry_run && report.is_acceptable(allows_partial);
                HistoryReply::Undo(self.undo(permissions, plan, accepts, wait).await?)
            }
            HistoryRequest::Configure(change) => {
                let settings = history::of(&self.store.published())?.settings().changed_by(&change);
                settings.map_err(|invalid| HistoryError::Invalid(invalid.to_string()))?;
                self.change_history(permissions, Operation::Configure(change), wait).await?;
                self.history_status()?
            }
            HistoryRequest::Purge(prefix) => {
                self.change_history(permissions, Operation::Purge(prefix), wait).await?;
                self.history_status()?
            }
        })
    }

    /// Scans the newest state on another thread, when it is the caller's turn. A state that was taken on arrival would
    /// hold memory for as long as the queue is. So the permissions are checked again instead, once the scan is over.
    async fn scan<T: Send + 'static>(
        &self,
        lane: Lane,
        permissions: &Permissions,
        work: impl FnOnce(&State, &Permissions) -> Result<T, Failure> + Send + 'static,
    ) -> Result<T, Failure> {
        let permit = self.history_scans.take((lane, permissions.author())).await.map_err(Refusal::from)?;
        self.workers.account().check_room().map_err(Refusal::from)?;
        let store = Arc::clone(&self.store);
        let admitted = permissions.clone();
        let scan = move || {
            // The scan goes on if the caller goes away, so the permit is its own.
            let _permit = permit;
            work(&store.snapshot(), &admitted)
        };
        let found = self.local.host.offload(scan).await.ok_or_else(Refusal::stopping)?;
        self.acl.check_unchanged(permissions).await?;
        found
    }

    fn history_status(&self) -> Result<HistoryReply, HistoryError> {
        Ok(HistoryReply::Status(HistoryStatus::of(history::of(&self.store.published())?)))
    }

    /// Makes a plan, and carries it out if its report is accepted.
    async fn undo(
        &self,
        permissions: &Permissions,
        plan: impl FnOnce(&State, &Permissions) -> Result<(UndoReport, Planned), Failure> + Send + 'static,
        accepts: impl FnOnce(&UndoReport) -> bool,
        wait: LeaderWait,
    ) -> Result<UndoReport, Failure> {
        self.role.lead(wait).await.map_err(Refusal::from)?;
        let (mut report, planned) = self.scan(Lane::Undo, permissions, plan).await?;
        if !accepts(&report) {
            return Ok(report);
        }
        match planned {
            Planned::Command(operation) => self.change_history(permissions, operation, wait).await?,
            Planned::Config(revert) => {
                let reverted = self.config_writer.revert(permissions, revert, wait).await;
                if !reverted.map_err(|refusal| refusal.rejected_as(Refusal::Invalid))?.is_done {
                    return Err(Refusal::Failed("the entry has just changed, so nothing was undone".to_owned()).into());
                }
            }
        }
        info!(
            index = report.index,
            steps = report.possible,
            accessor = permissions.accessor().map(tracing::field::display),
            "change undone"
        );
        report.is_done = true;
        Ok(report)
    }

    async fn change_history(
        &self,
        permissions: &Permissions,
        operation: Operation,
        wait: LeaderWait,
    ) -> Result<(), Failure> {
        let leader = self.role.lead(wait).await.map_err(Refusal::from)?;
        leader.by(permissions.author()).commit(&StateOperation::History(operation.into())).await?;
        Ok(())
    }
}
