//! `operator history`: what the history keeps.

use quorate_api::client::Client;
use serde::Deserialize;
use serde_json::json;

use super::Horizon;
use crate::command::connect::{get, put};
use crate::command::output::{Failure, at_most_one, columns, note, print, print_block, table, text};
use crate::flags::{HistoryCommand, HistorySetFlags, HttpFlags, PurgeFlags};

const ROUTE: &str = "/v1/operator/history";

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Status {
    keep_values: bool,
    max_bytes: u64,
    max_age: String,
    excluded: Vec<String>,
    logs: Vec<Log>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Log {
    name: String,
    bytes: u64,
    max_bytes: u64,
    horizon: Horizon,
}

pub(in crate::command) async fn operate(command: HistoryCommand) -> Result<(), Failure> {
    match command {
        HistoryCommand::Status(http) => {
            show(&get(&http.client().await?, ROUTE, &[], &http.query(), "Error reading the history's status").await?)
        }
        HistoryCommand::Set(flags) => set(flags).await,
        HistoryCommand::Purge(flags) => purge(flags).await,
    }
}

async fn set(flags: HistorySetFlags) -> Result<(), Failure> {
    let failed = "Error changing the history's settings";
    check_scope(flags.exclude.iter().any(|prefix| prefix == "/"), flags.all)?;
    let body = json!({
        "KeepValues": flags.keep_values,
        "MaxBytes": flags.max_bytes,
        "MaxAge": flags.max_age,
        "Exclude": flags.exclude,
        "Include": flags.include,
    });
    let client = flags.http.client().await?;
    let answer = put(&client, ROUTE, &[], body.to_string().into(), failed).await?;
    if !flags.exclude.is_empty() || flags.keep_values == Some(false) {
        remind_of_copies(&client, &flags.http).await;
    }
    show(&quorate_json::from_slice(&answer).map_err(Failure::of(failed))?)
}

async fn purge(flags: PurgeFlags) -> Result<(), Failure> {
    let prefix = at_most_one(flags.arguments)?.map(text).transpose()?.unwrap_or_default();
    let prefix = prefix.strip_prefix('/').unwrap_or(&prefix);
    check_scope(prefix.is_empty(), flags.all)?;
    let path = format!("/v1/history/purge/{prefix}");
    let client = flags.http.client().await?;
    put(&client, &path, &[], Vec::new(), "Error purging the history").await?;
    remind_of_copies(&client, &flags.http).await;
    print(format!("Success! Purged the history of keys with prefix: {prefix}"))
}

/// Each datacenter has its own history, also of the keys that it copies from others.
async fn remind_of_copies(client: &Client, http: &HttpFlags) {
    let datacenters = get::<Vec<String>>(client, "/v1/catalog/datacenters", &[], &http.query(), "").await;
    if !datacenters.is_ok_and(|all| all.len() == 1) {
        note(
            "Warning: other datacenters keep the old values of what they copy. Repeat this with -datacenter for each.",
        );
    }
}

/// What is forgotten can't be brought back, so `"$UNSET/"` must not stand for all keys.
fn check_scope(is_everything: bool, all: Option<bool>) -> Result<(), Failure> {
    match (is_everything, all == Some(true)) {
        (true, false) => Err(Failure::new("Error! The prefix is empty. To forget the changes to all keys, add -all")),
        (false, true) => Err(Failure::new("Error! -all works only with the prefix /")),
        _ => Ok(()),
    }
}

fn show(status: &Status) -> Result<(), Failure> {
    let excluded = Vec::from_iter(status.excluded.iter().map(|prefix| format!("{prefix:?}"))).join(", ");
    let keep_values = if status.keep_values { "true" } else { "false; changes can't be undone" };
    let settings = [
        ("KeepValues", keep_values.to_owned()),
        ("MaxBytes", status.max_bytes.to_string()),
        ("MaxAge", status.max_age.clone()),
        ("Excluded", if excluded.is_empty() { "-".to_owned() } else { excluded }),
    ];
    let settings = settings.map(|(name, value)| vec![name.to_owned(), value]);
    let logs = status.logs.iter();
    let logs = logs
        .map(|log| vec![log.name.clone(), log.bytes.to_string(), log.max_bytes.to_string(), log.horizon.to_string()]);
    print_block(format!("{}\n\n{}", columns(&settings, "", 2), table(&["Log", "Bytes", "MaxBytes", "Since"], logs)))
}
