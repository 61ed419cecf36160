//! Reads and writes the keys of one grid, and the files that its commands name.

use std::io::Read;
use std::path::Path;
use std::time::Duration;

use quorate_api::KvPair;
use quorate_api::client::{Client, PutCondition, Query, Write};
use quorate_grid_model::deployment::{BuildId, Keys, Overview, stored_schema};
use quorate_grid_model::schema::Schema;
use tokio::time::{sleep, timeout};

use crate::command::output::Failure;
use crate::flags::{GridFlags, HttpFlags};

/// The start of the message if a read fails.
pub(super) const FAILED: &str = "Error querying Consul agent";

/// How long a read waits for a status to change. While no host runs, a new descriptor is seen this late.
const WAIT: Duration = Duration::from_secs(2);

/// The pause before such a read. Many busy hosts change their statuses all the time.
const READ_PAUSE: Duration = Duration::from_millis(250);

/// How long a request may take. It covers that wait, and the 7 s for which a server holds requests during an election.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(15);

/// The size of the largest schema in a file. It keeps a wrong path from filling the memory.
const SCHEMA_BYTES_MAX: usize = 64 << 20;

pub(super) struct Store {
    client: Client,
    query: Query,
    name: String,
    keys: Keys,
}

/// What the store has at one moment.
pub(super) struct Grid {
    pub(super) overview: Overview,
    /// That of the running build, or else of the last one that ran.
    pub(super) schema: Option<Schema>,
    /// The index of the statuses.
    index: u64,
}

impl Grid {
    pub(super) fn pending(&self) -> Vec<String> {
        self.overview.pending(self.schema.as_ref())
    }
}

impl Store {
    pub(super) async fn open(flags: &HttpFlags, name: &str) -> Result<Self, Failure> {
        Ok(Self::with_client(flags.client().await?, flags, name))
    }

    pub(super) fn with_client(client: Client, flags: &HttpFlags, name: &str) -> Self {
        Self { client, query: flags.query(), name: name.to_owned(), keys: Keys::new(name) }
    }

    pub(super) async fn read(&self) -> Result<Grid, Failure> {
        self.read_from(0).await
    }

    /// Reads it, and fails if it has no keys.
    pub(super) async fn read_existing(&self) -> Result<Grid, Failure> {
        let grid = self.read().await?;
        if grid.overview.is_empty() && grid.schema.is_none() {
            return Err(Failure::new(format!("there is no grid {:?}; \"quorate grid list\" lists them", self.name)));
        }
        Ok(grid)
    }

    /// Reads it when a status has changed, or a moment has passed.
    pub(super) async fn read_after(&self, last: &Grid) -> Result<Grid, Failure> {
        sleep(READ_PAUSE).await;
        self.read_from(last.index.max(1)).await
    }

    async fn read_from(&self, index: u64) -> Result<Grid, Failure> {
        let waiting = Query { index, wait: Some(WAIT), ..self.query.clone() };
        let mut statuses = ask(FAILED, self.client.kv_list(&self.keys.hosts(), &waiting)).await?;
        // A status without a session was imported or written by hand, and says nothing of a live host.
        statuses.value.retain(|pair| !pair.session.is_empty());
        statuses.value.sort_by_key(|pair| pair.create_index);
        let descriptor = ask(FAILED, self.client.kv_get(&self.keys.descriptor(), &self.query)).await?.value;
        let descriptor = descriptor.as_ref().map(|pair| (pair.modify_index, pair.value_bytes()));
        let overview = Overview::new(descriptor, statuses.value.iter().map(KvPair::value_bytes));
        let schema = match overview.build() {
            Some(build) => self.schema_of(build).await?,
            None => {
                let builds = ask(FAILED, self.client.kv_list(&self.keys.builds(), &self.query)).await?.value;
                builds.iter().max_by_key(|pair| pair.modify_index).and_then(schema_under)
            }
        };
        Ok(Grid { overview, schema, index: statuses.index })
    }

    pub(super) async fn schema_of(&self, build: BuildId) -> Result<Option<Schema>, Failure> {
        let pair = ask(FAILED, self.client.kv_get(&self.keys.build(build), &self.query)).await?.value;
        Ok(pair.as_ref().and_then(schema_under))
    }

    /// Writes the descriptor, unless its key has changed since it was read.
    pub(super) async fn write(&self, text: &str, read: &Grid) -> Result<(), Failure> {
        let write = Write { condition: PutCondition::Cas(read.overview.index), ..Write::default() };
        match ask("Error writing the descriptor", self.client.kv_put(&self.keys.descriptor(), text, &write)).await? {
            true => Ok(()),
            false => Err(Failure::new("somebody else has just changed the descriptor; nothing was written")),
        }
    }

    pub(super) fn lacks_schema(&self) -> Failure {
        Failure::new(format!("the store has no schema of grid {:?}; start a host, or use -schema", self.name))
    }
}

/// A damaged schema counts as missing, so that `-schema` can stand in for it.
fn schema_under(pair: &KvPair<'_>) -> Option<Schema> {
    stored_schema(pair.value_bytes())
}

async fn ask<T>(
    what: &str,
    request: impl Future<Output = Result<T, quorate_api::client::Error>>,
) -> Result<T, Failure> {
    let late = |_| Failure::new(format!("{what}: no answer within {REQUEST_TIMEOUT:?}"));
    timeout(REQUEST_TIMEOUT, request).await.map_err(late)?.map_err(Failure::of(what))
}

/// The arguments of a command, which must be these.
pub(super) fn arguments<'a, const N: usize>(flags: &'a GridFlags, names: [&str; N]) -> Result<[&'a str; N], Failure> {
    let given = Vec::from_iter(flags.arguments.iter().map(String::as_str));
    <[&str; N]>::try_from(given).map_err(|given| {
        Failure::new(match (names.get(given.len()), given.iter().find(|it| it.len() > 1 && it.starts_with('-'))) {
            (_, Some(flag)) => format!("flags come before the arguments: {flag}"),
            (Some(missing), _) => format!("Error! Missing {missing} argument"),
            _ => format!("Too many arguments (expected {N}, got {})", given.len()),
        })
    })
}

/// The schema in a file, which must be one of this grid.
pub(super) fn schema_in(path: &Path, name: &str) -> Result<Schema, Failure> {
    let schema: Schema = quorate_json::from_str(&text_in(path, SCHEMA_BYTES_MAX)?)
        .map_err(Failure::of(&format!("{} has no schema", path.display())))?;
    if Keys::new(&schema.name) != Keys::new(name) {
        return Err(Failure::new(format!("{} has the schema of {:?}, not of {name:?}", path.display(), schema.name)));
    }
    Ok(schema)
}

/// The content of a file, or of standard input for `-`.
pub(super) fn text_in(path: &Path, bytes_max: usize) -> Result<String, Failure> {
    let read = || {
        let source: Box<dyn Read> =
            if path == Path::new("-") { Box::new(std::io::stdin()) } else { Box::new(std::fs::File::open(path)?) };
        let mut bytes = Vec::new();
        if source.take(bytes_max as u64 + 1).read_to_end(&mut bytes)? > bytes_max {
            return Err(std::io::Error::other(format!("it has more than {bytes_max} bytes")));
        }
        quorate_base::text_file::decode(&bytes).map_err(std::io::Error::from)
    };
    read().map_err(Failure::of(&format!("Error reading {}", path.display())))
}
