//! Refuses an operation that would miss what its author means, or hit something else.
//!
//! The answer depends on the state. It is not part of `apply`, which must treat a command as earlier releases did.

use quorate_state::{CatalogVerb, KeyOperation, KeyVerb, Premise, State, TxnError, TxnOperation, Witness, fold, quote};

use crate::InvalidRequest;

/// Whether there is anything to check for a key.
pub fn is_doubtful_key(operation: &KeyOperation) -> bool {
    operation.key.as_bytes().starts_with(b"/")
}

/// A key or prefix may begin with a slash only if it is stored already. Clients drop that slash before they read a key,
/// so they would never find a new one.
pub fn check_key(operation: &KeyOperation, state: &State) -> Result<(), InvalidRequest> {
    let key = operation.key.as_bytes();
    let is_stored = || match operation.verb {
        KeyVerb::GetTree | KeyVerb::DeleteTree => state.keys_under(key).next().is_some(),
        _ => state.key(key).is_some(),
    };
    if is_doubtful_key(operation) && !is_stored() {
        return Err(format!("keys don't begin with a slash; remove it from {}", quote(key)).into());
    }
    Ok(())
}

/// Whether there is anything to check in a step of a transaction.
pub fn is_doubtful(step: &TxnOperation) -> bool {
    let deletes = |verb: &CatalogVerb| matches!(verb, CatalogVerb::Delete | CatalogVerb::DeleteCas(_));
    match step {
        TxnOperation::Key(operation) => is_doubtful_key(operation),
        TxnOperation::Node(verb, node) => deletes(verb) && !node.id.is_empty(),
        TxnOperation::Service(verb, service) => deletes(verb) && !service.name.is_empty(),
        TxnOperation::Check(verb, check) => deletes(verb) && !check.service_id.is_empty(),
    }
}

/// Checks the steps of a transaction, and returns what must still hold when it is applied.
pub(crate) fn check_steps(steps: &[TxnOperation], state: &State) -> Result<Vec<Premise>, Vec<TxnError>> {
    let witness = Witness::of(state);
    let doubtful = steps.iter().enumerate().filter(|(_, step)| is_doubtful(step));
    let error = |(operation, step)| Some(TxnError { operation, reason: check_step(step, state, &witness).err()?.0 });
    let errors = Vec::from_iter(doubtful.filter_map(error));
    if errors.is_empty() { Ok(witness.into_premises()) } else { Err(errors) }
}

/// A deletion finds its entry by one name. A second one must agree with it.
fn check_step(step: &TxnOperation, state: &State, witness: &Witness<'_>) -> Result<(), InvalidRequest> {
    let differs = |stored: Option<&String>, given: &str| stored.is_some_and(|stored| fold(stored) != fold(given));
    match step {
        TxnOperation::Key(operation) => check_key(operation, state),
        TxnOperation::Node(_, node) if witness.node_name(&node.name) != witness.node_with_id(&node.id) => {
            Err(format!("node {} does not have the ID {}", quote(&node.name), quote(&node.id)).into())
        }
        TxnOperation::Service(_, service) => {
            let id = if service.id.is_empty() { &service.name } else { &service.id };
            match differs(witness.service_on(&service.node, id).map(|stored| &stored.name), &service.name) {
                true => Err(format!("service {} does not have the name {}", quote(id), quote(&service.name)).into()),
                false => Ok(()),
            }
        }
        TxnOperation::Check(_, check) => {
            let id = if check.id.is_empty() { &check.name } else { &check.id };
            match differs(witness.check(&check.node, id).map(|stored| &stored.service_id), &check.service_id) {
                true => {
                    Err(format!("check {} does not have the ServiceID {}", quote(id), quote(&check.service_id)).into())
                }
                false => Ok(()),
            }
        }
        TxnOperation::Node(..) => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use quorate_state::{Changes, Command, KeyValue, Operation};

    use super::*;

    #[test]
    fn a_stored_key_keeps_its_slash() {
        let set = KeyVerb::Set(KeyValue { value: b""[..].into(), flags: 0 });
        let on = |key: &str, verb: &KeyVerb| KeyOperation { key: key.into(), verb: verb.clone() };
        let mut state = State::default();
        state.apply(1, Command::new(0, Operation::Key(on("/app/a", &set))), &mut Changes::default());
        for verb in [&set, &KeyVerb::Get, &KeyVerb::Delete] {
            assert!(check_key(&on("/app/a", verb), &state).is_ok() && check_key(&on("/app/", verb), &state).is_err());
        }
        for verb in [&KeyVerb::GetTree, &KeyVerb::DeleteTree] {
            assert!(check_key(&on("/app/", verb), &state).is_ok() && check_key(&on("/web/", verb), &state).is_err());
        }
    }
}
