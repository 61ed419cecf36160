//! `/v1/grids` and `/v1/grid/`: what `quorate grid` does, through the same keys and with the caller's token.

mod bounds;
mod render;
mod store;

use futures_util::future::try_join_all;
use hyper::StatusCode;
use quorate_grid_model::Descriptor;
use quorate_grid_model::deployment::{Keys, Plan};
use quorate_protocol::{Access, Resource};
use quorate_state::{KeyOperation, KeyValue, KeyVerb};
use serde_json::{Value, json};

use self::bounds::TOO_LARGE;
use self::store::{RunningSchemas, Stored};
use super::kv;
use crate::call::Call;
use crate::encode;
use crate::reply::{self, Outcome, Refused, show_filtered};

/// How many grids of a list are read concurrently. Each takes three round trips, which add up over a WAN.
const READS_MAX: usize = 16;

pub(super) async fn list(call: Call) -> Result<Outcome, Refused> {
    let (names, answered) = store::names(&call).await?;
    let mut rows = Vec::new();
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
    let summary = async {
        let stored = store::read(call, &name).await?;
        let name = name.clone();
        call.server.node.workers().run(move || stored.parse().map(|grid| render::summary(&name, &grid))).await?
    };
    match summary.await {
        Ok(row) => Ok(row),
        // One such grid must not hide the others.
        Err(Refused { status: StatusCode::FORBIDDEN | TOO_LARGE, text }) => Ok(render::unknown(&name, &text)),
        Err(refused) => Err(refused),
    }
}

pub(super) async fn get(call: Call) -> Result<Outcome, Refused> {
    let name = name(&call)?;
    let stored = store::read(&call, &name).await?;
    let freshness = stored.freshness;
    let pretty = call.pretty();
    let detail = move || {
        let grid = stored.parse()?;
        if grid.overview.is_empty() && grid.schema.is_none() {
            return Err(Refused::not_found(format!("There is no grid {name:?}")));
        }
        Ok(encode::json(&render::detail(&name, &grid), pretty))
    };
    let mut reply = reply::json(call.server.node.workers().run(detail).await??);
    reply.headers_mut().insert(reply::KNOWN_LEADER, reply::truth(freshness.known_leader));
    reply.headers_mut().insert(reply::LAST_CONTACT, freshness.last_contact_ms.into());
    Ok(Outcome::Ready(reply))
}

pub(super) async fn put(mut call: Call) -> Result<Outcome, Refused> {
    let name = name(&call)?;
    let cas = call.number::<u64>("cas")?;
    let writes = !call.parameters.has("dry-run");
    let key = Keys::new(&name).descriptor();
    if writes {
        call.permissions_at_servers(&call.caller()).await?.require(Resource::Key, Access::Write, &key)?;
        cas.ok_or_else(|| Refused::bad_request("The parameter cas is missing; use the Index of the grid"))?;
    }
    let text = kv::take_value(&mut call).await?;
    let stored = store::read(&call, &name).await?;
    let index = stored.index();
    let value = KeyValue { value: (&*text).into(), flags: 0 };
    if cas.is_some_and(|cas| cas != index) {
        return Err(conflict());
    }
    let running = store::running_schemas(&call, &name, &stored).await?;
    let pretty = call.pretty();
    let answer = move || {
        let (version, plan) = plan(&stored, &running, &text)?;
        let steps = Vec::from_iter(plan.to_string().lines().map(str::to_owned));
        Ok::<_, Refused>(encode::json(&json!({ "Version": version, "Written": writes, "Steps": steps }), pretty))
    };
    let answer = call.server.node.workers().run(answer).await??;
    if writes && !kv::apply(&call, KeyOperation { key: key.as_str().into(), verb: KeyVerb::Cas(value, index) }).await? {
        return Err(conflict());
    }
    Ok(Outcome::Ready(reply::json(answer)))
}

/// The version of a new descriptor, and what it changes. The schema stays, so that never takes a restart.
fn plan(stored: &Stored, running: &RunningSchemas, text: &[u8]) -> Result<(u64, Plan), Refused> {
    let grid = stored.parse()?;
    let running = running.parse()?;
    let text = str::from_utf8(text).map_err(|_| Refused::bad_request("The descriptor is not UTF-8"))?;
    let descriptor =
        Descriptor::parse(text).map_err(|error| Refused::bad_request(format!("The descriptor is invalid: {error}")))?;
    bounds::check_descriptor(&descriptor)?;
    let Some(schema) = &grid.schema else {
        return Err(Refused::bad_request("The store has no schema of this grid; start one of its hosts first"));
    };
    for schema in running.values().chain([schema]) {
        bounds::check_instances(schema, &descriptor)?;
    }
    let plan = grid.overview.plan(Some(schema), &running, (schema, &descriptor)).map_err(Refused::bad_request)?;
    Ok((descriptor.version, plan))
}

fn name(call: &Call) -> Result<String, Refused> {
    call.named("Missing grid name")
}

fn conflict() -> Refused {
    Refused {
        status: StatusCode::CONFLICT,
        text: "Somebody else has changed the descriptor; nothing was written".into(),
    }
}
