//! `snapshot restore` and `snapshot rollback`: show the leader's plan, and have it carried out.
//!
//! The plan of a real run goes to standard error, so that standard output is what scripts for Consul expect.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::Seek as _;

use quorate_api::acl::Time;
use quorate_api::client::{Client, RawAnswer};
use serde::Deserialize;

use super::history::seconds;
use super::output::{Failure, can_ask, columns, confirm, note_block, print, print_block};
use super::snapshot::{cannot_open, file_of, listed, read_archive};
use crate::flags::{ReplaceFlags, RestoreFlags, RollbackFlags};

const ROLLBACK: &str = "/v1/snapshot/rollback";
/// How many entries are named for each kind of change.
const NAMED_MAX: usize = 3;
/// The status with which Consul and earlier releases answer a route that they don't know.
const NOT_FOUND: u16 = 404;

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Plan {
    cluster: String,
    snapshot: Option<Origin>,
    needs_force: bool,
    source: Option<Kept>,
    kept_states: Vec<Kept>,
    dropped_state: Option<Kept>,
    changes: Vec<Change>,
    kept_tokens: Names,
    deleted_tokens: Names,
    unsupported: BTreeMap<String, u64>,
    unusable: Names,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Origin {
    cluster: String,
    datacenter: String,
    index: u64,
    time: Option<Time>,
}

#[derive(Deserialize, PartialEq)]
#[serde(rename_all = "PascalCase")]
struct Kept {
    index: u64,
    time: Time,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Change {
    kind: String,
    added: Names,
    changed: Names,
    removed: Names,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Names {
    count: usize,
    first: Vec<String>,
}

/// Replaces the state with that of a file. The whole file is checked first, so a damaged one never reaches a server.
pub(super) async fn restore(RestoreFlags { force, replace, arguments }: RestoreFlags) -> Result<(), Failure> {
    let path = file_of(arguments)?;
    let client = replace.http.client().await?;
    let mut file = File::open(&path).map_err(|error| cannot_open(&path, &error))?;
    read_archive(&mut file, |_, _| {}).map_err(Failure::of("Error reading snapshot"))?;
    let is_forced = force == Some(true);
    let mut parameters = replace.parameters();
    let must_ask = replace.yes != Some(true) && can_ask();
    if replace.dry_run == Some(true) || must_ask {
        let plan = upload(&client, "/v1/snapshot/plan", &parameters, &file).await?;
        let plan =
            plan.ok_or_else(|| Failure::new("Error! This agent can't plan a restore; -yes restores without a plan"))?;
        let refusal = (plan.needs_force && !is_forced).then_some(
            "Error! This cluster has data, and the snapshot is not known to be its own. Restoring it needs -force",
        );
        if !replace.approves(&plan, refusal)? {
            return Ok(());
        }
    }
    parameters.extend([("report", "")].into_iter().chain(is_forced.then_some(("force", ""))));
    let Some(plan) = upload(&client, "/v1/snapshot", &parameters, &file).await? else {
        return print("Restored snapshot");
    };
    if !must_ask {
        note_block(plan.describe_changes());
    }
    note_block("To go back, run: quorate snapshot rollback");
    print("Restored snapshot")?;
    plan.describe_losses().into_iter().try_for_each(print)
}

/// Sends a snapshot; `None` if the agent or its servers make no plans.
async fn upload(
    client: &Client,
    path: &str,
    parameters: &[(&str, &str)],
    file: &File,
) -> Result<Option<Plan>, Failure> {
    let rewound = || {
        let mut file = file.try_clone()?;
        file.rewind()?;
        std::io::Result::Ok((file.metadata()?.len(), file))
    };
    let (length, file) = rewound().map_err(Failure::of("Error reading snapshot"))?;
    match client.raw_upload(path, parameters, file, length).await {
        Ok(answer) if answer.is_empty() => Ok(None),
        Ok(answer) => quorate_json::from_slice(&answer).map(Some).map_err(Failure::of("Error reading the plan")),
        Err(error) if error.status() == Some(NOT_FOUND) && path != "/v1/snapshot" => Ok(None),
        Err(error) => Err(Failure::of("Error restoring snapshot")(error)),
    }
}

pub(super) async fn roll_back(RollbackFlags { before, discard, replace }: RollbackFlags) -> Result<(), Failure> {
    let client = replace.http.client().await?;
    if discard == Some(true) {
        if replace.yes != Some(true) && can_ask() {
            confirm()?;
        }
        client.raw_delete(ROLLBACK).await.and_then(RawAnswer::success).map_err(Failure::of("Error discarding"))?;
        return print("Success! Discarded the states from before restores");
    }
    let send = async |before: Option<u64>, is_dry_run: bool| {
        let before = before.map(|index| index.to_string());
        let mut parameters = replace.parameters();
        parameters.extend(before.as_deref().map(|index| ("before", index)));
        parameters.extend(is_dry_run.then_some(("dry-run", "")));
        let answer = client.raw_put(ROLLBACK, &parameters, Vec::new()).await.and_then(RawAnswer::success);
        let answer = answer.map_err(Failure::of("Error rolling back"))?;
        quorate_json::from_slice::<Plan>(&answer).map_err(Failure::of("Error reading the plan"))
    };
    let plan = send(before, true).await?;
    if replace.approves(&plan, None)? {
        // The index makes sure that this is the state that the plan was about.
        send(plan.source.map(|kept| kept.index), false).await?;
        print("Success! Rolled back")?;
    }
    Ok(())
}

impl ReplaceFlags {
    fn parameters<'a>(&self) -> Vec<(&'a str, &'a str)> {
        Vec::from_iter((self.revive_tokens == Some(true)).then_some(("revive-tokens", "")))
    }

    /// Shows a plan, and returns whether to carry it out.
    fn approves(&self, plan: &Plan, refusal: Option<&str>) -> Result<bool, Failure> {
        let text = [vec![plan.describe_changes()], plan.describe_losses()].concat().join("\n");
        print_block(text)?;
        if let Some(refusal) = refusal {
            return Err(Failure::new(refusal));
        }
        if self.dry_run == Some(true) {
            return print("Nothing was changed: this is a dry run").map(|()| false);
        }
        if self.yes != Some(true) && can_ask() {
            confirm()?;
        }
        Ok(true)
    }
}

impl Plan {
    fn describe_changes(&self) -> String {
        let mut lines = Vec::from_iter(self.snapshot.iter().map(|origin| origin.describe(&self.cluster)));
        if let Some(source) = &self.source {
            lines.push(format!("Going back to before index {}, at {}.", source.index, seconds(source.time)));
            let others = self.kept_states.iter().filter(|kept| *kept != source);
            lines.extend(others.map(|it| format!("With -before={}, it goes back to {}.", it.index, seconds(it.time))));
        }
        let changes = self.changes.iter().flat_map(|Change { kind, added, changed, removed }| {
            [("remove", kind, removed), ("change", kind, changed), ("add", kind, added)]
        });
        let mut rows = Vec::from_iter(changes.filter_map(|(verb, kind, names)| names.row(verb, kind)));
        if rows.is_empty() {
            lines.push("The cluster already has the same data.".to_owned());
        }
        rows.extend(self.kept_tokens.row("keep", "tokens of agents or operators"));
        rows.extend(self.deleted_tokens.row("leave out", "tokens that were deleted since"));
        lines.extend((!rows.is_empty()).then(|| columns(&rows, "  ", 2)));
        let dropped = self.dropped_state.iter();
        lines.extend(dropped.map(|it| format!("To make room, the state from before index {} is dropped.", it.index)));
        lines.join("\n")
    }

    fn describe_losses(&self) -> Vec<String> {
        let unsupported = (!self.unsupported.is_empty())
            .then(|| format!("Not restored, because Quorate does not support them yet: {}", listed(&self.unsupported)));
        let unusable = self.unusable.first.iter().map(|failure| format!("Restored, but {failure}"));
        let more = self.unusable.count.saturating_sub(self.unusable.first.len());
        let more = (more > 0).then(|| format!("Restored, but {more} more entries can't be used"));
        unsupported.into_iter().chain(unusable).chain(more).collect()
    }
}

impl Origin {
    fn describe(&self, own_cluster: &str) -> String {
        let cluster = match &*self.cluster {
            "" => "an unknown cluster".to_owned(),
            id if id == own_cluster => "this cluster".to_owned(),
            id => format!("a different cluster, {id}"),
        };
        let datacenter =
            if self.datacenter.is_empty() { String::new() } else { format!(" (datacenter {:?})", self.datacenter) };
        let time = self.time.map(|time| format!(", saved at {}", seconds(time))).unwrap_or_default();
        format!("The snapshot is from {cluster}{datacenter}: index {}{time}.", self.index)
    }
}

impl Names {
    fn row(&self, verb: &str, kind: &str) -> Option<Vec<String>> {
        let mut names = Vec::from_iter(self.first.iter().take(NAMED_MAX).map(|name| format!("{name:?}")));
        names.extend((self.count > names.len()).then(|| "...".to_owned()));
        (self.count > 0).then(|| vec![verb.to_owned(), format!("{kind}: {}", self.count), names.join(", ")])
    }
}
