//! `/v1/grids` and `/v1/grid/`: what `quorate grid` does, through the same keys and with the caller's token.

mod render;
mod store;

use std::collections::BTreeMap;

use futures_util::future::try_join_all;
use hyper::StatusCode;
use quorate_grid::deployment::{BuildId, Descriptor, Keys, Plan};
use quorate_grid::schema::Schema;
use quorate_protocol::{Access, Resource};
use quorate_state::{KeyOperation, KeyValue, KeyVerb};
use serde_json::{Value, json};

use self::store::{Grid, TOO_LARGE};
use super::{Action, HandlerFuture, kv};
use crate::call::Call;
use crate::reply::{Outcome, Refused, show_filtered};

pub(super) const LIST: Action = Action::Do(|call| Box::pin(list(call)) as HandlerFuture);
pub(super) const GET: Action = Action::Do(|call| Box::pin(get(call)) as HandlerFuture);
pub(super) const PUT: Action = Action::Do(|call| Box::pin(put(call)) as HandlerFuture);

/// How many grids of a list are read concurrently. Each takes three round trips, which add up over a WAN.
const READS_MAX: usize = 16;

async fn list(call: Call) -> Result<Outcome, Refused> {
    call.refuse_namespace()?;
    let ((names, answered), mut rows) = (store::names(&call).await?, Vec::new());
    for batch in names.chunks(READS_MAX) {
        rows.extend(try_join_all(batch.iter().map(|name| row(&call, name.clone()))).await?);
    }
    let mut outcome = call.json_offloaded(answered.freshness, || rows).await?;
    if let Outcome::Ready(reply) = &mut outcome {
        show_filtered(reply, answered.answer.is_filtered);
    }
    Ok(outcome)
}

async fn row(call: &Call, name: String) -> Result<Value, Refused> {
    match store::read(call, &name).await {
        Ok(grid) => Ok(call.server.node.offload(move || render::summary(&name, &grid)).await?),
        // One such grid must not hide the others.
        Err(Refused { status: StatusCode::FORBIDDEN | TOO_LARGE, text }) => Ok(render::unknown(&name, &text)),
        Err(refused) => Err(refused),
    }
}

async fn get(call: Call) -> Result<Outcome, Refused> {
    let name = name(&call)?;
    let grid = store::read(&call, &name).await?;
    if grid.overview.is_empty() && grid.schema.is_none() {
        return Err(Refused::not_found(format!("There is no grid {name:?}")));
    }
    call.json_offloaded(grid.freshness, move || render::detail(&name, &grid)).await
}

async fn put(mut call: Call) -> Result<Outcome, Refused> {
    let (name, cas, writes) = (name(&call)?, call.number::<u64>("cas")?, !call.parameters.has("dry-run"));
    let key = Keys::new(&name).descriptor();
    if writes {
        call.permissions_at_servers(&call.caller()).await?.require(Resource::Key, Access::Write, &key)?;
        cas.ok_or_else(|| Refused::bad_request("The parameter cas is missing; use the Index of the grid"))?;
    }
    let text = kv::take_value(&mut call).await?;
    let grid = store::read(&call, &name).await?;
    let (index, value) = (grid.overview.index, KeyValue { value: (&*text).into(), flags: 0 });
    if cas.is_some_and(|cas| cas != index) {
        return Err(conflict());
    }
    let running = store::running_schemas(&call, &name, &grid).await?;
    let (version, plan) = call.server.node.offload(move || plan(&grid, &running, &text)).await??;
    if writes && !kv::apply(&call, KeyOperation { key: key.as_str().into(), verb: KeyVerb::Cas(value, index) }).await? {
        return Err(conflict());
    }
    let steps = Vec::from_iter(plan.to_string().lines().map(str::to_owned));
    Ok(Outcome::Ready(call.json(&json!({ "Version": version, "Written": writes, "Steps": steps }))))
}

/// The version of a new descriptor, and what it changes. The schema stays, so that never takes a restart.
fn plan(grid: &Grid, running: &BTreeMap<BuildId, Schema>, text: &[u8]) -> Result<(u64, Plan), Refused> {
    let text = str::from_utf8(text).map_err(|_| Refused::bad_request("The descriptor is not UTF-8"))?;
    let descriptor =
        Descriptor::parse(text).map_err(|error| Refused::bad_request(format!("The descriptor is invalid: {error}")))?;
    store::check_descriptor(&descriptor)?;
    let Some(schema) = &grid.schema else {
        return Err(Refused::bad_request("The store has no schema of this grid; start one of its hosts first"));
    };
    let plan = grid.overview.plan(Some(schema), running, (schema, &descriptor)).map_err(Refused::bad_request)?;
    Ok((descriptor.version, plan))
}

fn name(call: &Call) -> Result<String, Refused> {
    call.refuse_namespace()?;
    call.named("Missing grid name")
}

fn conflict() -> Refused {
    Refused {
        status: StatusCode::CONFLICT,
        text: "Somebody else has changed the descriptor; nothing was written".into(),
    }
}
