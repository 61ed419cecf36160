//! `config`: writes, reads, lists and deletes config entries.

use quorate_api::client::{Query, RawAnswer};
use quorate_mesh::{Entry, Kind};
use serde_json::Value;

use super::connect::{self, get};
use super::output::{Failure, load_text, no_arguments, note, print, print_raw, require};
use super::{hidden, history};
use crate::flags::{ConfigCommand, ConfigDeleteFlags, ConfigListFlags, ConfigReadFlags, ConfigWriteFlags};

const NO_KIND: &str = "Must specify the -kind parameter";
const NO_NAME: &str = "Must specify the -name parameter";

pub(super) async fn run(command: ConfigCommand) -> Result<(), Failure> {
    match command {
        ConfigCommand::Write(flags) => write(&flags).await,
        ConfigCommand::Read(flags) => read(&flags).await,
        ConfigCommand::List(flags) => list(&flags).await,
        ConfigCommand::Delete(flags) => delete(&flags).await,
        ConfigCommand::History(flags) => history::of_config(flags).await,
        ConfigCommand::Undo(flags) => history::undo_config(flags).await,
    }
}

/// The text of a file, or of standard input for `-`.
pub(super) fn load(path: &str) -> Result<String, Failure> {
    let source = if path == "-" { path.to_owned() } else { format!("@{path}") };
    load_text(&source).map_err(Failure::of("Failed to load data"))
}

fn load_entry(path: &str) -> Result<Entry, Failure> {
    Entry::from_file(&load(path)?).map_err(Failure::of("Failed to decode config entry input"))
}

/// The index of a check-and-set.
fn cas(flags: &ConfigWriteFlags) -> Result<Option<String>, Failure> {
    match (flags.cas.unwrap_or_default(), flags.modify_index) {
        (true, index) => Ok(Some(index.unwrap_or_default().to_string())),
        (false, None) => Ok(None),
        (false, Some(_)) => Err(Failure::new("Cannot specify -modify-index without -cas")),
    }
}

async fn write(flags: &ConfigWriteFlags) -> Result<(), Failure> {
    let [path] = &flags.rest.arguments[..] else {
        return Err(Failure::new("Must provide exactly one positional argument to specify the config entry to write"));
    };
    let entry = load_entry(path)?;
    let index = cas(flags)?;
    let id = format!("{}/{}", entry.kind().word(), entry.name());
    let parameter = index.as_deref().map(|index| ("cas", index));
    let failed = format!("Error writing config entry {id}");
    let client = flags.rest.agent.client().await?;
    let written = client.raw_put_with_warnings("/v1/config", parameter.as_slice(), entry.to_json().into()).await;
    let (answer, warnings) = written.map_err(Failure::of(&failed))?;
    if !answer.success().map_err(Failure::of(&failed))?.starts_with(b"true") {
        return Err(Failure::new(format!("Config entry not updated: {id}")));
    }
    // Consul sends none. Quorate's leader knows more than this, since it sees the other entries.
    let warnings = if warnings.is_empty() { quorate_mesh::warnings(&entry) } else { warnings };
    warnings.iter().for_each(|warning| note(format_args!("Warning: {warning}")));
    print(format!("Config entry written: {id}"))
}

async fn read(ConfigReadFlags { as_of, kind, name, agent }: &ConfigReadFlags) -> Result<(), Failure> {
    require(kind, NO_KIND)?;
    require(name, NO_NAME)?;
    let failed = format!("Error reading config entry {kind}/{name}");
    Kind::parse(kind).map_err(Failure::of(&failed))?;
    if let Some(moment) = as_of {
        return history::print_past_entry(agent, kind, name, moment).await;
    }
    let client = agent.client().await?;
    let answer = client.raw_get(&format!("/v1/config/{kind}/{name}"), &[("pretty", "")], &agent.query()).await;
    print_raw(answer.and_then(RawAnswer::success).map_err(Failure::of(&failed))?.trim_ascii_end())
}

async fn list(ConfigListFlags { kind, filter, agent }: &ConfigListFlags) -> Result<(), Failure> {
    require(kind, NO_KIND)?;
    let query = Query { filter: filter.clone(), ..agent.query() };
    let failed = format!("Error listing config entries for kind {kind:?}");
    let client = agent.client().await?;
    let entries: Vec<Value> = get(&client, &format!("/v1/config/{kind}"), &[], &query, &failed).await?;
    hidden::warn(&client, "service", "").await;
    // The entry `mesh` has no name but its kind.
    entries.iter().try_for_each(|entry| print(entry["Name"].as_str().unwrap_or(kind)))
}

async fn delete(flags: &ConfigDeleteFlags) -> Result<(), Failure> {
    no_arguments(&flags.write.rest.arguments)?;
    let id = match (&*flags.kind, &*flags.name, &*flags.filename) {
        ("", "", "") => return Err(Failure::new("Must specify the -kind or -filename parameter")),
        ("", "", path) => load_entry(path).map(|entry| format!("{}/{}", entry.kind().word(), entry.name()))?,
        (kind, name, "") => require(kind, NO_KIND).and(require(name, NO_NAME)).map(|()| format!("{kind}/{name}"))?,
        _ => return Err(Failure::new("filename can't be used with kind or name")),
    };
    let index = cas(&flags.write)?;
    if index.as_deref() == Some("0") {
        return Err(Failure::new("Must specify a -modify-index greater than 0 with -cas"));
    }
    let parameter = index.as_deref().map(|index| ("cas", index));
    let failed = format!("Error deleting config entry {id}");
    let client = flags.write.rest.agent.client().await?;
    let path = format!("/v1/config/{id}");
    let read = client.raw_get(&path, &[], &Query::default()).await.map_err(Failure::of(&failed))?;
    if connect::delete(&client, &path, parameter.as_slice(), read.status != 404, &failed).await?.starts_with(b"false") {
        return Err(Failure::new(format!("Config entry not deleted: {id}")));
    }
    // A token may be allowed to delete a gateway's entry, but not to read it.
    print(format!("Config entry deleted{}: {id}", if read.status == 200 { "" } else { ", if it existed" }))
}
