//! `kv undo`, `config undo` and `intention undo`: shows the plan, and carries it out.

use std::io::{IsTerminal as _, Write as _};

use quorate_api::acl::Time;
use quorate_api::client::Client;
use quorate_mesh::Kind;
use serde::Deserialize;

use super::{by, count_of_keys, seconds};
use crate::command::output::{Failure, at_most_one, columns, print, print_block, text};
use crate::flags::{KvUndoFlags, UndoFlags};

/// How many steps of a plan are printed.
const PRINTED_MAX: usize = 20;
/// The status of an undo that something is in the way of.
const CONFLICT: u16 = 409;

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Report {
    done: bool,
    time: Time,
    author: String,
    kind: String,
    possible: usize,
    conflicts: usize,
    missing: usize,
    changed_catalog: bool,
    steps: Vec<Step>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Step {
    name: String,
    action: String,
    was_locked: bool,
    conflict: String,
}

/// What a command undoes. A mistyped index must not change something of the other kind.
enum Scope<'a> {
    Keys { prefix: &'a str, allows_partial: bool },
    Config,
    Intentions,
}

pub(in crate::command) async fn undo_keys(flags: KvUndoFlags) -> Result<(), Failure> {
    let prefix = flags.prefix.strip_prefix('/').unwrap_or(&flags.prefix);
    undo(flags.undo, &Scope::Keys { prefix, allows_partial: flags.partial.unwrap_or(false) }).await
}

pub(in crate::command) async fn undo_config(flags: UndoFlags) -> Result<(), Failure> {
    undo(flags, &Scope::Config).await
}

pub(in crate::command) async fn undo_intentions(flags: UndoFlags) -> Result<(), Failure> {
    undo(flags, &Scope::Intentions).await
}

async fn undo(flags: UndoFlags, scope: &Scope<'_>) -> Result<(), Failure> {
    let argument = at_most_one(flags.arguments)?.map(text).transpose()?.unwrap_or_default();
    let no_index = |_| Failure::new("Error! Give the index of the change, as quorate timeline prints it");
    let index: u64 = argument.parse().map_err(no_index)?;
    let mut parameters = Vec::new();
    if let Scope::Keys { prefix, allows_partial } = *scope {
        parameters.extend((!prefix.is_empty()).then_some(("prefix", prefix)));
        parameters.extend(allows_partial.then_some(("partial", "")));
    }
    let client = flags.agent.client().await?;
    let plan = send(&client, index, &[&parameters[..], &[("dry-run", "")]].concat()).await?;
    print_block(plan.describe(index))?;
    plan.check(scope)?;
    if flags.dry_run.unwrap_or(false) {
        return print("Nothing was changed: this is a dry run");
    }
    if !flags.yes.unwrap_or(false) && std::io::stdin().is_terminal() && !is_confirmed() {
        return Err(Failure::new("Nothing was changed"));
    }
    let report = send(&client, index, &parameters).await?;
    match (report.done, scope) {
        (false, _) => Err(Failure::new("Error! Something has changed since the plan was made; nothing was undone")),
        (true, Scope::Keys { .. }) => {
            print(format!("Success! Took back the change to {}", count_of_keys(report.possible)))
        }
        (true, Scope::Config | Scope::Intentions) => print("Success! Took back the change"),
    }
}

async fn send(client: &Client, index: u64, parameters: &[(&str, &str)]) -> Result<Report, Failure> {
    let failed = "Error undoing the change";
    let answer = client.raw_put(&format!("/v1/history/undo/{index}"), parameters, Vec::new()).await;
    let body = answer.and_then(|answer| if answer.status == CONFLICT { Ok(answer.body) } else { answer.success() });
    quorate_json::from_slice(&body.map_err(Failure::of(failed))?).map_err(Failure::of(failed))
}

fn is_confirmed() -> bool {
    let mut answer = String::new();
    let asked = std::io::stderr().write_all(b"Go ahead? [y/N] ").and_then(|()| std::io::stdin().read_line(&mut answer));
    asked.is_ok() && matches!(&*answer.trim().to_lowercase(), "y" | "yes")
}

impl Report {
    fn describe(&self, index: u64) -> String {
        let rows = Vec::from_iter(self.steps.iter().take(PRINTED_MAX).map(|step| step.row(&self.kind)));
        let made = format!("{}{}", seconds(self.time), by(&self.author));
        let mut text = format!("To take back change {index}, made at {made}:\n{}", columns(&rows, "  ", 2));
        let more = (self.possible + self.conflicts).saturating_sub(rows.len());
        if more > 0 {
            text += &format!("\n  and {more} more");
        }
        if self.missing > 0 {
            let keys = count_of_keys(self.missing);
            text +=
                &format!("\nIt also changed {keys} that the history lacks: excluded, purged, or often changed since.");
        }
        if self.changed_catalog {
            text += "\nIt also changed nodes, services or checks. Those stay as they are.";
        }
        text
    }

    /// Fails if the servers would refuse the plan.
    fn check(&self, scope: &Scope<'_>) -> Result<(), Failure> {
        let problem = match (scope, self.kind.is_empty()) {
            (Scope::Keys { .. }, false) => "This change is to a config entry; use quorate config undo".to_owned(),
            (Scope::Config | Scope::Intentions, true) => "This change is to keys; use quorate kv undo".to_owned(),
            (Scope::Intentions, _) if self.kind != Kind::Intentions.word() => {
                "This change is not to intentions; use quorate config undo".to_owned()
            }
            _ if self.possible == 0 => "This change can't be taken back".to_owned(),
            (Scope::Keys { allows_partial: false, .. }, _) if self.conflicts + self.missing > 0 => format!(
                "{} can't be taken back, so nothing was changed; -partial takes back the other {}",
                count_of_keys(self.conflicts + self.missing),
                self.possible
            ),
            _ => return Ok(()),
        };
        Err(Failure::new(format!("Error! {problem}")))
    }
}

impl Step {
    fn row(&self, kind: &str) -> Vec<String> {
        let name = if kind.is_empty() { self.name.clone() } else { format!("{kind}/{}", self.name) };
        let (action, remark) = match &*self.conflict {
            "" if self.was_locked => (&*self.action, "without its lock"),
            "" => return vec![self.action.clone(), name],
            "changed" => ("can't", "it has changed since"),
            "locked" => ("can't", "a session holds it"),
            "no-old-value" => ("can't", "its old value was not kept; see quorate operator history status"),
            "read-only" => ("can't", "it is a copy from a different datacenter; undo the change there"),
            "ephemeral" => ("can't", "it was to go with its session, so its owner must write it again"),
            "only-lock" => ("can't", "it only lost its lock, and no lock comes back"),
            other => ("can't", other),
        };
        vec![action.to_owned(), name, format!("({remark})")]
    }
}
