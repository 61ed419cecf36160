//! Reads the keys of a grid, and parses them.
//!
//! Parsed keys take many times their size. So they exist only on the node's few threads for expensive work, and a
//! request that waits holds nothing but the keys.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use quorate_grid_model::deployment::{BuildId, Keys, Overview, stored_schema};
use quorate_grid_model::schema::Schema;
use quorate_protocol::{Answer, Answered, Freshness, Query};
use quorate_state::{Index, KeyEntry};

use super::bounds;
use crate::call::Call;
use crate::reply::Refused;

/// The keys of a grid.
pub(super) struct Stored {
    descriptor: Option<Arc<KeyEntry>>,
    /// Those of live hosts, the oldest first.
    statuses: Vec<Arc<KeyEntry>>,
    /// The builds that the hosts run.
    builds: BTreeSet<BuildId>,
    schema: Option<Arc<KeyEntry>>,
    pub(super) freshness: Freshness,
}

/// The keys of the builds that run.
pub(super) struct RunningSchemas(BTreeMap<BuildId, Arc<KeyEntry>>);

/// What the keys of a grid say.
pub(super) struct Grid {
    pub(super) overview: Overview,
    /// That of the running build, or else of the last one that ran.
    pub(super) schema: Option<Schema>,
    /// The descriptor as it was written.
    pub(super) written: Option<Arc<KeyEntry>>,
}

/// The grids of which the caller may read a key, and the answer that listed them.
pub(super) async fn names(call: &Call) -> Result<(Vec<String>, Answered), Refused> {
    let answered = call.read(Query::KeyNames { prefix: Keys::PREFIX.into(), separator: (*b"/").into() }).await?;
    let folders = answered.content().names()?;
    bounds::check_grids(folders.len())?;
    let folders = folders.iter().filter_map(|folder| str::from_utf8(folder.as_bytes()).ok());
    let names = folders.filter_map(|folder| folder.strip_prefix(Keys::PREFIX)?.strip_suffix('/'));
    Ok((names.map(str::to_owned).collect(), answered.clone()))
}

pub(super) async fn read(call: &Call, name: &str) -> Result<Stored, Refused> {
    let keys = Keys::new(name);
    let (mut descriptor, freshness) = entries(call, Query::Key(keys.descriptor().as_str().into())).await?;
    let (mut statuses, _) = entries(call, Query::Keys(keys.hosts().as_str().into())).await?;
    // A status without a session says nothing of a live host.
    statuses.retain(|entry| entry.session.is_some());
    statuses.sort_by_key(|entry| entry.stamp.created);
    let of_hosts = statuses.clone();
    let builds = move || overview(None, &of_hosts).map(|overview| (overview.build(), overview.builds()));
    let (build, builds) = call.server.node.workers().run(builds).await??;
    let schemas = match build {
        Some(build) => Query::Key(keys.build(build).as_str().into()),
        None => Query::Keys(keys.builds().as_str().into()),
    };
    let schema = entries(call, schemas).await?.0.into_iter().max_by_key(|entry| entry.stamp.modified);
    Ok(Stored { descriptor: descriptor.pop(), statuses, builds, schema, freshness })
}

pub(super) async fn running_schemas(call: &Call, name: &str, stored: &Stored) -> Result<RunningSchemas, Refused> {
    bounds::check_builds(stored.builds.len())?;
    let mut schemas = BTreeMap::new();
    for build in &stored.builds {
        let key = Query::Key(Keys::new(name).build(*build).as_str().into());
        schemas.extend(entries(call, key).await?.0.pop().map(|entry| (*build, entry)));
    }
    Ok(RunningSchemas(schemas))
}

async fn entries(call: &Call, query: Query) -> Result<(Vec<Arc<KeyEntry>>, Freshness), Refused> {
    let answered = call.read(query).await?;
    let entries = match answered.content() {
        Answer::Key(entry) => Vec::from_iter(entry.clone()),
        answer => answer.keys()?.iter().map(|(_, entry)| entry.clone()).collect(),
    };
    Ok((entries, answered.freshness))
}

impl Stored {
    /// The `ModifyIndex` of the descriptor; 0 without one.
    pub(super) fn index(&self) -> Index {
        self.descriptor.as_ref().map_or(0, |entry| entry.stamp.modified)
    }

    pub(super) fn parse(&self) -> Result<Grid, Refused> {
        let overview = overview(self.descriptor.as_deref(), &self.statuses)?;
        let schema = self.schema.as_deref().map(schema).transpose()?.flatten();
        if let Some(descriptor) = overview.current_descriptor() {
            bounds::check_descriptor(&descriptor)?;
            schema.iter().try_for_each(|schema| bounds::check_instances(schema, &descriptor))?;
        }
        Ok(Grid { overview, schema, written: self.descriptor.clone() })
    }
}

impl RunningSchemas {
    pub(super) fn parse(&self) -> Result<BTreeMap<BuildId, Schema>, Refused> {
        let mut schemas = BTreeMap::new();
        for (build, entry) in &self.0 {
            schemas.extend(schema(entry)?.map(|schema| (*build, schema)));
        }
        Ok(schemas)
    }
}

/// `None` if it is damaged.
fn schema(entry: &KeyEntry) -> Result<Option<Schema>, Refused> {
    stored_schema(&entry.value).map(|schema| bounds::check_schema(&schema).map(|()| schema)).transpose()
}

fn overview(descriptor: Option<&KeyEntry>, statuses: &[Arc<KeyEntry>]) -> Result<Overview, Refused> {
    let statuses = Vec::from_iter(statuses.iter().map(|entry| &*entry.value));
    bounds::check_statuses(&statuses)?;
    let overview = Overview::new(descriptor.map(|entry| (entry.stamp.modified, &*entry.value)), statuses);
    bounds::check_overview(&overview)?;
    Ok(overview)
}
