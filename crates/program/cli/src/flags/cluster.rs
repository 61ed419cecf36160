//! The flags of `cluster`.

use std::path::PathBuf;

use clap::{Args, Subcommand};
use quorate_base::duration::GoDuration;

use super::{BareFlags, HttpFlags, go_bool, go_duration, go_port, go_uint};

const INIT_HELP: &str = "For a machine with Quorate's systemd unit. It adds a file to the configuration, starts the agent, and prints\n\
    the commands for the other machines. On a server of an open cluster, it secures that cluster. Without\n\
    systemd, run quorate agent -server -init.\n\n\
    Example: sudo quorate cluster init";

const JOIN_HELP: &str = "For a machine with Quorate's systemd unit. The token decides whether it becomes a server, a client agent,\n\
    or the first server of a new datacenter. Without systemd, run quorate agent -retry-join=ADDRESS -join-token=TOKEN.\n\n\
    Example: sudo quorate cluster join -join-token=$TOKEN 10.0.0.1";

const APP_TOKEN_HELP: &str = "The token may register the service NAME and its sidecar, discover all services, use sessions, and write\n\
    the keys under NAME/ and service/NAME/. Its keys and sessions are in the policy app-NAME, which you can change.\n\n\
    Example: quorate cluster app-token web";

/// What to do with a cluster that is joined with tokens.
#[derive(Debug, Subcommand)]
pub(crate) enum ClusterCommand {
    /// Prints a new ACL token for an application.
    #[command(after_help = APP_TOKEN_HELP, override_usage = "quorate cluster app-token [OPTIONS] NAME")]
    AppToken(BareFlags),
    /// Makes this machine the first server of a new cluster, with TLS, a gossip key and ACLs that deny.
    #[command(after_help = INIT_HELP)]
    Init(ClusterInitFlags),
    /// Makes this machine join a cluster.
    #[command(after_help = JOIN_HELP, override_usage = "quorate cluster join [OPTIONS] ADDRESS...")]
    Join(ClusterJoinFlags),
    /// Shuts a node out at once, and replaces the keys that it knows.
    #[command(after_help = "Example: quorate cluster remove node7")]
    #[command(override_usage = "quorate cluster remove [OPTIONS] NODE")]
    Remove(BareFlags),
    /// Replaces the CA and the gossip key on all nodes, without an outage.
    #[command(after_help = "Example: quorate cluster rotate")]
    Rotate(HttpFlags),
    /// Prints the secrets for a cluster that doesn't exist yet, so that its machines can start unattended.
    #[command(after_help = "Example: quorate cluster secrets >secrets.env")]
    Secrets,
    /// Lists the nodes that have joined, and the join tokens.
    #[command(after_help = "Example: quorate cluster status")]
    Status(HttpFlags),
    /// Creates and revokes join tokens.
    #[command(subcommand, after_help = "Example: quorate cluster token create")]
    Token(JoinTokenCommand),
}

/// What to do with join tokens.
#[derive(Debug, Subcommand)]
pub(crate) enum JoinTokenCommand {
    /// Creates a join token, and prints the command that uses it.
    #[command(after_help = "Example: quorate cluster token create -server")]
    Create(JoinTokenFlags),
    /// Revokes a join token. The nodes that have used it stay.
    #[command(after_help = "Example: quorate cluster token revoke 5f0c7a52-1b0e-4c1a-9d3e-8a6b2f4d7c90")]
    #[command(override_usage = "quorate cluster token revoke [OPTIONS] ID|TOKEN")]
    Revoke(BareFlags),
}

/// How to set up this machine's agent.
#[derive(Debug, Args)]
pub(crate) struct MachineFlags {
    /// The address for traffic between nodes; default all, with a private one advertised.
    #[arg(long, value_name = "ADDRESS")]
    pub(crate) bind: Option<String>,
    /// The directory of the agent's configuration.
    #[arg(long, default_value = "/etc/quorate", value_name = "DIRECTORY")]
    pub(crate) config_dir: PathBuf,
    /// The datacenter's name; default dc1.
    #[arg(long, value_name = "NAME")]
    pub(crate) datacenter: Option<String>,
    /// The node's name; default the host name.
    #[arg(long, value_name = "NAME")]
    pub(crate) node: Option<String>,
    /// The port on which servers listen for other nodes; default 8300.
    #[arg(long, value_parser = go_port, value_name = "PORT")]
    pub(crate) server_port: Option<u16>,
    /// The agent's systemd unit.
    #[arg(long, default_value = "quorate", value_name = "NAME")]
    pub(crate) unit: String,
}

#[derive(Debug, Args)]
pub(crate) struct ClusterInitFlags {
    /// How many servers there are to be.
    #[arg(long, default_value = "3", value_parser = go_uint, value_name = "NUMBER")]
    pub(crate) servers: u64,
    #[command(flatten)]
    pub(crate) machine: MachineFlags,
}

#[derive(Debug, Args)]
pub(crate) struct ClusterJoinFlags {
    /// The join token; default QUORATE_JOIN_TOKEN.
    #[arg(long, value_name = "TOKEN")]
    pub(crate) join_token: Option<String>,
    #[command(flatten)]
    pub(crate) machine: MachineFlags,
    /// The servers, each HOST[:PORT] of its gossip.
    #[arg(value_name = "ADDRESS")]
    pub(crate) arguments: Vec<String>,
}

#[derive(Debug, Args)]
pub(crate) struct JoinTokenFlags {
    /// Make a token for the first server of a new datacenter with this name.
    #[arg(long, value_name = "NAME")]
    pub(crate) new_datacenter: Option<String>,
    /// Print only the token.
    #[arg(long, value_parser = go_bool, value_name = "BOOL")]
    pub(crate) quiet: Option<bool>,
    /// Make a token for servers, instead of client agents.
    #[arg(long, value_parser = go_bool, value_name = "BOOL")]
    pub(crate) server: Option<bool>,
    /// How long it lasts; default 1h.
    #[arg(long, value_parser = go_duration, value_name = "DURATION")]
    pub(crate) ttl: Option<GoDuration>,
    /// How many nodes may use it; default one server, or any number of client agents.
    #[arg(long, value_parser = go_uint, value_name = "NUMBER")]
    pub(crate) uses: Option<u64>,
    #[command(flatten)]
    pub(crate) http: HttpFlags,
}
