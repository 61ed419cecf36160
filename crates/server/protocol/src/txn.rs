//! Transactions as clients send them, which may include steps that the state doesn't know.
//!
//! A client sends a list of steps, and errors refer to positions in that list. Some steps may be invalid: they lack
//! something that every verb needs, or name a verb that doesn't exist. Which of several errors the client gets to see
//! depends on the state, so all of them travel with the transaction.

use quorate_state::{
    CatalogVerb, KeyVerb, Premise, State, TXN_ANSWER_BYTES_MAX, TxnError, TxnOperation, TxnResult, ValueShown,
};

use crate::freshness::{Consistency, Freshness};
use crate::permissions::{AclFilter, Permissions};
use crate::query::{bytes_of, is_long};
use crate::targets;

/// A transaction.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Txn {
    /// The steps that the state knows.
    pub operations: Vec<TxnOperation>,
    /// The position of each of them in the client's list.
    pub places: Vec<usize>,
    /// The errors of steps that lack something that every verb needs.
    pub incomplete: Vec<TxnError>,
    /// The errors of steps with an unknown verb.
    pub unknown_verbs: Vec<TxnError>,
    /// Whether any step writes. A transaction that only reads doesn't go through the log.
    pub writes: bool,
    /// How fresh the answer must be if no step writes.
    pub consistency: Consistency,
}

/// Why a part of a transaction is not a valid operation.
#[derive(Debug)]
pub enum InvalidStep {
    /// It lacks something that every verb needs.
    Incomplete(String),
    /// The verb does not exist.
    UnknownVerb(String),
}

/// The answer to a transaction.
#[derive(Clone, Debug, PartialEq)]
pub struct TxnAnswer {
    /// The results of the steps, or the errors of those that failed.
    pub outcome: Result<Vec<TxnResult>, Vec<TxnError>>,
    /// How fresh the answer is, if no step writes. `None` if the transaction was refused before anything was looked up.
    pub freshness: Option<Freshness>,
    /// Whether to report that results were left out, because the caller may not read them.
    pub is_filtered: bool,
}

impl TxnAnswer {
    /// An answer from which nothing was left out.
    pub fn new(outcome: Result<Vec<TxnResult>, Vec<TxnError>>, freshness: Option<Freshness>) -> Self {
        Self { outcome, freshness, is_filtered: false }
    }

    /// Removes the results that the caller may not read.
    pub fn acl_filtered(mut self, permissions: &Permissions) -> Self {
        let acl_filter = AclFilter::new(permissions);
        if let Ok(results) = &mut self.outcome {
            results.retain(|result| acl_filter.txn_result(result));
        }
        // As in Consul, only a transaction that reads reports it.
        Self { is_filtered: acl_filter.is_filtered() && self.freshness.is_some(), ..self }
    }

    /// The results; none if it failed.
    pub fn results(&self) -> &[TxnResult] {
        self.outcome.as_deref().unwrap_or_default()
    }

    /// Roughly how many bytes of texts and values it has.
    pub fn bytes(&self) -> usize {
        self.results().iter().map(result_bytes).sum()
    }

    /// Whether it takes a long time to encode.
    pub fn is_long(&self) -> bool {
        is_long(self.results().len(), || self.bytes())
    }
}

fn result_bytes(result: &TxnResult) -> usize {
    match result {
        TxnResult::Key(key, entry, ValueShown::Yes) => key.as_bytes().len() + entry.value.len(),
        TxnResult::Key(key, _, ValueShown::No) => key.as_bytes().len(),
        TxnResult::Node(node) => bytes_of(node),
        TxnResult::Service(service) => bytes_of(service),
        TxnResult::Check(check) => bytes_of(check),
    }
}

fn reads_catalog(step: &TxnOperation) -> bool {
    use TxnOperation::{Check, Node, Service};
    matches!(step, Node(CatalogVerb::Get, _) | Service(CatalogVerb::Get, _) | Check(CatalogVerb::Get, _))
}

impl Txn {
    /// Adds the next step of the client's list.
    pub fn push(&mut self, step: Result<TxnOperation, InvalidStep>) {
        let operation = self.operations.len() + self.incomplete.len() + self.unknown_verbs.len();
        match step {
            Ok(step) => {
                self.operations.push(step);
                self.places.push(operation);
            }
            Err(InvalidStep::Incomplete(reason)) => self.incomplete.push(TxnError { operation, reason }),
            Err(InvalidStep::UnknownVerb(reason)) => self.unknown_verbs.push(TxnError { operation, reason }),
        }
    }

    /// Whether all steps of the client's list are valid.
    pub fn is_understood(&self) -> bool {
        self.incomplete.is_empty() && self.unknown_verbs.is_empty()
    }

    /// Whether a step reads a whole tree or an entry of the catalog, which may be large.
    pub fn may_read_much(&self) -> bool {
        let is_tree =
            |step: &TxnOperation| matches!(step, TxnOperation::Key(operation) if operation.verb == KeyVerb::GetTree);
        self.operations.iter().any(|step| is_tree(step) || reads_catalog(step))
    }

    /// The error of the step at which the transaction has read too much of the catalog. For keys, the state has a limit
    /// of its own.
    fn too_much_catalog(&self, state: &State) -> Option<TxnError> {
        let mut bytes = 0;
        let (operation, _) =
            self.operations.iter().enumerate().filter(|(_, step)| reads_catalog(step)).find(|(_, step)| {
                bytes += state.read_txn(std::slice::from_ref(step)).iter().flatten().map(result_bytes).sum::<usize>();
                bytes > TXN_ANSWER_BYTES_MAX
            })?;
        let reason = format!("this transaction reads more than {TXN_ANSWER_BYTES_MAX} bytes of the catalog; read less");
        Some(TxnError { operation, reason })
    }

    /// Answers a transaction that only reads.
    pub fn read(&self, state: &State, freshness: Freshness) -> TxnAnswer {
        // As in Consul, a refusal without a look-up doesn't say how fresh it is.
        if !self.unacceptable(state).is_empty() {
            return TxnAnswer::new(Err(self.errors(state)), None);
        }
        let outcome = match self.too_much_catalog(state) {
            _ if !self.is_understood() => Err(self.errors(state)),
            Some(error) => Err(self.placed(vec![error])),
            None => state.read_txn(&self.operations),
        };
        TxnAnswer::new(outcome, Some(freshness))
    }

    /// The errors that keep a write transaction from being proposed: some steps are invalid, or its answer would be too
    /// large.
    pub fn errors_before(&self, state: &State) -> Vec<TxnError> {
        if !self.is_understood() {
            return self.errors(state);
        }
        self.placed(
            state.too_large_for_txn(&self.operations).or_else(|| self.too_much_catalog(state)).into_iter().collect(),
        )
    }

    /// Refuses steps that would [miss their targets](targets). Returns what must still hold when it is applied.
    pub fn check_targets(&self, state: &State) -> Result<Vec<Premise>, Vec<TxnError>> {
        targets::check_steps(&self.operations, state).map_err(|errors| self.placed(errors))
    }

    /// The answer to a transaction with steps that the caller may not take. No step is tried.
    pub fn denied(&self, denied: Vec<TxnError>, state: &State) -> TxnAnswer {
        let mut errors = self.unacceptable(state);
        errors.extend(self.placed(denied));
        errors.sort_by_key(|error| error.operation);
        errors.dedup_by_key(|error| error.operation);
        TxnAnswer::new(Err(errors), None)
    }

    /// All errors of a transaction that can't succeed.
    pub fn errors(&self, state: &State) -> Vec<TxnError> {
        let unacceptable = self.unacceptable(state);
        if !unacceptable.is_empty() {
            return unacceptable;
        }
        let failed = state.rehearse_txn(self.operations.clone()).err().unwrap_or_default();
        let mut errors = self.placed(failed);
        errors.extend(self.unknown_verbs.iter().cloned());
        errors.sort_by_key(|error| error.operation);
        errors
    }

    /// The errors of steps that are invalid whatever the others do. If there are any, no step is tried.
    fn unacceptable(&self, state: &State) -> Vec<TxnError> {
        let mut errors = self.placed(state.unacceptable_in_txn(&self.operations));
        errors.extend(self.incomplete.iter().cloned());
        errors.sort_by_key(|error| error.operation);
        errors
    }

    /// Errors of `operations`, with positions in the client's list.
    fn placed(&self, errors: Vec<TxnError>) -> Vec<TxnError> {
        let placed = |error: TxnError| TxnError {
            operation: self.places.get(error.operation).copied().unwrap_or(error.operation),
            ..error
        };
        errors.into_iter().map(placed).collect()
    }
}

#[cfg(test)]
mod tests {
    use quorate_state::{KeyOperation, KeyValue};

    use super::*;

    fn key(key: &str, verb: KeyVerb) -> TxnOperation {
        TxnOperation::Key(KeyOperation { key: key.into(), verb })
    }

    fn set() -> KeyVerb {
        KeyVerb::Set(KeyValue { value: b""[..].into(), flags: 0 })
    }

    fn error(operation: usize, reason: &str) -> TxnError {
        TxnError { operation, reason: reason.to_owned() }
    }

    #[test]
    fn failures_are_reported_together_with_unknown_verbs_and_by_position() {
        let txn = Txn {
            operations: vec![key("a", set()), key("b", KeyVerb::Get)],
            places: vec![1, 2],
            unknown_verbs: vec![error(0, "unknown")],
            ..Txn::default()
        };
        assert_eq!(txn.errors(&State::default()), [error(0, "unknown"), error(2, r#"key "b" doesn't exist"#)]);
    }

    #[test]
    fn invalid_steps_hide_all_other_errors() {
        let txn = Txn {
            operations: vec![key("", set())],
            places: vec![1],
            incomplete: vec![error(2, "Must provide key")],
            unknown_verbs: vec![error(0, "unknown")],
            ..Txn::default()
        };
        assert_eq!(txn.errors(&State::default()), [error(1, "Must provide key"), error(2, "Must provide key")]);
    }
}
