//! Sends the requests of this part to the node, whose answers are the API's JSON.

use quorate_mesh::Outcome as Meaning;
use quorate_protocol::{Answered, ConfigQuery, ConfigRequest, Configured, LONG_BYTES, Refusal, calls};
use tracing::warn;

use crate::fields::Fields;
use crate::serve::context::{Context, Outcome, Output, query_meta};

/// Makes a result of the JSON and the query's metadata.
pub(super) type Show = Box<dyn FnOnce(&str, Fields) -> Result<Output, Refusal> + Send>;

pub(super) async fn ask(context: &Context, query: ConfigQuery, show: Show) -> Outcome {
    show_answer(context, context.ask(query.into()).await?, show).await
}

pub(crate) async fn show_answer(context: &Context, answered: Answered, show: Show) -> Outcome {
    let json = answered.content().json()?;
    let json = match Meaning::of(json) {
        Meaning::Found(_) | Meaning::Missing => json.clone(),
        Meaning::Denied => return Err(Refusal::denied_without_reason()),
        Meaning::Failed(text) => return Err(Refusal::Rejected(text)),
    };
    let meta = query_meta(answered.answer.index, answered.freshness, answered.answer.is_filtered);
    context.node().workers().run_if_long(json.len() > LONG_BYTES, move || show(&json, meta)).await?
}

pub(super) async fn change(context: &Context, request: ConfigRequest) -> Result<Configured, Refusal> {
    let done = context.send(calls::configure(request.into())).await?;
    // Consul's results have no place for these.
    for warning in &done.warnings {
        warn!("config entry {}", quorate_base::printable::line(warning));
    }
    Ok(done)
}
