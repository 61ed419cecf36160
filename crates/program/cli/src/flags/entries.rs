//! The flags of `config` and `intention`.

use clap::{Args, Subcommand};

use super::history::{ConfigHistoryFlags, NamedHistoryFlags, UndoFlags, undo_help};
use super::{AgentFlags, go_bool, go_uint, key_value};

/// What to do with config entries.
#[derive(Debug, Subcommand)]
pub(crate) enum ConfigCommand {
    /// Creates or replaces an entry. FILE is in HCL or JSON; - is standard input.
    #[command(after_help = "Example: quorate config write web.hcl")]
    #[command(override_usage = "quorate config write [OPTIONS] FILE")]
    Write(ConfigWriteFlags),
    /// Prints an entry as JSON.
    #[command(after_help = "Example: quorate config read -kind=service-defaults -name=web")]
    Read(ConfigReadFlags),
    /// Prints the names of the entries of a kind.
    #[command(after_help = "Example: quorate config list -kind=service-intentions")]
    List(ConfigListFlags),
    /// Deletes an entry.
    #[command(after_help = "Example: quorate config delete -kind=service-defaults -name=web")]
    Delete(ConfigDeleteFlags),
    /// Prints the versions of an entry, newest first, with what each one changed.
    #[command(after_help = "Example: quorate config history -kind=service-defaults -name=web")]
    History(ConfigHistoryFlags),
    /// Takes back one change to an entry.
    #[command(after_help = undo_help("config"))]
    #[command(override_usage = "quorate config undo [OPTIONS] INDEX")]
    Undo(UndoFlags),
}

/// What to do with intentions.
#[derive(Debug, Subcommand)]
pub(crate) enum IntentionCommand {
    /// Allows or denies connections from one service to another; * stands for all services.
    #[command(after_help = "Example: quorate intention create web db")]
    #[command(override_usage = "quorate intention create [OPTIONS] SOURCE DESTINATION")]
    Create(IntentionCreateFlags),
    /// Says whether a connection is allowed.
    #[command(after_help = "Example: quorate intention check web db")]
    #[command(override_usage = "quorate intention check [OPTIONS] SOURCE DESTINATION")]
    Check(EntryFlags),
    /// Prints an intention.
    #[command(after_help = "Example: quorate intention get web db")]
    #[command(override_usage = "quorate intention get [OPTIONS] ID | SOURCE DESTINATION")]
    Get(EntryFlags),
    /// Lists all intentions by precedence.
    #[command(after_help = "Example: quorate intention list")]
    List(AgentFlags),
    /// Lists the intentions that apply to a service, by precedence.
    #[command(after_help = "Example: quorate intention match db")]
    #[command(override_usage = "quorate intention match [OPTIONS] SERVICE")]
    Match(IntentionMatchFlags),
    /// Deletes an intention.
    #[command(after_help = "Example: quorate intention delete web db")]
    #[command(override_usage = "quorate intention delete [OPTIONS] ID | SOURCE DESTINATION")]
    Delete(EntryFlags),
    /// Prints the versions of the intentions with one destination, newest first.
    #[command(after_help = "Example: quorate intention history db")]
    #[command(override_usage = "quorate intention history [OPTIONS] DESTINATION")]
    History(NamedHistoryFlags),
    /// Takes back one change to intentions.
    #[command(after_help = undo_help("intention"))]
    #[command(override_usage = "quorate intention undo [OPTIONS] INDEX")]
    Undo(UndoFlags),
}

#[derive(Debug, Args)]
pub(crate) struct EntryFlags {
    #[command(flatten)]
    pub(crate) agent: AgentFlags,
    #[arg(hide = true)]
    pub(crate) arguments: Vec<String>,
}

#[derive(Debug, Args)]
pub(crate) struct ConfigWriteFlags {
    /// Only if the entry was last changed at -modify-index.
    #[arg(long, value_parser = go_bool, value_name = "BOOL")]
    pub(crate) cas: Option<bool>,
    /// The index for -cas; 0 means that the entry must not exist.
    #[arg(long, value_parser = go_uint, value_name = "INDEX")]
    pub(crate) modify_index: Option<u64>,
    #[command(flatten)]
    pub(crate) rest: EntryFlags,
}

#[derive(Debug, Args)]
pub(crate) struct ConfigReadFlags {
    /// Read the past: at an index, at a time such as 2027-01-04T03:00:00Z, or this long ago, such as 15m.
    #[arg(long, value_name = "MOMENT")]
    pub(crate) as_of: Option<String>,
    /// The kind, such as service-defaults.
    #[arg(long, default_value = "", hide_default_value = true)]
    pub(crate) kind: String,
    /// The entry's name.
    #[arg(long, default_value = "", hide_default_value = true)]
    pub(crate) name: String,
    #[command(flatten)]
    pub(crate) agent: AgentFlags,
}

#[derive(Debug, Args)]
pub(crate) struct ConfigListFlags {
    /// The kind, such as service-defaults.
    #[arg(long, default_value = "", hide_default_value = true)]
    pub(crate) kind: String,
    /// Only the service-defaults that match this expression.
    #[arg(long, default_value = "", hide_default_value = true)]
    pub(crate) filter: String,
    #[command(flatten)]
    pub(crate) agent: AgentFlags,
}

#[derive(Debug, Args)]
pub(crate) struct ConfigDeleteFlags {
    /// The kind, such as service-defaults.
    #[arg(long, default_value = "", hide_default_value = true)]
    pub(crate) kind: String,
    /// The entry's name.
    #[arg(long, default_value = "", hide_default_value = true)]
    pub(crate) name: String,
    /// Take the kind and the name from this file.
    #[arg(long, default_value = "", hide_default_value = true)]
    pub(crate) filename: String,
    #[command(flatten)]
    pub(crate) write: ConfigWriteFlags,
}

#[derive(Debug, Args)]
pub(crate) struct IntentionCreateFlags {
    /// Allow the connections, which is the default.
    #[arg(long, value_parser = go_bool, value_name = "BOOL")]
    pub(crate) allow: Option<bool>,
    /// Deny the connections.
    #[arg(long, value_parser = go_bool, value_name = "BOOL")]
    pub(crate) deny: Option<bool>,
    /// The arguments are JSON files, each with one intention.
    #[arg(long, value_parser = go_bool, value_name = "BOOL")]
    pub(crate) file: Option<bool>,
    /// Replace the intention between these services if there is one.
    #[arg(long, value_parser = go_bool, value_name = "BOOL")]
    pub(crate) replace: Option<bool>,
    /// Metadata for the intention; may be repeated.
    #[arg(long, value_parser = key_value, value_name = "KEY=VALUE")]
    pub(crate) meta: Vec<(String, String)>,
    #[command(flatten)]
    pub(crate) rest: EntryFlags,
}

#[derive(Debug, Args)]
pub(crate) struct IntentionMatchFlags {
    /// The service is the source.
    #[arg(long, value_parser = go_bool, value_name = "BOOL")]
    pub(crate) source: Option<bool>,
    /// The service is the destination, which is the default.
    #[arg(long, value_parser = go_bool, value_name = "BOOL")]
    pub(crate) destination: Option<bool>,
    #[command(flatten)]
    pub(crate) rest: EntryFlags,
}
