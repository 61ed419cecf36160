//! The flags of `migrate`.

use std::ffi::OsString;
use std::net::SocketAddr;

use clap::{Args, Subcommand};
use quorate_base::duration::GoDuration;
use quorate_base::network::without_node_name;

use super::{HttpFlags, go_bool, go_duration};

/// What to know before running it.
pub(super) const MIGRATE_HELP: &str = "Example: quorate migrate check -http-addr=10.0.0.11:8500\n\n\
    Run host on each client agent's machine, and server-config on one of Consul's servers. Then run rehearse, \
    check, switch and finish against one of Quorate's servers, with a management token.";

const HOST_HELP: &str = "Example: quorate migrate host -dry-run\n\n\
    Run it as root on the agent's machine. With ACLs, it needs a token that may write the agent and read its node, \
    sessions and services. If a step fails, it restores the old agent. If it is killed, run it again.";

const SWITCH_HELP: &str = "Example: quorate migrate switch -stop-command='./stop-consul \"$MIGRATE_LOCK_OUT\"'\n\n\
    If it fails or is killed, run it again. Don't start a Consul server that it has stopped, except after `migrate abort`.";

/// A step of the move between Consul's servers and Quorate's.
#[derive(Debug, Subcommand)]
pub(crate) enum MigrateCommand {
    /// Calls off an unfinished move.
    #[command(after_help = "Example: quorate migrate abort")]
    Abort(MigrateFlags),
    /// Moves the cluster to empty Consul servers, with all that was written since the switch.
    #[command(after_help = "Example: quorate migrate back")]
    Back(MoveFlags),
    /// Says what is in the way of the next move and what it would lose.
    #[command(after_help = "Example: quorate migrate check -settings-addr={ip}:8500")]
    Check(CheckFlags),
    /// Gives up the way back for good, and makes this an ordinary cluster of Quorate.
    #[command(after_help = "Example: quorate migrate finish")]
    Finish(MigrateFlags),
    /// Replaces the Consul client agent of this machine's systemd unit with Quorate's, and keeps its locks.
    #[command(after_help = HOST_HELP)]
    Host(HostFlags),
    /// Undoes `migrate host`, with all that was registered since.
    #[command(after_help = "Example: quorate migrate host-back")]
    HostBack(HostFlags),
    /// Copies Consul's state to the waiting servers, times that, compares their answers, and checks the way back.
    #[command(after_help = "Example: quorate migrate rehearse -compare-addr=10.0.0.1:8500")]
    Rehearse(RehearseFlags),
    /// Prints the configuration of Quorate's servers, made from that of the Consul server on this machine.
    #[command(after_help = "Example: quorate migrate server-config >migrate.json")]
    ServerConfig(ServerConfigFlags),
    /// Prints which servers are in use, and what each member is doing.
    #[command(after_help = "Example: quorate migrate status")]
    Status(MigrateFlags),
    /// Stops Consul's servers, and moves the cluster to Quorate's.
    #[command(after_help = SWITCH_HELP)]
    Switch(SwitchFlags),
}

#[derive(Debug, Args)]
pub(crate) struct MigrateFlags {
    /// For the way back with `allow_consul_agents`: the gossip address of one of Consul's empty servers, which wait in a
    /// pool of their own.
    #[arg(long, value_parser = gossip_address, value_name = "IP:PORT")]
    pub(crate) join: Option<SocketAddr>,
    #[command(flatten)]
    pub(crate) http: HttpFlags,
    #[arg(hide = true)]
    pub(crate) arguments: Vec<OsString>,
}

#[derive(Debug, Args)]
pub(crate) struct RehearseFlags {
    /// The HTTP address of one of Consul's servers, or of a client agent, whose answers are compared. Required.
    #[arg(long, value_name = "ADDRESS")]
    pub(crate) compare_addr: Option<String>,
    /// The HTTP address of a new `consul agent -dev`, in which the way back is tried. It gets all data, and all secrets.
    #[arg(long, value_name = "ADDRESS")]
    pub(crate) back_addr: Option<String>,
    #[command(flatten)]
    pub(crate) rest: MigrateFlags,
}

#[derive(Debug, Args)]
pub(crate) struct LossFlags {
    /// Accept the loss with this id, which the command prints; may be repeated.
    #[arg(long, value_name = "ID")]
    pub(crate) accept_loss: Vec<String>,
}

#[derive(Debug, Args)]
pub(crate) struct UnitFlags {
    /// The systemd unit that runs the agent.
    #[arg(long, default_value = "consul.service", value_name = "NAME")]
    pub(crate) unit: String,
    #[command(flatten)]
    pub(crate) http: HttpFlags,
    #[arg(hide = true)]
    pub(crate) arguments: Vec<OsString>,
}

#[derive(Debug, Args)]
pub(crate) struct HostFlags {
    /// Print the plan, and change nothing.
    #[arg(long, value_parser = go_bool, value_name = "BOOL")]
    pub(crate) dry_run: Option<bool>,
    /// How long the new agent may take to start and to reach its servers.
    #[arg(long, default_value = "30s", value_parser = go_duration, value_name = "DURATION")]
    pub(crate) timeout: GoDuration,
    #[command(flatten)]
    pub(crate) losses: LossFlags,
    #[command(flatten)]
    pub(crate) rest: UnitFlags,
}

#[derive(Debug, Args)]
pub(crate) struct ServerConfigFlags {
    /// How many servers of Quorate there will be.
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u8).range(1..), value_name = "NUMBER")]
    pub(crate) servers: u8,
    #[command(flatten)]
    pub(crate) rest: UnitFlags,
}

#[derive(Debug, Args)]
pub(crate) struct CheckFlags {
    /// The HTTP address of a server of either kind, whose settings are compared; may be repeated. With {ip} in place of the
    /// host, it names every server. The token is sent there.
    #[arg(long, value_name = "ADDRESS")]
    pub(crate) settings_addr: Vec<String>,
    #[command(flatten)]
    pub(crate) losses: LossFlags,
    #[command(flatten)]
    pub(crate) rest: MigrateFlags,
}

#[derive(Debug, Args)]
pub(crate) struct MoveFlags {
    /// How long the copy, or the steps before it, may take until the servers call the move off; 1s to 10m.
    #[arg(long, default_value = "30s", value_parser = go_duration, value_name = "DURATION")]
    pub(crate) timeout: GoDuration,
    #[command(flatten)]
    pub(crate) rest: CheckFlags,
}

#[derive(Debug, Args)]
pub(crate) struct SwitchFlags {
    /// A shell command that stops the Consul server $MIGRATE_NODE at the IP address $MIGRATE_HOST, and keeps it from
    /// restarting by running the shell command $MIGRATE_LOCK_OUT there. It must not make the server leave, and must succeed if it has stopped already. Required.
    #[arg(long, value_name = "COMMAND")]
    pub(crate) stop_command: Option<String>,
    #[command(flatten)]
    pub(crate) rest: MoveFlags,
}

fn gossip_address(text: &str) -> Result<SocketAddr, &'static str> {
    without_node_name(text).parse().map_err(|_| "expected an IP address with a gossip port, such as 10.0.0.1:8311")
}
