//! `intention`: which services may connect to which.

use quorate_api::client::{Client, Query, RawAnswer};
use quorate_mesh::Intention;
use serde_json::{Map, Value, json};

use super::config::load;
use super::connect::{self, get, put};
use super::output::{Failure, columns, go_json, print, print_block, table};
use super::{hidden, history};
use crate::exit;
use crate::flags::{AgentFlags, EntryFlags, IntentionCommand, IntentionCreateFlags, IntentionMatchFlags};

const PATH: &str = "/v1/connect/intentions";

pub(super) async fn run(command: IntentionCommand) -> Result<(), Failure> {
    match command {
        IntentionCommand::Create(flags) => create(&flags).await,
        IntentionCommand::Check(flags) => match is_allowed(&flags).await {
            Ok(true) => print("Allowed"),
            Ok(false) => print("Denied").and(Err(Failure::silent(exit::CONNECTION_DENIED))),
            Err(failure) => Err(Failure::with_code(failure.to_string(), exit::INTENTION_UNCHECKED)),
        },
        IntentionCommand::Get(flags) => show(&flags).await,
        IntentionCommand::List(flags) => list(&flags).await,
        IntentionCommand::Match(flags) => matching(&flags).await,
        IntentionCommand::Delete(flags) => delete(&flags).await,
        IntentionCommand::History(flags) => history::of_intentions(flags).await,
        IntentionCommand::Undo(flags) => history::undo_intentions(flags).await,
    }
}

/// The path and the parameters that refer to one intention.
struct Address<'a> {
    path: String,
    parameters: Vec<(&'a str, &'a str)>,
}

impl<'a> Address<'a> {
    fn of(arguments: &'a [String]) -> Result<Self, Failure> {
        match arguments {
            [id] => Ok(Self::by_id(id)),
            [source, destination] => Ok(Self::between(source, destination)),
            _ => Err(Failure::new("command requires exactly 1 or 2 arguments")),
        }
    }

    fn by_id(id: &str) -> Self {
        Self { path: format!("{PATH}/{id}"), parameters: Vec::new() }
    }

    fn between(source: &'a str, destination: &'a str) -> Self {
        Self { path: format!("{PATH}/exact"), parameters: vec![("source", source), ("destination", destination)] }
    }

    async fn read(&self, client: &Client, query: &Query) -> Result<Option<Value>, Failure> {
        const FAILED: &str = "Error reading the intention";
        match client.raw_get(&self.path, &self.parameters, query).await.and_then(RawAnswer::success) {
            Err(error) if error.status() == Some(404) => Ok(None),
            body => {
                quorate_json::from_slice(&body.map_err(Failure::of(FAILED))?).map(Some).map_err(Failure::of(FAILED))
            }
        }
    }
}

fn text<'a>(intention: &'a Value, field: &str) -> &'a str {
    intention[field].as_str().unwrap_or_default()
}

/// A source in a peer or a sameness group must not look like a local one.
fn source(intention: &Value) -> String {
    let name = text(intention, "SourceName");
    match (text(intention, "SourcePeer"), text(intention, "SourceSamenessGroup")) {
        ("", "") => name.to_owned(),
        ("", group) => format!("sameness-group:{group}/{name}"),
        (peer, _) => format!("peer:{peer}/{name}"),
    }
}

fn summary(intention: &Value) -> String {
    let effect = match intention["Permissions"].as_array().map_or(0, Vec::len) {
        0 => text(intention, "Action").to_owned(),
        1 => "1 permission".to_owned(),
        count => format!("{count} permissions"),
    };
    format!("{} => {} ({effect})", source(intention), text(intention, "DestinationName"))
}

async fn create(flags: &IntentionCreateFlags) -> Result<(), Failure> {
    let [allows, denies, has_files, replaces] =
        [flags.allow, flags.deny, flags.file, flags.replace].map(Option::unwrap_or_default);
    let intentions = match &flags.rest.arguments[..] {
        _ if allows && denies => return Err(Failure::new("Only one of -allow or -deny may be specified.")),
        _ if flags.allow == Some(false) && !denies => {
            return Err(Failure::new("Error: to deny the connections, use -deny instead of -allow=false"));
        }
        [] if has_files => return Err(Failure::new("Error: -file needs at least one file")),
        _ if has_files && (allows || denies || !flags.meta.is_empty()) => {
            return Err(Failure::new("Error: with -file, the action and the metadata must be in the files"));
        }
        paths if has_files => paths.iter().map(|path| from_file(path)).collect::<Result<_, _>>()?,
        [source, destination] => vec![from_flags(flags, source, destination)],
        _ => return Err(Failure::new("Error: Must specify two arguments: source and destination")),
    };
    let client = flags.rest.agent.client().await?;
    for intention in &intentions {
        if !(replaces && replace(&client, intention).await?) {
            let answer = client.raw_post(PATH, intention.to_string().into()).await.and_then(RawAnswer::success);
            answer.map_err(Failure::of(&format!("Error creating intention {:?}", summary(intention))))?;
            print(format!("Created: {}", summary(intention)))?;
        }
    }
    Ok(())
}

/// Returns false if there is nothing to replace.
async fn replace(client: &Client, intention: &Value) -> Result<bool, Failure> {
    let by_name = Address::between(text(intention, "SourceName"), text(intention, "DestinationName"));
    let Some(old) = by_name.read(client, &Query::default()).await? else { return Ok(false) };
    let Address { path, parameters } = old["ID"].as_str().map_or(by_name, Address::by_id);
    let failed = format!("Error replacing intention {:?}", summary(&old));
    put(client, &path, &parameters, intention.to_string().into(), &failed).await.map(|_| true)
}

fn from_flags(flags: &IntentionCreateFlags, source: &str, destination: &str) -> Value {
    let meta: Map<_, _> = flags.meta.iter().map(|(key, value)| (key.clone(), value.as_str().into())).collect();
    let mut intention = json!({"Action": if flags.deny == Some(true) { "deny" } else { "allow" }, "Meta": meta});
    for (end, given) in [("Source", source), ("Destination", destination)] {
        for (field, part) in ["Name", "NS", "Partition"].iter().zip(given.rsplitn(3, '/')) {
            intention[format!("{end}{field}")] = part.into();
        }
    }
    intention
}

fn from_file(path: &str) -> Result<Value, Failure> {
    let failed = format!("Error: {path}");
    let decoded = Intention::from_json(load(path)?.as_bytes()).map_err(Failure::of(&failed))?;
    let intention: Value = quorate_json::from_slice(decoded.to_json().as_bytes()).map_err(Failure::of(&failed))?;
    if intention["Permissions"].is_array() {
        return Err(Failure::new(format!(
            "{failed}: an intention with permissions must be written with `config write`"
        )));
    }
    Ok(intention)
}

async fn is_allowed(flags: &EntryFlags) -> Result<bool, Failure> {
    let [source, destination] = &flags.arguments[..] else {
        return Err(Failure::new("Error: command requires exactly two arguments: src and dst"));
    };
    let path = format!("{PATH}/check");
    let ends = Address::between(source, destination).parameters;
    let answer: Value =
        get(&flags.agent.client().await?, &path, &ends, &flags.agent.query(), "Error checking the connection").await?;
    Ok(answer["Allowed"] == true)
}

async fn show(flags: &EntryFlags) -> Result<(), Failure> {
    let address = Address::of(&flags.arguments)?;
    let Some(found) = address.read(&flags.agent.client().await?, &flags.agent.query()).await? else {
        return Err(Failure::new(match &flags.arguments[..] {
            [from, to] => format!("Intention not found with source {from:?} and destination {to:?}"),
            id => format!("Intention not found with ID {:?}", id.concat()),
        }));
    };
    let row = |label: &str, value: &str| vec![format!("{label}:"), value.to_owned()];
    let mut rows = vec![row("Source", &source(&found)), row("Destination", text(&found, "DestinationName"))];
    rows.extend(["Action", "ID", "Description"].iter().filter_map(|field| Some(row(field, found[*field].as_str()?))));
    for (key, _) in found["Meta"].as_object().into_iter().flatten() {
        rows.push(row(&format!("Meta[{key}]"), text(&found["Meta"], key)));
    }
    if let Ok(created) = text(&found, "CreatedAt").parse::<jiff::Timestamp>() {
        rows.push(row("Created At", &created.strftime("%A, %d-%b-%y %H:%M:%S UTC").to_string()));
    }
    print_block(columns(&rows, "", 2))?;
    if let Some(permissions) = found.get("Permissions") {
        let json = go_json(permissions, "  ").map_err(Failure::of("Error encoding the permissions"))?;
        print_block(format!("Permissions:\n{json}"))?;
    }
    Ok(())
}

async fn list(flags: &AgentFlags) -> Result<(), Failure> {
    let failed = "Failed to retrieve the intentions list";
    let client = flags.client().await?;
    let all: Vec<Value> = get(&client, PATH, &[], &flags.query(), failed).await?;
    hidden::warn(&client, "intention", "").await;
    if all.is_empty() {
        return Err(Failure::with_code("There are no intentions.", exit::NO_INTENTIONS));
    }
    let rows = all.iter().map(|intention| {
        let [id, action, destination] = ["ID", "Action", "DestinationName"].map(|field| text(intention, field).into());
        vec![id, source(intention), action, destination, intention["Precedence"].to_string()]
    });
    print_block(table(&["ID", "Source", "Action", "Destination", "Precedence"], rows))
}

async fn matching(IntentionMatchFlags { source, destination, rest }: &IntentionMatchFlags) -> Result<(), Failure> {
    let [name] = &rest.arguments[..] else {
        return Err(Failure::new("Error: command requires exactly one argument: src or dst"));
    };
    let by = match (source, destination) {
        (Some(true), Some(true)) => {
            return Err(Failure::new("Error: only one of -source or -destination may be specified"));
        }
        (Some(true), _) | (None, Some(false)) => "source",
        _ => "destination",
    };
    let path = format!("{PATH}/match");
    let failed = "Error matching the connection";
    let found: Value =
        get(&rest.agent.client().await?, &path, &[("by", by), ("name", name)], &rest.agent.query(), failed).await?;
    found[name].as_array().into_iter().flatten().try_for_each(|intention| print(summary(intention)))
}

async fn delete(flags: &EntryFlags) -> Result<(), Failure> {
    let address = Address::of(&flags.arguments)?;
    let client = flags.agent.client().await?;
    let was_found = address.read(&client, &Query::default()).await?.is_some();
    connect::delete(&client, &address.path, &address.parameters, was_found, "Error deleting the intention").await?;
    print("Intention deleted.")
}
