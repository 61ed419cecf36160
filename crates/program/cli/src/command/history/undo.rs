//! `kv revert`, and `undo` for keys, config entries, intentions and ACLs: shows the plan, and carries it out.

use quorate_api::acl::Time;
use quorate_api::client::Client;
use quorate_mesh::Kind;
use serde::Deserialize;

use super::{by, count_of_keys, seconds};
use crate::command::output::{Failure, at_most_one, can_ask, columns, confirm, print, print_block, text};
use crate::flags::{KvRevertFlags, KvUndoFlags, PlanFlags, UndoFlags};

/// How many steps of a plan are printed.
const PRINTED_MAX: usize = 20;
/// The status of an undo that something is in the way of.
const CONFLICT: u16 = 409;
/// The kinds of ACL entries in a report.
const ACL_KINDS: [&str; 5] = ["token", "policy", "role", "binding-rule", "auth-method"];

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Report {
    done: bool,
    #[serde(default)]
    index: u64,
    time: Time,
    author: String,
    #[serde(default)]
    author_name: String,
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
#[derive(Clone, Copy, PartialEq)]
enum Scope {
    Keys { allows_partial: bool },
    Config,
    Intentions,
    Acl,
}

pub(in crate::command) async fn undo_keys(flags: KvUndoFlags) -> Result<(), Failure> {
    let prefix = flags.prefix.strip_prefix('/').unwrap_or(&flags.prefix);
    undo(flags.undo, Scope::Keys { allows_partial: flags.partial == Some(true) }, prefix).await
}

pub(in crate::command) async fn undo_config(flags: UndoFlags) -> Result<(), Failure> {
    undo(flags, Scope::Config, "").await
}

pub(in crate::command) async fn undo_intentions(flags: UndoFlags) -> Result<(), Failure> {
    undo(flags, Scope::Intentions, "").await
}

pub(in crate::command) async fn undo_acl(flags: UndoFlags) -> Result<(), Failure> {
    undo(flags, Scope::Acl, "").await
}

async fn undo(flags: UndoFlags, scope: Scope, prefix: &str) -> Result<(), Failure> {
    let argument = at_most_one(flags.arguments)?.map(text).transpose()?.unwrap_or_default();
    let no_index = |_| Failure::new("Error! Give the index of the change, as quorate timeline prints it");
    let index: u64 = argument.parse().map_err(no_index)?;
    let path = format!("/v1/history/undo/{index}");
    let mut parameters = scope.parameters();
    parameters.extend((!prefix.is_empty()).then_some(("prefix", prefix)));
    let client = flags.plan.agent.client().await?;
    let plan = send(&client, &path, &[&parameters[..], &[("dry-run", "")]].concat()).await?;
    let made = format!("{}{}", seconds(plan.time), by(&plan.author, &plan.author_name));
    if !plan.approve(&format!("To take back change {index}, made at {made}:"), scope, &flags.plan)? {
        return Ok(());
    }
    let keys = carry_out(&client, &path, &parameters).await?;
    match scope {
        Scope::Keys { .. } => print(format!("Success! Took back the change to {}", count_of_keys(keys))),
        Scope::Config | Scope::Intentions | Scope::Acl => print("Success! Took back the change"),
    }
}

pub(in crate::command) async fn revert_keys(flags: KvRevertFlags) -> Result<(), Failure> {
    let argument = at_most_one(flags.arguments)?.map(text).transpose()?.unwrap_or_default();
    let prefix = argument.strip_prefix('/').unwrap_or(&argument);
    match (prefix.is_empty(), flags.all == Some(true)) {
        (true, false) => return Err(Failure::new("Error! The prefix is empty. To put back every key, use -all")),
        (false, true) => return Err(Failure::new("Error! -all puts back every key, so it takes no prefix")),
        _ => {}
    }
    let moment = flags.as_of.ok_or_else(|| Failure::new("Error! Give the moment to go back to with -as-of"))?;
    let path = format!("/v1/history/revert/{prefix}");
    let scope = Scope::Keys { allows_partial: flags.partial == Some(true) };
    let client = flags.plan.agent.client().await?;
    let plan = send(&client, &path, &[scope.parameters(), vec![("at", &moment), ("dry-run", "")]].concat()).await?;
    if plan.possible + plan.conflicts == 0 {
        return print("Nothing to do: these keys are as they were");
    }
    if !plan.approve(&format!("To go back to index {}:", plan.index), scope, &flags.plan)? {
        return Ok(());
    }
    // A moment such as 15m has moved meanwhile.
    let index = plan.index.to_string();
    let keys = carry_out(&client, &path, &[scope.parameters(), vec![("at", &index)]].concat()).await?;
    print(format!("Success! Put back {}", count_of_keys(keys)))
}

/// Returns how many steps were taken.
async fn carry_out(client: &Client, path: &str, parameters: &[(&str, &str)]) -> Result<usize, Failure> {
    let report = send(client, path, parameters).await?;
    let changed = || Failure::new("Error! Something has changed since the plan was made; nothing was undone");
    report.done.then_some(report.possible).ok_or_else(changed)
}

async fn send(client: &Client, path: &str, parameters: &[(&str, &str)]) -> Result<Report, Failure> {
    let failed = "Error undoing the change";
    let answer = client.raw_put(path, parameters, Vec::new()).await;
    let body = answer.and_then(|answer| if answer.status == CONFLICT { Ok(answer.body) } else { answer.success() });
    quorate_json::from_slice(&body.map_err(Failure::of(failed))?).map_err(Failure::of(failed))
}

impl Scope {
    fn parameters<'a>(self) -> Vec<(&'a str, &'a str)> {
        Vec::from_iter((self == Self::Keys { allows_partial: true }).then_some(("partial", "")))
    }
}

impl Report {
    /// Shows this plan, and returns whether to carry it out.
    fn approve(&self, heading: &str, scope: Scope, flags: &PlanFlags) -> Result<bool, Failure> {
        if !self.steps.is_empty() {
            print_block(self.describe(heading))?;
        }
        self.check(scope)?;
        if flags.dry_run == Some(true) {
            return print("Nothing was changed: this is a dry run").map(|()| false);
        }
        if flags.yes != Some(true) && can_ask() {
            confirm()?;
        }
        Ok(true)
    }

    fn describe(&self, heading: &str) -> String {
        let rows = Vec::from_iter(self.steps.iter().take(PRINTED_MAX).map(|step| step.row(&self.kind)));
        let mut text = format!("{heading}\n{}", columns(&rows, "  ", 2));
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
    fn check(&self, scope: Scope) -> Result<(), Failure> {
        let is_acl = ACL_KINDS.contains(&&*self.kind);
        let problem = match (scope, self.kind.is_empty()) {
            (Scope::Config | Scope::Intentions | Scope::Acl, true) => {
                "This change is to keys; use quorate kv undo".to_owned()
            }
            _ if is_acl && scope != Scope::Acl => "This change is to an ACL entry; use quorate acl undo".to_owned(),
            (Scope::Keys { .. } | Scope::Acl, false) if !is_acl => {
                "This change is to a config entry; use quorate config undo".to_owned()
            }
            (Scope::Intentions, _) if self.kind != Kind::Intentions.word() => {
                "This change is not to intentions; use quorate config undo".to_owned()
            }
            _ if self.steps.is_empty() => "This change is already taken back".to_owned(),
            _ if self.possible == 0 => "This change can't be taken back".to_owned(),
            (Scope::Keys { allows_partial: false }, _) if self.conflicts + self.missing > 0 => format!(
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
            "only-copy" => ("can't", "it may be the only copy of a moved value whose old key doesn't come back"),
            "gap" => ("can't", "the history lacks changes under this prefix"),
            "in-use" => ("can't", "tokens or roles link to it by now"),
            other => ("can't", other),
        };
        vec![action.to_owned(), name, format!("({remark})")]
    }
}
