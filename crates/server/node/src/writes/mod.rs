//! Writes by clients: single operations, transactions, and the renewal of sessions.
//!
//! **Invariants**
//! - No node proposes a part of a catalog entry that Consul or its client couldn't decode. `quorate_mesh::parts` reads
//!   each, whichever way it comes in.
//! - A write takes effect only on a state on which its caller may make it. If the entries that its permissions were checked
//!   on have changed meanwhile, they are checked again.
//! - The state never reads a config entry. The leader validates it, and commits on the condition that no entry has
//!   changed since.

pub(crate) mod config_entries;

use std::sync::Arc;

use quorate_protocol::{
    Consistency, Denial, DryRun, Permissions, Proposal, Refusal, Txn, TxnAnswer, targets, unexpected, validate,
};
use quorate_state::{Operation, Refusal as StateRefusal, Response, Session, SessionId};

use crate::acl::Acl;
use crate::local::workers::Workers;
use crate::role::Role;
use crate::routing::LeaderWait;
use crate::store::Store;

/// How often a write is authorised again, because other writes have changed what it replaces.
const RETRIES_MAX: usize = 16;

/// Carries out writes that were admitted. Unless this node leads, they are refused, and the error names the node to
/// ask.
pub(crate) struct Writes {
    pub(crate) store: Arc<Store>,
    pub(crate) workers: Arc<Workers>,
    pub(crate) role: Role,
    pub(crate) acl: Arc<Acl>,
}

impl Writes {
    pub(crate) async fn propose(
        &self,
        permissions: &Permissions,
        proposal: &Proposal,
        wait: LeaderWait,
    ) -> Result<Response, Refusal> {
        validate::operation(&proposal.operation)?;
        let Proposal { operation, term, .. } = proposal;
        if let Operation::Key(operation) = operation
            && targets::is_doubtful_key(operation)
        {
            self.role.ready(Consistency::Default, wait).await?;
            targets::check_key(operation, &self.store.published())?;
        }
        let mut retries = 0..RETRIES_MAX;
        loop {
            if let Some(response) = self.acl.without_effect(permissions, operation, wait).await? {
                return Ok(response);
            }
            let authorised = self.acl.authorise(permissions, operation)?;
            match self.role.commit(&authorised, operation, *term, wait).await?? {
                Response::Refused(StateRefusal::Outdated) if retries.next().is_some() => {}
                response => return Ok(response),
            }
        }
    }

    /// The deadlines of sessions are only in the leader's memory, so this takes no entry in the log.
    pub(crate) async fn renew(&self, id: SessionId, wait: LeaderWait) -> Result<Option<Arc<Session>>, Refusal> {
        self.role.lead(wait).await?;
        Ok(self.store.renew_session(id))
    }

    /// Says what a transaction would change. That takes the permissions of the transaction itself.
    pub(crate) async fn dry_run(
        &self,
        permissions: &Permissions,
        txn: &Txn,
        wait: LeaderWait,
    ) -> Result<DryRun, Refusal> {
        if let Some(denied) = self.acl.authorise_steps(permissions, &txn.operations).err().into_iter().flatten().next()
        {
            return Err(Refusal::Denied(Denial::Other(denied.reason)));
        }
        txn.operations.iter().try_for_each(validate::step)?;
        self.role.lead(wait).await?;
        let now_ms = self.role.require_server()?.timestamp()?.now_ms;
        let state = self.store.snapshot();
        let txn = txn.clone();
        let permissions = permissions.clone();
        self.workers.run(move || DryRun::of(&txn, &state, now_ms, &permissions)).await
    }

    /// A transaction that only reads doesn't go through the log.
    pub(crate) async fn transact(
        &self,
        permissions: &Permissions,
        txn: &Txn,
        wait: LeaderWait,
    ) -> Result<TxnAnswer, Refusal> {
        if txn.operations.iter().any(targets::is_doubtful) {
            self.role.ready(if txn.writes { Consistency::Default } else { txn.consistency }, wait).await?;
        }
        let authorise = || {
            let authorised = self.acl.authorise_steps(permissions, &txn.operations);
            let mut authorised = authorised.map_err(|denied| txn.denied(denied, &self.store.published()))?;
            let premises = txn.check_targets(&self.store.published());
            authorised.premises.extend(premises.map_err(|errors| TxnAnswer::new(Err(errors), None))?);
            Ok(authorised)
        };
        let mut authorised = match authorise() {
            Ok(authorised) => authorised,
            Err(denied) => return Ok(denied),
        };
        txn.operations.iter().try_for_each(validate::step)?;
        if !txn.writes {
            let freshness = self.role.ready(txn.consistency, wait).await?;
            if !txn.may_read_much() {
                return Ok(txn.read(&self.store.published(), freshness));
            }
            // Trees may be large, and their size is not known in advance.
            let state = self.store.snapshot();
            let txn = txn.clone();
            return self.workers.run(move || txn.read(&state, freshness)).await;
        }
        if !txn.is_understood() || txn.may_read_much() {
            self.role.ready(Consistency::Default, wait).await?;
            let state = self.store.snapshot();
            let txn = txn.clone();
            let errors = self.workers.run(move || txn.errors_before(&state)).await?;
            if !errors.is_empty() {
                return Ok(TxnAnswer::new(Err(errors), None));
            }
        }
        let operation = Operation::Txn(txn.operations.clone());
        let mut retries = 0..RETRIES_MAX;
        loop {
            match self.role.commit(&authorised, &operation, None, wait).await?? {
                Response::Txn(outcome) => return Ok(TxnAnswer::new(outcome, None)),
                Response::Refused(StateRefusal::Outdated) if retries.next().is_some() => match authorise() {
                    Ok(again) => authorised = again,
                    Err(denied) => return Ok(denied),
                },
                Response::Refused(refusal) => return Err(refusal.into()),
                other => return Err(unexpected(&other)),
            }
        }
    }
}
