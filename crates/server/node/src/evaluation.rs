//! Evaluates questions on the node's state: cheap ones inline, expensive ones on another thread with limited
//! concurrency.

use std::sync::Arc;

use quorate_consensus::BoxFuture;
use quorate_state::Index;

use crate::asked::{Asked, Evaluated};
use crate::caller::Caller;
use crate::error::Refusal;
use crate::handle::Handle;
use crate::question::{Answer, Indexed};
use crate::rights::Rights;

impl Handle {
    /// Does expensive work for a request, on another thread and when its turn comes. Refused if too many are waiting
    /// for their turn, or if there is no memory left for the result.
    ///
    /// The future is boxed, so that the many requests that don't need it don't pay for its size.
    pub fn in_turn<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> BoxFuture<'_, Result<T, Refusal>> {
        Box::pin(async move {
            let turn = self.turns().take().await?;
            self.account().check_room()?;
            self.host().offload(turn.during(work)).await.ok_or_else(Refusal::stopping)
        })
    }

    /// Does work for a request: like [`Self::in_turn`] if it takes a long time, otherwise inline.
    pub async fn here_or_in_turn<T: Send + 'static>(
        &self,
        is_long: bool,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, Refusal> {
        if is_long { self.in_turn(work).await } else { Ok(work()) }
    }

    /// The same for work that must be done in any case and is bounded by other means. `None` if the process is ending.
    pub fn in_turn_always<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> BoxFuture<'_, Option<T>> {
        Box::pin(async move {
            let turn = self.turns().wait().await;
            self.host().offload(turn.during(work)).await
        })
    }
}

/// Prepares a question for evaluation. If its filter has patterns, it is compiled on another thread when its turn
/// comes: that takes up to about 10 ms, and a client may send many.
pub(crate) async fn ready(node: &Handle, asked: Asked) -> Result<Evaluated, Refusal> {
    node.here_or_in_turn(asked.question.has_patterns(), move || Evaluated::new(asked)).await?
}

/// The answer on the current state, with the index of that state. If it takes a long time, it is computed on another
/// thread when its turn comes.
pub(crate) async fn answer(node: &Handle, evaluated: &Evaluated) -> Result<(Index, Arc<Indexed>), Refusal> {
    node.here_or_in_turn(is_long(node, evaluated), on_state(node, evaluated)).await?
}

/// The same for parked questions, with the answer ready to be compared with the last one. This runs for each change to
/// what they watch, and the number of parked questions is already limited.
pub(crate) async fn next_answer(node: &Handle, evaluated: &Evaluated) -> Result<(Index, Arc<Indexed>), Refusal> {
    let find = on_state(node, evaluated);
    if is_long(node, evaluated) {
        let find = move || {
            let (until, answer) = find()?;
            answer.fingerprint();
            Ok::<_, Refusal>((until, answer))
        };
        return node.in_turn_always(find).await.ok_or_else(Refusal::stopping)?;
    }
    let (until, answer) = find()?;
    prepare_to_compare(node, &answer).await;
    Ok((until, answer))
}

/// Computes the fingerprint of a long answer on another thread, where it blocks nobody.
pub(crate) async fn prepare_to_compare(node: &Handle, answer: &Arc<Indexed>) {
    if answer.answer.is_long() {
        let answer = answer.clone();
        node.in_turn_always(move || answer.fingerprint()).await;
    }
}

fn is_long(node: &Handle, evaluated: &Evaluated) -> bool {
    match node.part_for(&evaluated.asked) {
        Some(part) => evaluated.evaluator.is_long(&part.state),
        None => evaluated.evaluator.is_long(&node.published()),
    }
}

/// Finds the answer. A server uses its state as it is when the result is called.
fn on_state(
    node: &Handle,
    evaluated: &Evaluated,
) -> impl FnOnce() -> Result<(Index, Arc<Indexed>), Refusal> + Send + use<> {
    let part = node.part_for(&evaluated.asked);
    // A server has screened the part already, by rights that may be newer than those known here.
    let rights = if part.is_some() { Rights::all(Caller::anonymous()) } else { evaluated.asked.rights.clone() };
    let (node, evaluator) = (node.clone(), evaluated.evaluator.clone());
    move || {
        let state = part.as_ref().map_or_else(|| node.snapshot(), |part| part.state.clone());
        let answer = evaluator.evaluate(&state, node.datacenter(), &rights);
        let mut answer = answer.map_err(|error| Refusal::TooCostly(error.to_string()))?;
        answer.is_filtered |= part.is_some_and(|part| part.is_filtered);
        if let Answer::Autopilot(config @ None) = &mut answer.answer {
            // Until the state has a configuration, the servers follow their own.
            *config = Some(Arc::new(node.autopilot().clone()));
        }
        Ok((state.index(), Arc::new(answer.counted(node.account()))))
    }
}
