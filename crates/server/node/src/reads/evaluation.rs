//! Evaluates queries on the node's state: cheap ones inline, expensive ones on another thread with limited
//! concurrency.

use std::sync::Arc;

use quorate_protocol::{Answer, Caller, Evaluator, Indexed, Permissions, Refusal};
use quorate_state::Index;

use super::Reads;
use super::asked::{Asked, Evaluated};
use crate::client::{Part, ViewKey};
use crate::local::workers::Permits;

/// Prepares a query for evaluation. If its filter has patterns, it is compiled on another thread once it has a
/// permit: that takes up to about 10 ms, and a client may send many.
pub(crate) async fn ready(node: &Reads, asked: Asked) -> Result<Evaluated, Refusal> {
    node.workers.run_if_long(asked.query.has_patterns(), move || Evaluated::new(asked)).await?
}

/// The answer on the current state, with the index of that state. If it takes a long time, it is computed on another
/// thread once it has a permit.
pub(crate) async fn answer(node: &Arc<Reads>, evaluated: &Evaluated) -> Result<(Index, Arc<Indexed>), Refusal> {
    let evaluation = Evaluation::new(node, evaluated)?;
    node.workers.run_if_long(evaluation.is_long(), move || evaluation.run()).await?
}

/// Evaluates a parked query, and prepares the answer for comparison with the last one. This runs for each change to
/// what the query watches, and the number of parked queries is already limited.
pub(crate) async fn next_answer(node: &Arc<Reads>, evaluated: &Evaluated) -> Result<(Index, Arc<Indexed>), Refusal> {
    let evaluation = Evaluation::new(node, evaluated)?;
    if evaluation.is_long() {
        let find = move || {
            let (until, answer) = evaluation.run()?;
            answer.fingerprint();
            Ok::<_, Refusal>((until, answer))
        };
        return node.workers.run_always(find).await.ok_or_else(Refusal::stopping)?;
    }
    let (until, answer) = evaluation.run()?;
    prepare_to_compare(node, &answer).await;
    Ok((until, answer))
}

/// Evaluates a batch of the feed, and gives it to `finish` on the same thread. Long work waits in `queue`, which
/// refuses nobody: the number of subscribers is already limited.
pub(super) async fn batch<T: Send + 'static>(
    node: &Arc<Reads>,
    evaluated: &Evaluated,
    queue: &Permits,
    finish: impl FnOnce(Arc<Indexed>) -> T + Send + 'static,
) -> Result<T, Refusal> {
    // The filters may have been compiled for a different cursor.
    let evaluator = evaluated.evaluator.after(evaluated.asked.query.cursor()).ok_or_else(Refusal::wrong_reply)?;
    let evaluation = Evaluation { evaluator: Arc::new(evaluator), ..Evaluation::new(node, evaluated)? };
    node.workers.queue_if_long(evaluation.is_long(), queue, move || Ok(finish(evaluation.run()?.1))).await?
}

/// Computes the fingerprint of a long answer on another thread, where it blocks nobody.
pub(crate) async fn prepare_to_compare(node: &Reads, answer: &Arc<Indexed>) {
    if answer.answer.is_long() {
        let answer = answer.clone();
        node.workers.run_always(move || answer.fingerprint()).await;
    }
}

/// One evaluation, which may run on any thread.
struct Evaluation {
    node: Arc<Reads>,
    evaluator: Arc<Evaluator>,
    permissions: Permissions,
    input: Input,
}

/// What an answer is made from. A server uses its state as it is when the evaluation runs.
enum Input {
    /// A server's state.
    State,
    /// A server's state, and the last answer if there is one. The new answer is the base of the next.
    Update(Option<Arc<Indexed>>),
    /// A client agent's view.
    View(Arc<Part>),
}

impl Evaluation {
    fn new(node: &Arc<Reads>, Evaluated { asked, evaluator }: &Evaluated) -> Result<Self, Refusal> {
        let input = match node.role.client() {
            // A client agent's own state is empty, and its view may have been dropped a moment ago.
            Some(client) => {
                let view = ViewKey::of(&asked.permissions, &asked.query).and_then(|key| client.views.get(&key));
                Input::View(view.ok_or_else(|| client.no_state())?)
            }
            None if evaluator.is_worth_updating(&node.store.published()) => Input::Update(node.cache.base(asked)),
            None => Input::State,
        };
        let permissions = match input {
            // A server has filtered the view already, by permissions that may be newer than those known here.
            Input::View(_) => Permissions::all(Caller::anonymous()),
            Input::State | Input::Update(_) => asked.permissions.clone(),
        };
        Ok(Self { node: node.clone(), evaluator: evaluator.clone(), permissions, input })
    }

    fn is_long(&self) -> bool {
        let Self { node, evaluator, permissions, input } = self;
        let site = node.local.site();
        match input {
            Input::View(part) => evaluator.is_long(&part.state, site, permissions),
            Input::Update(Some(base)) => evaluator.is_update_long(base, &node.store.published(), site, permissions),
            Input::State | Input::Update(None) => evaluator.is_long(&node.store.published(), site, permissions),
        }
    }

    /// The answer, with the index of the state that it comes from.
    fn run(self) -> Result<(Index, Arc<Indexed>), Refusal> {
        let Self { node, evaluator, permissions, input } = self;
        let state = if let Input::View(part) = &input { part.state.clone() } else { node.store.snapshot() };
        let answer = match &input {
            Input::Update(Some(base)) => evaluator.update(base, &state, node.local.site(), &permissions),
            _ => evaluator.evaluate(&state, node.local.site(), &permissions),
        };
        let mut answer = answer.map_err(|error| Refusal::TooCostly(error.to_string()))?;
        answer.is_filtered |= matches!(&input, Input::View(part) if part.is_filtered);
        if let Answer::Autopilot(config @ None) = &mut answer.answer {
            // Until the state has a configuration, the servers follow their own.
            *config = Some(Arc::new(node.autopilot.clone()));
        }
        let answer = Arc::new(answer.counted(node.workers.account()));
        if let Input::Update(_) = input {
            node.cache.set_base(Asked { permissions, query: evaluator.query.clone() }, answer.clone());
        }
        Ok((state.index(), answer))
    }
}
