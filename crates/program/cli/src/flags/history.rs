//! The flags of the commands about the history: `timeline`, `operator history`, and each `history` and `undo`.

use std::ffi::OsString;

use clap::{Args, Subcommand};

use super::{AgentFlags, HttpFlags, go_bool, go_count, go_uint};

/// The help of the command that undoes changes to `kv`, `config`, `intention` or `acl`.
pub(super) fn undo_help(parent: &str) -> String {
    format!(
        "INDEX is that of the change, as `timeline` prints it. This shows its plan, and on a terminal asks before it\n\
        goes on. It changes all or nothing, and refuses what is no longer as the change left it.\n\n\
        Examples: quorate {parent} undo -dry-run 844\n          quorate {parent} undo 844"
    )
}

/// What to do with the history.
#[derive(Debug, Subcommand)]
pub(crate) enum HistoryCommand {
    /// Prints the settings, and how far back the history reaches.
    #[command(after_help = "Example: quorate operator history status")]
    Status(HttpFlags),
    /// Changes the settings, and forgets what they no longer allow.
    #[command(after_help = "Example: quorate operator history set -keep-values -exclude=vault/")]
    Set(HistorySetFlags),
    /// Forgets all changes to the keys with a prefix.
    #[command(after_help = "Example: quorate operator history purge secrets/")]
    #[command(override_usage = "quorate operator history purge [OPTIONS] PREFIX")]
    Purge(PurgeFlags),
}

#[derive(Debug, Args)]
pub(crate) struct HistorySetFlags {
    /// Keep old values, so that changes can be undone, and the outputs of checks. With false, those that were kept are
    /// forgotten.
    #[arg(long, value_parser = go_bool, value_name = "BOOL")]
    pub(crate) keep_values: Option<bool>,
    /// The size of the whole history, on each server.
    #[arg(long, value_parser = go_uint, value_name = "BYTES")]
    pub(crate) max_bytes: Option<u64>,
    /// How long to keep a change, such as 168h.
    #[arg(long, value_name = "DURATION")]
    pub(crate) max_age: Option<String>,
    /// Keep nothing about the keys with this prefix, and purge it; may be repeated.
    #[arg(long, value_name = "PREFIX")]
    pub(crate) exclude: Vec<String>,
    /// Confirm that -exclude=/ is meant, which is all keys.
    #[arg(long, value_parser = go_bool, value_name = "BOOL")]
    pub(crate) all: Option<bool>,
    /// Record an excluded prefix again; may be repeated.
    #[arg(long, value_name = "PREFIX")]
    pub(crate) include: Vec<String>,
    #[command(flatten)]
    pub(crate) http: HttpFlags,
}

#[derive(Debug, Args)]
pub(crate) struct PurgeFlags {
    /// Forget the changes to all keys.
    #[arg(long, value_parser = go_bool, value_name = "BOOL")]
    pub(crate) all: Option<bool>,
    #[command(flatten)]
    pub(crate) http: HttpFlags,
    /// The prefix.
    #[arg(value_name = "PREFIX")]
    pub(crate) arguments: Vec<OsString>,
}

#[derive(Debug, Args)]
pub(crate) struct TimelineFlags {
    /// Only these kinds, separated by commas: key, config, acl, member, service, health, lock, election, database, cluster.
    #[arg(long, value_name = "KINDS")]
    pub(crate) kind: Option<String>,
    /// Only this service, its config entries, and the nodes that it runs on now.
    #[arg(long)]
    pub(crate) service: Option<String>,
    /// Only this node.
    #[arg(long)]
    pub(crate) node: Option<String>,
    /// Only keys and locks with this prefix.
    #[arg(long)]
    pub(crate) prefix: Option<String>,
    /// Only from this time on: 2027-01-04T03:00:00Z, or how long ago, such as 15m.
    #[arg(long, value_name = "TIME")]
    pub(crate) since: Option<String>,
    /// Only up to this time.
    #[arg(long, value_name = "TIME")]
    pub(crate) until: Option<String>,
    /// Only before this index.
    #[arg(long, value_parser = go_uint, value_name = "INDEX")]
    pub(crate) before: Option<u64>,
    /// Roughly how many of the newest events to print.
    #[arg(long, default_value = "50", value_parser = go_count, value_name = "NUMBER")]
    pub(crate) limit: usize,
    /// pretty or json.
    #[arg(long, default_value = "pretty", value_parser = ["pretty", "json"], hide_possible_values = true)]
    pub(crate) format: String,
    #[command(flatten)]
    pub(crate) http: HttpFlags,
}

/// Which versions to print, and how.
#[derive(Debug, Args)]
pub(crate) struct VersionsFlags {
    /// Begin with the version at this index or time, or this long ago.
    #[arg(long, value_name = "MOMENT")]
    pub(crate) as_of: Option<String>,
    /// How many versions to print.
    #[arg(long, default_value = "10", value_parser = go_count, value_name = "NUMBER")]
    pub(crate) limit: usize,
    /// pretty or json.
    #[arg(long, default_value = "pretty", value_parser = ["pretty", "json"], hide_possible_values = true)]
    pub(crate) format: String,
    #[command(flatten)]
    pub(crate) agent: AgentFlags,
}

#[derive(Debug, Args)]
pub(crate) struct NamedHistoryFlags {
    #[command(flatten)]
    pub(crate) versions: VersionsFlags,
    #[arg(hide = true)]
    pub(crate) arguments: Vec<OsString>,
}

#[derive(Debug, Args)]
pub(crate) struct ConfigHistoryFlags {
    /// The kind, such as service-defaults.
    #[arg(long, default_value = "", hide_default_value = true)]
    pub(crate) kind: String,
    /// The entry's name.
    #[arg(long, default_value = "", hide_default_value = true)]
    pub(crate) name: String,
    #[command(flatten)]
    pub(crate) versions: VersionsFlags,
}

/// Whether to carry out a plan, and where.
#[derive(Debug, Args)]
pub(crate) struct PlanFlags {
    /// Only print the plan.
    #[arg(long, value_parser = go_bool, value_name = "BOOL")]
    pub(crate) dry_run: Option<bool>,
    /// Don't ask on a terminal.
    #[arg(long, value_parser = go_bool, value_name = "BOOL")]
    pub(crate) yes: Option<bool>,
    #[command(flatten)]
    pub(crate) agent: AgentFlags,
}

#[derive(Debug, Args)]
pub(crate) struct UndoFlags {
    #[command(flatten)]
    pub(crate) plan: PlanFlags,
    /// The index of the change.
    #[arg(value_name = "INDEX")]
    pub(crate) arguments: Vec<OsString>,
}

#[derive(Debug, Args)]
pub(crate) struct KvUndoFlags {
    /// Go ahead without the keys that can't be taken back.
    #[arg(long, value_parser = go_bool, value_name = "BOOL")]
    pub(crate) partial: Option<bool>,
    /// Only the keys with this prefix.
    #[arg(long, default_value = "", hide_default_value = true)]
    pub(crate) prefix: String,
    #[command(flatten)]
    pub(crate) undo: UndoFlags,
}

#[derive(Debug, Args)]
pub(crate) struct KvRevertFlags {
    /// The index or the time to go back to, or how long ago, such as 15m.
    #[arg(long, value_name = "MOMENT")]
    pub(crate) as_of: Option<String>,
    /// Put back all keys.
    #[arg(long, value_parser = go_bool, value_name = "BOOL")]
    pub(crate) all: Option<bool>,
    /// Go ahead without the keys that can't be put back.
    #[arg(long, value_parser = go_bool, value_name = "BOOL")]
    pub(crate) partial: Option<bool>,
    #[command(flatten)]
    pub(crate) plan: PlanFlags,
    /// The prefix.
    #[arg(value_name = "PREFIX")]
    pub(crate) arguments: Vec<OsString>,
}
