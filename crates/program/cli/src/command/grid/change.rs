//! `grid plan` and `grid apply`.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use quorate_grid_model::Descriptor;
use quorate_grid_model::deployment::{Keys, Plan, Rollout};
use tokio::time::{sleep, timeout};

use super::RETRY_PAUSE;
use super::store::{Grid, Store, arguments, schema_in, text_in};
use super::text::{indented, say};
use crate::command::output::Failure;
use crate::exit;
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
    let mut running = BTreeMap::new();
    for build in grid.overview.builds() {
        running.extend(store.schema_of(build).await?.map(|schema| (build, schema)));
    }
    let plan = grid.overview.plan(grid.schema.as_ref(), &running, (new, &descriptor)).map_err(Failure::new)?;
    Ok(Change { store, grid, text, descriptor, plan })
}

async fn until_in_place(store: &Store, descriptor: &Descriptor, time_limit: Duration) -> Result<(), Failure> {
    let mut pending = vec!["the store has not answered".to_owned()];
    let wait = async {
        let mut read = store.read().await;
        loop {
            read = match read {
                Ok(grid) if grid.overview.stored.as_ref().and_then(|it| it.as_ref().ok()) != Some(descriptor) => {
                    // With -stale, a server may not have the write yet.
                    pending = vec!["somebody else has changed the descriptor since".to_owned()];
                    if grid.overview.current_descriptor().is_some_and(|it| it.version > descriptor.version) {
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
    Err(Failure::with_code(text, exit::NOT_IN_EFFECT))
}
