//! Evaluates queries on the node's state: cheap ones inline, expensive ones on another thread with limited
//! concurrency.

use std::sync::Arc;

use quorate_protocol::{Answer, Caller, Indexed, Permissions, Refusal};
use quorate_state::Index;

use super::Reads;
use super::asked::{Asked, Evaluated};
use crate::client::{Part, ViewKey};

/// Prepares a query for evaluation. If its filter has patterns, it is compiled on another thread once it has a
/// permit: that takes up to about 10 ms, and a client may send many.
pub(crate) async fn ready(node: &Reads, asked: Asked) -> Result<Evaluated, Refusal> {
    node.workers.run_if_long(asked.query.has_patterns(), move || Evaluated::new(asked)).await?
}

/// The answer on the current state, with the index of that state. If it takes a long time, it is computed on another
/// thread once it has a permit.
pub(crate) async fn answer(node: &Arc<Reads>, evaluated: &Evaluated) -> Result<(Index, Arc<Indexed>), Refusal> {
    node.workers.run_if_long(is_long(node, evaluated), on_state(node, evaluated)).await?
}

/// Evaluates a parked query, and prepares the answer for comparison with the last one. This runs for each change to
/// what the query watches, and the number of parked queries is already limited.
pub(crate) async fn next_answer(node: &Arc<Reads>, evaluated: &Evaluated) -> Result<(Index, Arc<Indexed>), Refusal> {
    let find = on_state(node, evaluated);
    if is_long(node, evaluated) {
        let find = move || {
            let (until, answer) = find()?;
            answer.fingerprint();
            Ok::<_, Refusal>((until, answer))
        };
        return node.workers.run_always(find).await.ok_or_else(Refusal::stopping)?;
    }
    let (until, answer) = find()?;
    prepare_to_compare(node, &answer).await;
    Ok((until, answer))
}

/// Computes the fingerprint of a long answer on another thread, where it blocks nobody.
pub(crate) async fn prepare_to_compare(node: &Reads, answer: &Arc<Indexed>) {
    if answer.answer.is_long() {
        let answer = answer.clone();
        node.workers.run_always(move || answer.fingerprint()).await;
    }
}

/// The part of the state on which a client agent answers a query.
fn part_for(node: &Reads, asked: &Asked) -> Option<Arc<Part>> {
    node.role.client()?.views.get(&ViewKey::of(&asked.permissions, &asked.query)?)
}

fn is_long(node: &Reads, evaluated: &Evaluated) -> bool {
    match part_for(node, &evaluated.asked) {
        Some(part) => evaluated.evaluator.is_long(&part.state),
        None => evaluated.evaluator.is_long(&node.store.published()),
    }
}

/// Finds the answer. A server uses its state as it is when the result is called.
fn on_state(
    node: &Arc<Reads>,
    evaluated: &Evaluated,
) -> impl FnOnce() -> Result<(Index, Arc<Indexed>), Refusal> + Send + use<> {
    let part = part_for(node, &evaluated.asked);
    // A server has filtered the part already, by permissions that may be newer than those known here.
    let permissions =
        if part.is_some() { Permissions::all(Caller::anonymous()) } else { evaluated.asked.permissions.clone() };
    let node = node.clone();
    let evaluator = evaluated.evaluator.clone();
    move || {
        let state = part.as_ref().map_or_else(|| node.store.snapshot(), |part| part.state.clone());
        let answer = evaluator.evaluate(&state, node.local.site(), &permissions);
        let mut answer = answer.map_err(|error| Refusal::TooCostly(error.to_string()))?;
        answer.is_filtered |= part.is_some_and(|part| part.is_filtered);
        if let Answer::Autopilot(config @ None) = &mut answer.answer {
            // Until the state has a configuration, the servers follow their own.
            *config = Some(Arc::new(node.autopilot.clone()));
        }
        Ok((state.index(), Arc::new(answer.counted(node.workers.account()))))
    }
}
