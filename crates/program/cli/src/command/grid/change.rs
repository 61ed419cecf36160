//! `grid plan` and `grid apply`.

use std::collections::BTreeSet;
use std::path::Path;
use std::time::Duration;

use quorate_grid::deployment::{BuildId, Descriptor, Keys, Plan, Rollout};
use tokio::time::{sleep, timeout};

use super::store::{Grid, Store, arguments, schema_in, text_in};
use super::text::{indented, say};
use super::{NOT_IN_PLACE, RETRY_PAUSE};
use crate::command::output::Failure;
use crate::flags::{GridApplyFlags, GridPlanFlags};

/// A descriptor that fits, and what it was compared with.
struct Change {
    store: Store,
    grid: Grid,
    /// As it was written, with its comments.
    text: String,
    descriptor: Descriptor,
    plan: Plan,
}

pub(super) async fn plan(flags: &GridPlanFlags) -> Result<(), Failure> {
    say(&prepare(flags).await?.plan.to_string())
}

pub(super) async fn apply(flags: &GridApplyFlags) -> Result<(), Failure> {
    let Change { store, grid, text, descriptor, plan } = prepare(&flags.plan).await?;
    say(&plan.to_string())?;
    if plan.rollout == Rollout::Restart && !grid.overview.hosts.is_empty() {
        return Err(Failure::new("hosts of the old build are still running; nothing was written"));
    }
    store.write(&text, &grid).await?;
    say(&format!("Wrote version {}.", descriptor.version))?;
    if flags.wait.0 <= 0 {
        return Ok(());
    }
    until_in_place(&store, &descriptor, flags.wait.to_std()).await?;
    say("All hosts have it, and all subsystems are in their places.")
}

/// Refuses what the hosts would refuse.
async fn prepare(flags: &GridPlanFlags) -> Result<Change, Failure> {
    let [name, file] = arguments(&flags.grid, ["NAME", "FILE"])?;
    let text = text_in(Path::new(file), Keys::VALUE_BYTES_MAX)?;
    let descriptor = Descriptor::parse(&text).map_err(Failure::of(file))?;
    let given = flags.schema.as_deref().map(|path| schema_in(path, name)).transpose()?;
    let store = Store::open(&flags.grid.http, name).await?;
    let grid = store.read().await?;
    let new = given.as_ref().or(grid.schema.as_ref()).ok_or_else(|| store.lacks_schema())?;
    if let Some(running) = grid.overview.build().filter(|it| grid.schema.is_none() && *it != BuildId::of(new)) {
        return Err(Failure::new(format!("can't compare with the running build {running}: its schema is not stored")));
    }
    let current = grid.overview.descriptor();
    let plan = Plan::new((grid.schema.as_ref().unwrap_or(new), current.as_ref()), (new, &descriptor));
    let plan = plan.map_err(|error| Failure::new(error.to_string()))?;
    if plan.rollout != Rollout::Restart {
        check_hosts(&store, &grid, &descriptor).await?;
    }
    Ok(Change { store, grid, text, descriptor, plan })
}

/// During a rolling change, the descriptor must fit more builds than the plan has looked at.
async fn check_hosts(store: &Store, grid: &Grid, descriptor: &Descriptor) -> Result<(), Failure> {
    let mut builds = BTreeSet::new();
    for host in &grid.overview.hosts {
        let refused = format!("host {} would refuse", host.name);
        if descriptor.snapshot_every_ms.is_some() && !host.has_journal {
            return Err(Failure::new(format!("{refused}: the descriptor asks for snapshots, and it has no journal")));
        }
        if builds.insert(host.build)
            && let Some(schema) = store.schema_of(host.build).await?
        {
            Plan::new((&schema, None), (&schema, descriptor)).map_err(Failure::of(&refused))?;
        }
    }
    match grid.overview.descriptor().filter(|_| builds.len() > 1).and_then(|it| descriptor.newly_spread(&it)) {
        Some(path) => Err(Failure::new(format!("{path} can't get its second instance while different builds run"))),
        None => Ok(()),
    }
}

async fn until_in_place(store: &Store, descriptor: &Descriptor, time_limit: Duration) -> Result<(), Failure> {
    let mut pending = vec!["the store has not answered".to_owned()];
    let wait = async {
        let mut read = store.read().await;
        loop {
            read = match read {
                Ok(grid) if grid.overview.written.as_ref().and_then(|it| it.as_ref().ok()) != Some(descriptor) => {
                    // With -stale, a server may not have the write yet.
                    pending = vec!["somebody else has changed the descriptor since".to_owned()];
                    if grid.overview.descriptor().is_some_and(|it| it.version > descriptor.version) {
                        return;
                    }
                    store.read_after(&grid).await
                }
                Ok(grid) => {
                    pending = grid.pending();
                    if pending.is_empty() || grid.overview.refusals().next().is_some() {
                        return;
                    }
                    store.read_after(&grid).await
                }
                Err(failure) => {
                    pending = vec![failure.to_string()];
                    sleep(RETRY_PAUSE).await;
                    store.read().await
                }
            };
        }
    };
    let after = timeout(time_limit, wait).await.map_or_else(|_| format!(" after {time_limit:?}"), |()| String::new());
    if pending.is_empty() {
        return Ok(());
    }
    let text = format!("the descriptor is written, but not in effect{after}:\n{}", indented(&pending));
    Err(Failure::with_code(text, NOT_IN_PLACE))
}
