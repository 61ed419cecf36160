//! Reads the keys of a grid, and parses them on another thread.
//!
//! Anybody with a token may have written them, and plans and problems repeat their names many times over. So an agent
//! takes on only grids within the bounds here. The command has none, since it runs in its user's own process.

use std::collections::BTreeMap;
use std::sync::Arc;

use hyper::StatusCode;
use quorate_grid::deployment::{BuildId, Descriptor, Keys, Overview, stored_schema};
use quorate_grid::schema::Schema;
use quorate_protocol::{Answer, Answered, Freshness, Query, Refusal};
use quorate_state::KeyEntry;

use crate::call::Call;
use crate::reply::Refused;

/// The status for what is beyond a bound.
pub(super) const TOO_LARGE: StatusCode = StatusCode::UNPROCESSABLE_ENTITY;

/// The most grids, and the most hosts and places in each.
const ENTRIES_MAX: usize = 256;
/// The most systems in a schema, and instances on a host.
const SYSTEMS_MAX: usize = 1_024;
/// The longest name of a host or an instance.
const NAME_BYTES_MAX: usize = 256;
/// The most lines in the reasons of all hosts that refuse a descriptor.
const REFUSAL_LINES_MAX: usize = 16_384;
/// The size of all statuses of a grid together.
const STATUS_BYTES_MAX: usize = 8 << 20;

/// What the store has about a grid.
pub(super) struct Grid {
    pub(super) overview: Overview,
    /// That of the running build, or else of the last one that ran.
    pub(super) schema: Option<Schema>,
    /// The descriptor as it was written.
    pub(super) written: Option<Arc<KeyEntry>>,
    pub(super) freshness: Freshness,
}

/// The grids of which the caller may read a key, and the answer that listed them.
pub(super) async fn names(call: &Call) -> Result<(Vec<String>, Answered), Refused> {
    let answered = call.read(Query::KeyNames { prefix: Keys::PREFIX.into(), separator: [b'/'].into() }).await?;
    let Answer::Names(folders) = &answered.answer.answer else { return Err(Refusal::wrong_reply().into()) };
    at_most(ENTRIES_MAX, "grids", [folders.len()])?;
    let folders = folders.iter().filter_map(|folder| str::from_utf8(folder.as_bytes()).ok());
    let names = folders.filter_map(|folder| folder.strip_prefix(Keys::PREFIX)?.strip_suffix('/'));
    Ok((names.map(str::to_owned).collect(), answered.clone()))
}

pub(super) async fn read(call: &Call, name: &str) -> Result<Grid, Refused> {
    let keys = Keys::new(name);
    let (mut written, freshness) = entries(call, Query::Key(keys.descriptor().as_str().into())).await?;
    let (statuses, _) = entries(call, Query::Keys(keys.hosts().as_str().into())).await?;
    let descriptor = written.first().cloned();
    let overview = call.server.node.offload(move || overview(descriptor.as_deref(), statuses)).await??;
    let builds = match overview.build() {
        Some(build) => Query::Key(keys.build(build).as_str().into()),
        None => Query::Keys(keys.builds().as_str().into()),
    };
    Ok(Grid { overview, schema: newest_schema(call, builds).await?, written: written.pop(), freshness })
}

/// The schemas of all builds that run.
pub(super) async fn running_schemas(
    call: &Call,
    name: &str,
    grid: &Grid,
) -> Result<BTreeMap<BuildId, Schema>, Refused> {
    let mut schemas = BTreeMap::new();
    for build in grid.overview.builds() {
        let key = Query::Key(Keys::new(name).build(build).as_str().into());
        schemas.extend(newest_schema(call, key).await?.map(|schema| (build, schema)));
    }
    Ok(schemas)
}

async fn entries(call: &Call, query: Query) -> Result<(Vec<Arc<KeyEntry>>, Freshness), Refused> {
    let answered = call.read(query).await?;
    let entries = match &answered.answer.answer {
        Answer::Key(entry) => Vec::from_iter(entry.clone()),
        Answer::Keys(keys) => keys.iter().map(|(_, entry)| entry.clone()).collect(),
        _ => return Err(Refusal::wrong_reply().into()),
    };
    Ok((entries, answered.freshness))
}

async fn newest_schema(call: &Call, builds: Query) -> Result<Option<Schema>, Refused> {
    let newest = entries(call, builds).await?.0.into_iter().max_by_key(|entry| entry.stamp.modified);
    let schema = call.server.node.offload(move || stored_schema(&newest?.value)).await?;
    at_most(SYSTEMS_MAX, "systems in a schema", schema.iter().map(|it| it.systems.len()))?;
    Ok(schema)
}

fn overview(descriptor: Option<&KeyEntry>, mut statuses: Vec<Arc<KeyEntry>>) -> Result<Overview, Refused> {
    // A status without a session says nothing of a live host.
    statuses.retain(|entry| entry.session.is_some());
    statuses.sort_by_key(|entry| entry.stamp.created);
    at_most(ENTRIES_MAX, "hosts", [statuses.len()])?;
    at_most(STATUS_BYTES_MAX, "bytes of statuses", [statuses.iter().map(|entry| entry.value.len()).sum()])?;
    let descriptor = descriptor.map(|entry| (entry.stamp.modified, &*entry.value));
    let overview = Overview::new(descriptor, statuses.iter().map(|entry| &*entry.value));
    at_most(SYSTEMS_MAX, "subsystems on a host", overview.hosts.iter().map(|host| host.subsystems.len()))?;
    let names = overview.hosts.iter().flat_map(|host| host.subsystems.keys().chain([&host.name]));
    at_most(NAME_BYTES_MAX, "bytes in a name", names.map(String::len))?;
    at_most(REFUSAL_LINES_MAX, "lines of refusals", [overview.refusals().map(|(_, why)| why.lines().count()).sum()])?;
    overview.descriptor().iter().try_for_each(check_descriptor)?;
    Ok(overview)
}

/// Refuses a descriptor that is beyond the bounds.
pub(super) fn check_descriptor(descriptor: &Descriptor) -> Result<(), Refused> {
    at_most(ENTRIES_MAX, "places", [descriptor.places.len()])?;
    at_most(NAME_BYTES_MAX, "bytes in a name", descriptor.places.values().flat_map(|it| &it.hosts).map(String::len))
}

fn at_most(limit: usize, what: &str, counts: impl IntoIterator<Item = usize>) -> Result<(), Refused> {
    let Some(count) = counts.into_iter().find(|count| *count > limit) else { return Ok(()) };
    let text = format!("There are {count} {what}, and the API handles at most {limit}; use \"quorate grid\" instead");
    Err(Refused { status: TOO_LARGE, text: text.into() })
}
