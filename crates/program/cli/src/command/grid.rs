//! `grid`: shows and changes deployments of quorate-grid, through their keys. It never talks to their hosts.

mod change;
mod store;
mod text;

use std::time::Duration;

use quorate_grid_model::deployment::Keys;
use quorate_grid_model::picture::Picture;
use tokio::time::sleep;

use self::store::{Store, arguments, schema_in};
use self::text::{Detail, say, table, without_escapes};
use super::hidden;
use super::output::{Failure, note};
use crate::exit;
use crate::flags::{GridCommand, GridFlags, GridShowFlags, GridWatchFlags};
use quorate_scripts::child::Shutdown;

/// The pause after a read that has failed, while waiting or watching.
const RETRY_PAUSE: Duration = Duration::from_secs(1);

pub(super) async fn run(command: GridCommand) -> Result<(), Failure> {
    let outcome = match command {
        GridCommand::List(flags) => list(&flags).await,
        GridCommand::Show(flags) => show(&flags).await,
        GridCommand::Plan(flags) => change::plan(&flags).await,
        GridCommand::Apply(flags) => change::apply(&flags).await,
        GridCommand::Status(flags) => status(&flags).await,
        GridCommand::Watch(flags) => watch(&flags).await,
    };
    // Errors quote the store too.
    outcome.map_err(|failure| failure.reworded(without_escapes))
}

async fn list(flags: &GridFlags) -> Result<(), Failure> {
    let [] = arguments(flags, [])?;
    let client = flags.http.client().await?;
    let folders = client.kv_keys(Keys::PREFIX, "/", &flags.http.query()).await.map_err(Failure::of(store::FAILED))?;
    hidden::warn_if_reported(&client);
    let mut rows = vec![["Name", "Version", "Hosts", "State"].map(str::to_owned).into()];
    for name in folders.value.iter().filter_map(|it| it.strip_prefix(Keys::PREFIX)?.strip_suffix('/')) {
        let row = match Store::with_client(client.clone(), &flags.http, name).read().await {
            Ok(grid) => text::summary(&grid),
            // One damaged grid must not hide the others.
            Err(failure) => vec!["-".into(), "-".into(), failure.to_string()],
        };
        rows.push([vec![name.to_owned()], row].concat());
    }
    if rows.len() == 1 {
        note("There are no grids, or your token may not read them.");
        return Ok(());
    }
    say(&table(rows))
}

async fn show(flags: &GridShowFlags) -> Result<(), Failure> {
    let [name] = arguments(&flags.grid, ["NAME"])?;
    let format = flags.format.as_str();
    if !["dot", "mermaid", "svg", "json", "prometheus", "descriptor", "schema"].contains(&format) {
        return Err(Failure::new(format!(
            "-format must be dot, mermaid, svg, json, prometheus, descriptor or schema, not {format:?}"
        )));
    }
    let given = flags.schema.as_deref().map(|path| schema_in(path, name)).transpose()?;
    let store = Store::open(&flags.grid.http, name).await?;
    let grid = if given.is_some() { store.read().await? } else { store.read_existing().await? };
    if format == "descriptor" {
        let descriptor = grid.overview.current_descriptor();
        return say(&descriptor.ok_or_else(|| Failure::new(format!("grid {name} has no descriptor")))?.to_string());
    }
    if format == "prometheus" {
        return say(&(grid.overview.counters().prometheus(name) + &grid.overview.gauges.prometheus(name)));
    }
    let schema = given.or(grid.schema).ok_or_else(|| store.lacks_schema())?;
    if format == "schema" {
        return say(&schema.json());
    }
    let picture = Picture::new(&schema, &flags.path, flags.depth).map_err(Failure::of("Error drawing"))?;
    let picture = picture.with_counters(&grid.overview.counters());
    say(&match format {
        "dot" => picture.dot(),
        "mermaid" => picture.mermaid(),
        "svg" => picture.svg().map_err(Failure::of("Error drawing"))?,
        _ => picture.json(),
    })
}

async fn status(flags: &GridFlags) -> Result<(), Failure> {
    let [name] = arguments(flags, ["NAME"])?;
    let grid = Store::open(&flags.http, name).await?.read_existing().await?;
    say(&text::status(&grid, Detail::Counters))?;
    if grid.pending().is_empty() { Ok(()) } else { Err(Failure::silent(exit::GRID_STUCK)) }
}

async fn watch(flags: &GridWatchFlags) -> Result<(), Failure> {
    let [name] = arguments(&flags.grid, ["NAME"])?;
    let detail = if flags.counters.unwrap_or(false) { Detail::Counters } else { Detail::Places };
    let store = Store::open(&flags.grid.http, name).await?;
    let mut shutdown = Shutdown::listen().map_err(Failure::of("Error listening to signals"))?;
    tokio::select! {
        outcome = print_changes(&store, detail) => outcome,
        () = shutdown.requested() => Ok(()),
    }
}

async fn print_changes(store: &Store, detail: Detail) -> Result<(), Failure> {
    // Only the first read may fail for good: without an agent, it would retry forever.
    let mut grid = store.read().await?;
    let mut printed = String::new();
    let mut noted = None;
    loop {
        let status = text::status(&grid, detail);
        if status != printed {
            say(&format!("{}{status}", if printed.is_empty() { "" } else { "---\n" }))?;
            printed = status;
        }
        match store.read_after(&grid).await {
            Ok(next) => (grid, noted) = (next, None),
            Err(failure) => {
                if noted.replace(failure.clone()).is_none() {
                    note(without_escapes(&format!("Retrying: {failure}")));
                }
                sleep(RETRY_PAUSE).await;
            }
        }
    }
}
