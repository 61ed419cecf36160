//! The flags of `operator`: those of Consul, and of `hand-back`, `raft recover` and `upgrade`.

use clap::{Args, Subcommand};
use quorate_base::duration::GoDuration;

use super::datacenters::DatacentersCommand;
use super::history::HistoryCommand;
use super::{HttpFlags, go_bool, go_duration, go_uint};

/// What `raft recover` is for.
const RECOVER_HELP: &str = "Example: quorate operator raft recover -data-dir=/var/lib/quorate\n\n\
    For when a majority of the servers is lost for good. Stop the server that is left first. It becomes the only member of a new\n\
    cluster and keeps all of its data. Without -yes, this prints what would happen and changes nothing.";

const HAND_BACK_HELP: &str = "Example: quorate operator hand-back -data-dir=/opt/consul\n\n\
    Writes the agent's services, checks, tokens and gossip keys to Consul's files. Stop the agent first, with SIGKILL so\n\
    that its sessions survive, and start Consul right afterwards.";

/// What to do with servers.
#[derive(Debug, Subcommand)]
pub(crate) enum OperatorCommand {
    /// Shows and changes how autopilot looks after the servers.
    #[command(subcommand, after_help = "Example: quorate operator autopilot get-config")]
    Autopilot(AutopilotCommand),
    /// Shows and changes the federation of datacenters. Without a command, it lists them.
    #[command(subcommand, after_help = "Example: quorate operator datacenters")]
    Datacenters(DatacentersCommand),
    /// Returns a client agent's data directory to Consul.
    #[command(after_help = HAND_BACK_HELP)]
    HandBack(HandBackFlags),
    /// Shows and changes what the history keeps.
    #[command(subcommand, after_help = "Example: quorate operator history status")]
    History(HistoryCommand),
    /// Shows the Raft cluster.
    #[command(subcommand, after_help = "Example: quorate operator raft list-peers")]
    Raft(RaftCommand),
    /// Shows whether an upgrade can still be undone, and finalizes it.
    #[command(subcommand, after_help = "Example: quorate operator upgrade status")]
    Upgrade(UpgradeCommand),
    /// Shows how much is registered.
    #[command(subcommand, after_help = "Example: quorate operator usage instances")]
    Usage(UsageCommand),
}

/// What to do with autopilot.
#[derive(Debug, Subcommand)]
pub(crate) enum AutopilotCommand {
    /// Prints autopilot's configuration.
    #[command(after_help = "Example: quorate operator autopilot get-config")]
    GetConfig(HttpFlags),
    /// Prints whether each server is healthy.
    #[command(after_help = "Example: quorate operator autopilot health")]
    Health(HttpFlags),
    /// Changes parts of autopilot's configuration.
    #[command(after_help = "Example: quorate operator autopilot set-config -min-quorum=3")]
    SetConfig(AutopilotSetFlags),
    /// Prints how the servers are, and how many more may fail.
    #[command(after_help = "Example: quorate operator autopilot state -format=json")]
    State(AutopilotStateFlags),
}

/// What to do with the Raft cluster.
#[derive(Debug, Subcommand)]
pub(crate) enum RaftCommand {
    /// Lists the Raft peers.
    #[command(after_help = "Example: quorate operator raft list-peers -stale")]
    ListPeers(HttpFlags),
    /// Continues a cluster that has lost its majority for good, with a single server that is left. Shows its plan first.
    #[command(after_help = RECOVER_HELP)]
    Recover(RecoverFlags),
    /// Removes a server from the Raft cluster.
    #[command(after_help = "Example: quorate operator raft remove-peer -address=10.0.0.3:8300")]
    RemovePeer(RemovePeerFlags),
    /// Hands leadership to a different server.
    #[command(after_help = "A server that is named by -id gets about 10 s to catch up.\n\n\
        Example: quorate operator raft transfer-leader")]
    TransferLeader(TransferLeaderFlags),
}

/// What to do with an upgrade.
#[derive(Debug, Subcommand)]
pub(crate) enum UpgradeCommand {
    /// Activates the newest storage format. After that, servers can't go back to a release that doesn't read it.
    #[command(after_help = "Example: quorate operator upgrade finalize")]
    Finalize(HttpFlags),
    /// Prints the active storage format, those that wait, and what needs them.
    #[command(after_help = "Example: quorate operator upgrade status")]
    Status(HttpFlags),
}

/// What to count.
#[derive(Debug, Subcommand)]
pub(crate) enum UsageCommand {
    /// Prints how many nodes, services and instances there are.
    #[command(after_help = "Example: quorate operator usage instances -billable")]
    Instances(UsageFlags),
}

#[derive(Debug, Args)]
pub(crate) struct UsageFlags {
    /// Count in all datacenters.
    #[arg(long, value_parser = go_bool, value_name = "BOOL")]
    pub(crate) all_datacenters: Option<bool>,
    /// Leave out proxies and gateways. The name is Consul's; Quorate bills nobody.
    #[arg(long, value_parser = go_bool, value_name = "BOOL")]
    pub(crate) billable: Option<bool>,
    /// Print only proxies, gateways and native instances of the mesh.
    #[arg(long, value_parser = go_bool, value_name = "BOOL")]
    pub(crate) connect: Option<bool>,
    #[command(flatten)]
    pub(crate) http: HttpFlags,
}

#[derive(Debug, Args)]
pub(crate) struct AutopilotSetFlags {
    /// Remove a dead server from the cluster once its replacement votes.
    #[arg(long, value_parser = go_bool, value_name = "BOOL")]
    pub(crate) cleanup_dead_servers: Option<bool>,
    /// Stored, but without effect, as in Consul's open edition.
    #[arg(long, value_parser = go_bool, value_name = "BOOL")]
    pub(crate) disable_upgrade_migration: Option<bool>,
    /// How long a healthy server may go without hearing from the leader.
    #[arg(long, value_parser = go_duration, value_name = "DURATION")]
    pub(crate) last_contact_threshold: Option<GoDuration>,
    /// How many log entries a healthy server may be behind the leader.
    #[arg(long, value_parser = go_uint, value_name = "NUMBER")]
    pub(crate) max_trailing_logs: Option<u64>,
    /// Remove dead servers only as long as this many remain.
    #[arg(long, value_parser = go_uint, value_name = "NUMBER")]
    pub(crate) min_quorum: Option<u64>,
    /// The key in node_meta that names a server's redundancy zone; empty turns zones off.
    #[arg(long, value_name = "TAG")]
    pub(crate) redundancy_zone_tag: Option<String>,
    /// How long a new server must be healthy before it may vote.
    #[arg(long, value_parser = go_duration, value_name = "DURATION")]
    pub(crate) server_stabilization_time: Option<GoDuration>,
    /// Stored, but without effect, as in Consul's open edition.
    #[arg(long, value_name = "TAG")]
    pub(crate) upgrade_version_tag: Option<String>,
    #[command(flatten)]
    pub(crate) http: HttpFlags,
}

#[derive(Debug, Args)]
pub(crate) struct AutopilotStateFlags {
    /// pretty or json.
    #[arg(long, default_value = "pretty")]
    pub(crate) format: String,
    #[command(flatten)]
    pub(crate) http: HttpFlags,
}

#[derive(Debug, Args)]
pub(crate) struct RemovePeerFlags {
    /// The server's address, HOST:PORT.
    #[arg(long, default_value = "", hide_default_value = true, value_name = "ADDRESS")]
    pub(crate) address: String,
    /// The server's ID.
    #[arg(long, default_value = "", hide_default_value = true)]
    pub(crate) id: String,
    #[command(flatten)]
    pub(crate) http: HttpFlags,
}

#[derive(Debug, Args)]
pub(crate) struct TransferLeaderFlags {
    /// The ID of the next leader; default the server that is best prepared.
    #[arg(long, default_value = "", hide_default_value = true)]
    pub(crate) id: String,
    #[command(flatten)]
    pub(crate) http: HttpFlags,
}

#[derive(Debug, Args)]
pub(crate) struct HandBackFlags {
    /// The data directory that was taken over from Consul.
    #[arg(long, default_value = "", hide_default_value = true, value_name = "DIRECTORY")]
    pub(crate) data_dir: String,
    /// Replace Consul's files even if it has run after Quorate, or the agent uses Quorate's servers.
    #[arg(long, value_parser = go_bool, value_name = "BOOL")]
    pub(crate) force: Option<bool>,
}

#[derive(Debug, Args)]
pub(crate) struct RecoverFlags {
    /// The data directory of the server that is to continue.
    #[arg(long, default_value = "", hide_default_value = true, value_name = "DIRECTORY")]
    pub(crate) data_dir: String,
    /// Do it, instead of only printing the plan.
    #[arg(long, value_parser = go_bool, value_name = "BOOL")]
    pub(crate) yes: Option<bool>,
}
