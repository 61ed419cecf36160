//! Transactions: several verbs that are carried out all together or not at all.
//!
//! As in Consul 1.13.9 there are two passes. The first looks at each operation on its own, against the current state.
//! If any of them is invalid, the answer is the errors of all that are. The second pass carries the operations out in
//! order and continues after an error; if there was any, it rolls everything back and answers with all errors.
//!
//! A few operations can each read a large tree, so there is a limit on everything a transaction reads
//! ([`TXN_ANSWER_BYTES_MAX`]). In a transaction that writes, the limit affects the state. So there it applies only from
//! [`upgrade::BOUNDS`] on, when all servers know it.

use std::sync::Arc;

use crate::apply::Outcome;
use crate::apply::keys::MISSING_KEY;
use crate::apply::registration::{prepare_check, prepare_service, validate_node};
use crate::effects::Effects;
use crate::{
    CatalogVerb, Format, Key, KeyEntry, KeyOperation, KeyVerb, SessionReference, Stamp, State, TxnError, TxnOperation,
    TxnResult, ValueShown,
};
use crate::{quote, upgrade};

/// How many bytes a transaction may read: the keys and values, plus [`READ_BYTES`] for each entry. That is enough for
/// 128 values of the default maximum size. As JSON, such an answer takes some 100 MB.
pub const TXN_ANSWER_BYTES_MAX: usize = 64 << 20;

/// What an entry counts for besides its key and value: roughly the size of its other fields as JSON.
const READ_BYTES: usize = 128;

/// How many more bytes a transaction may read.
struct ReadBudget(usize);

impl ReadBudget {
    /// What a transaction may read in total.
    const WHOLE: Self = Self(TXN_ANSWER_BYTES_MAX);

    /// What a transaction that writes may read, in a given format.
    fn of_write(format: Format) -> Self {
        if format >= upgrade::BOUNDS { Self::WHOLE } else { Self(usize::MAX) }
    }

    /// Takes what an entry counts for. Once an entry doesn't fit, nothing after it does either.
    fn take(&mut self, key: &Key, entry: &KeyEntry, shown: ValueShown) -> Outcome {
        let value = if shown == ValueShown::Yes { entry.value.len() } else { 0 };
        match self.0.checked_sub(READ_BYTES + key.as_bytes().len() + value) {
            Some(left) => {
                self.0 = left;
                Ok(())
            }
            None => {
                self.0 = 0;
                Err(format!(
                    "this transaction reads more than {TXN_ANSWER_BYTES_MAX} bytes; read less, or use several \
                    transactions"
                )
                .into())
            }
        }
    }
}

impl State {
    /// Carries out a transaction.
    pub(super) fn apply_txn(
        &mut self,
        operations: Vec<TxnOperation>,
        effects: &mut Effects,
    ) -> Result<Vec<TxnResult>, Vec<TxnError>> {
        self.carry_out_txn(operations, ReadBudget::of_write(self.header.format), effects)
    }

    fn carry_out_txn(
        &mut self,
        mut operations: Vec<TxnOperation>,
        mut budget: ReadBudget,
        effects: &mut Effects,
    ) -> Result<Vec<TxnResult>, Vec<TxnError>> {
        collect(operations.iter_mut().map(|operation| self.prepare_txn(operation).map(|()| Vec::new())))?;
        self.atomically(effects, |state, effects| {
            collect(operations.into_iter().map(|operation| match operation {
                TxnOperation::Key(operation) => state.txn_key(operation, &mut budget, effects),
                TxnOperation::Node(verb, node) => state.txn_node(verb, *node, effects),
                TxnOperation::Service(verb, service) => state.txn_service(verb, *service, effects),
                TxnOperation::Check(verb, check) => state.txn_check(verb, *check, effects),
            }))
        })
    }

    /// What the answer to a transaction would be now. The state stays as it is.
    pub fn rehearse_txn(&self, operations: Vec<TxnOperation>) -> Result<Vec<TxnResult>, Vec<TxnError>> {
        let mut effects = Effects::new(self.header.index.saturating_add(1));
        self.clone().carry_out_txn(operations, ReadBudget::WHOLE, &mut effects)
    }

    /// The error of the first operation whose tree no longer fits into the answer, judging by the current state. In
    /// format 1 a transaction that writes can't fail for that once it is in the log, so call this before proposing it.
    pub fn too_large_for_txn(&self, operations: &[TxnOperation]) -> Option<TxnError> {
        let mut budget = ReadBudget::WHOLE;
        operations.iter().enumerate().find_map(|(operation, step)| match step {
            TxnOperation::Key(KeyOperation { key, verb: KeyVerb::GetTree }) => {
                let reason = self.txn_tree(key, &mut budget, |_, _| ()).err()?.to_string();
                Some(TxnError { operation, reason })
            }
            _ => None,
        })
    }

    /// The errors of operations that are invalid whatever the others do. If there are any, no operation is carried out.
    pub fn unacceptable_in_txn(&self, operations: &[TxnOperation]) -> Vec<TxnError> {
        let prepared = operations.iter().map(|operation| self.prepare_txn(&mut operation.clone()).map(|()| Vec::new()));
        collect(prepared).err().unwrap_or_default()
    }

    /// Answers a transaction that only reads. A verb that writes is an error.
    pub fn read_txn(&self, operations: &[TxnOperation]) -> Result<Vec<TxnResult>, Vec<TxnError>> {
        collect(operations.iter().map(|operation| self.prepare_read(operation).map(|()| Vec::new())))?;
        let mut budget = ReadBudget::WHOLE;
        collect(operations.iter().map(|operation| match operation {
            TxnOperation::Key(operation) => self.txn_key_read(operation, &mut budget),
            TxnOperation::Node(CatalogVerb::Get, node) => self.txn_node_get(node),
            TxnOperation::Service(CatalogVerb::Get, service) => self.txn_service_get(service),
            TxnOperation::Check(CatalogVerb::Get, check) => self.txn_check_get(check),
            TxnOperation::Node(..) | TxnOperation::Service(..) | TxnOperation::Check(..) => Err(READS_ONLY.into()),
        }))
    }

    /// Checks what doesn't depend on the other operations, and fills in what an operation may leave out.
    fn prepare_txn(&self, operation: &mut TxnOperation) -> Outcome {
        match operation {
            TxnOperation::Node(verb, node) if *verb != CatalogVerb::Get => validate_node(node),
            TxnOperation::Service(verb, service) if *verb != CatalogVerb::Get => prepare_service(service),
            TxnOperation::Check(verb, check) if *verb != CatalogVerb::Get => {
                prepare_check(check);
                Ok(())
            }
            other => self.prepare_read(other),
        }
    }

    fn prepare_read(&self, operation: &TxnOperation) -> Outcome {
        let TxnOperation::Key(KeyOperation { key, verb }) = operation else { return Ok(()) };
        if key.as_bytes().is_empty() && *verb != KeyVerb::DeleteTree {
            return Err(MISSING_KEY.into());
        }
        if matches!(verb, KeyVerb::Lock(..)) && self.is_delayed(key) {
            return Err(format!("failed to lock key {} due to lock delay", quote(key.as_bytes())).into());
        }
        Ok(())
    }

    fn txn_key(
        &mut self,
        operation: KeyOperation,
        budget: &mut ReadBudget,
        effects: &mut Effects,
    ) -> Outcome<Vec<TxnResult>> {
        let KeyOperation { key, verb } = operation;
        let name = key.clone();
        let failed = |verb: &str, why: &str| format!("failed to {verb} key {}, {why}", quote(name.as_bytes()));
        let entry = match verb {
            KeyVerb::Set(value) => self.set(key, value, effects),
            KeyVerb::Cas(value, index) => {
                self.cas(key, value, index, effects).ok_or_else(|| failed("set", "index is stale"))?
            }
            KeyVerb::Lock(value, session) => {
                let holder = self.holder(&session).map_err(|refusal| refusal.to_string())?;
                self.lock(key, value, holder, effects).ok_or_else(|| failed("lock", "lock is already held"))?
            }
            KeyVerb::Unlock(_, session) if session.0.is_empty() => return Err("missing session".into()),
            KeyVerb::Unlock(value, session) => {
                let unlocked = session.id().and_then(|session| self.unlock(key, value, session, effects));
                unlocked.ok_or_else(|| failed("unlock", "lock isn't held, or is held by another session"))?
            }
            KeyVerb::Delete => {
                self.delete(&key, effects);
                return Ok(Vec::new());
            }
            KeyVerb::DeleteCas(index) if self.delete_cas(&key, index, effects) => return Ok(Vec::new()),
            KeyVerb::DeleteCas(_) => return Err(failed("delete", "index is stale").into()),
            KeyVerb::DeleteTree => {
                self.delete_tree(&key, effects);
                return Ok(Vec::new());
            }
            read => return self.txn_key_read(&KeyOperation { key, verb: read }, budget),
        };
        Ok(vec![TxnResult::Key(name, entry, ValueShown::No)])
    }

    fn txn_key_read(&self, operation: &KeyOperation, budget: &mut ReadBudget) -> Outcome<Vec<TxnResult>> {
        let KeyOperation { key, verb } = operation;
        let found = self.keys.get(key);
        let name = quote(key.as_bytes());
        let mut shown = |entry: &Arc<KeyEntry>, shown| {
            budget.take(key, entry, shown)?;
            Ok(vec![TxnResult::Key(key.clone(), entry.clone(), shown)])
        };
        match (verb, found) {
            (KeyVerb::Get | KeyVerb::GetOrEmpty, Some(entry)) => shown(entry, ValueShown::Yes),
            (KeyVerb::Get, None) => Err(format!("key {name} doesn't exist").into()),
            (KeyVerb::GetOrEmpty, None) => shown(&Arc::new(nothing()), ValueShown::Yes),
            (KeyVerb::GetTree, _) => {
                self.txn_tree(key, budget, |key, entry| TxnResult::Key(key.clone(), entry.clone(), ValueShown::Yes))
            }
            (KeyVerb::CheckIndex(_), None) => Err(format!("failed to check index, key {name} doesn't exist").into()),
            (KeyVerb::CheckIndex(index), Some(entry)) if entry.stamp.modified != *index => Err(format!(
                "failed index check for key {name}, current modify index {} != {index}",
                entry.stamp.modified
            )
            .into()),
            (KeyVerb::CheckSession(_), None) => {
                Err(format!("failed to check session, key {name} doesn't exist").into())
            }
            (KeyVerb::CheckSession(session), Some(entry)) if !holds(entry, session) => Err(format!(
                "failed session check for key {name}, current session {} != {}",
                quote(entry.session.map(|id| id.to_string()).unwrap_or_default()),
                quote(&session.0)
            )
            .into()),
            (KeyVerb::CheckIndex(_) | KeyVerb::CheckSession(_), Some(entry)) => shown(entry, ValueShown::No),
            (KeyVerb::CheckNotExists, Some(_)) => Err(format!("key {name} exists").into()),
            (KeyVerb::CheckNotExists, None) => Ok(Vec::new()),
            _ => Err(READS_ONLY.into()),
        }
    }

    /// Calls `of` for each key with this prefix, as long as they all fit.
    fn txn_tree<T>(
        &self,
        prefix: &Key,
        budget: &mut ReadBudget,
        of: impl Fn(&Key, &Arc<KeyEntry>) -> T,
    ) -> Outcome<Vec<T>> {
        let keys = self.keys.under(prefix);
        keys.map(|(key, entry)| budget.take(key, entry, ValueShown::Yes).map(|()| of(key, entry))).collect()
    }
}

/// The error for a verb that writes where only reads are allowed.
pub(super) const READS_ONLY: &str = "cannot write in a transaction that only reads";

/// Runs all operations. Returns the results of all, or the errors of all that failed.
fn collect(outcomes: impl Iterator<Item = Outcome<Vec<TxnResult>>>) -> Result<Vec<TxnResult>, Vec<TxnError>> {
    let mut results = Vec::new();
    let mut errors = Vec::new();
    for (operation, outcome) in outcomes.enumerate() {
        match outcome {
            Ok(some) => results.extend(some),
            Err(refusal) => errors.push(TxnError { operation, reason: refusal.to_string() }),
        }
    }
    if errors.is_empty() { Ok(results) } else { Err(errors) }
}

/// Whether this session holds the lock. An empty reference stands for nobody, and matches a lock that is free.
fn holds(entry: &KeyEntry, session: &SessionReference) -> bool {
    match session.id() {
        Some(id) => entry.session == Some(id),
        None => session.0.is_empty() && entry.session.is_none(),
    }
}

/// The entry returned for a key that doesn't exist.
fn nothing() -> KeyEntry {
    KeyEntry { value: Box::default(), flags: 0, session: None, lock_index: 0, stamp: Stamp::default() }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Changes, Command, KeyValue, Operation, Response};

    const TREE_BYTES: usize = 8 << 20;
    const VALUES: usize = 16;

    fn apply(state: &mut State, operation: Operation) -> Response {
        let index = state.index() + 2;
        state.apply(index, Command::new(1, operation), &mut Changes::default())
    }

    fn on_key(key: &str, verb: KeyVerb) -> TxnOperation {
        TxnOperation::Key(KeyOperation { key: key.into(), verb })
    }

    fn set(key: &str, bytes: usize) -> TxnOperation {
        on_key(key, KeyVerb::Set(KeyValue { value: vec![b'v'; bytes].into(), flags: 0 }))
    }

    /// A state with a tree of [`TREE_BYTES`].
    fn with_tree() -> State {
        let mut state = State::new();
        let sets = (0..VALUES).map(|number| set(&format!("tree/{number}"), TREE_BYTES / VALUES)).collect();
        assert!(matches!(apply(&mut state, Operation::Txn(sets)), Response::Txn(Ok(_))));
        state
    }

    /// A transaction that reads the tree this many times.
    fn reads(times: usize) -> Vec<TxnOperation> {
        vec![on_key("tree/", KeyVerb::GetTree); times]
    }

    /// One read too many: the values alone would just fit, but not with their keys.
    const TOO_OFTEN: usize = TXN_ANSWER_BYTES_MAX / TREE_BYTES;

    fn is_too_large(errors: &[TxnError]) -> bool {
        matches!(errors, [TxnError { operation, reason }]
            if *operation == TOO_OFTEN - 1 && reason.contains(&TXN_ANSWER_BYTES_MAX.to_string()))
    }

    #[test]
    fn the_reads_of_a_transaction_have_a_common_limit() {
        let state = with_tree();
        let read = state.read_txn(&reads(TOO_OFTEN - 1)).expect("these fit");
        assert_eq!(read.len(), (TOO_OFTEN - 1) * VALUES);
        assert!(is_too_large(&state.read_txn(&reads(TOO_OFTEN)).unwrap_err()));
        assert_eq!(state.too_large_for_txn(&reads(TOO_OFTEN - 1)), None);
        assert!(is_too_large(&state.too_large_for_txn(&reads(TOO_OFTEN)).into_iter().collect::<Vec<_>>()));
    }

    #[test]
    fn from_format_2_on_the_limit_applies_to_a_transaction_that_writes() {
        let mut state = with_tree();
        let writing = || [vec![set("written", 1)], reads(TOO_OFTEN)].concat();
        let Response::Txn(Ok(results)) = apply(&mut state, Operation::Txn(writing())) else {
            panic!("format 1 has no limit")
        };
        let first = state.key(b"tree/0").expect("the key exists");
        let same = |result: &&TxnResult| matches!(result, TxnResult::Key(_, entry, _) if Arc::ptr_eq(entry, first));
        assert_eq!(results.iter().filter(same).count(), TOO_OFTEN);

        assert_eq!(apply(&mut state, Operation::ActivateFormat(2)), Response::Done);
        let written_at = state.key(b"written").map(|entry| entry.stamp);
        let again = [vec![set("written", 2)], reads(TOO_OFTEN)].concat();
        let Response::Txn(Err(errors)) = apply(&mut state, Operation::Txn(again)) else {
            panic!("format 2 has the limit")
        };
        assert!(matches!(&*errors, [TxnError { operation: TOO_OFTEN, .. }]), "{errors:?}");
        assert_eq!(state.key(b"written").map(|entry| entry.stamp), written_at);
    }
}
