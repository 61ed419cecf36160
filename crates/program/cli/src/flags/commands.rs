//! The flags of the commands that talk to an agent, except `kv` and `snapshot`.

use std::ffi::OsString;
use std::path::PathBuf;

use clap::{Args, Subcommand};

use quorate_base::duration::GoDuration;

use super::{AgentFlags, HttpFlags, TlsFlags, go_bool, go_duration, go_int, go_port, key_value};

/// What to list from the catalog.
#[derive(Debug, Subcommand)]
pub(crate) enum CatalogCommand {
    /// Lists the datacenters.
    #[command(after_help = "Example: quorate catalog datacenters")]
    Datacenters(BareFlags),
    /// Lists the nodes.
    #[command(after_help = "Example: quorate catalog nodes -service=web -detailed")]
    Nodes(CatalogNodesFlags),
    /// Lists the services.
    #[command(after_help = "Example: quorate catalog services -tags")]
    Services(CatalogServicesFlags),
}

/// What to do with the agent's services.
#[derive(Debug, Subcommand)]
pub(crate) enum ServicesCommand {
    /// Registers the services defined in configuration files, or one defined by flags.
    #[command(after_help = "Examples: quorate services register web.hcl\n          \
        quorate services register -name=web -port=80 -tag=v1")]
    #[command(override_usage = "quorate services register [OPTIONS] [FILE...]")]
    Register(ServicesRegisterFlags),
    /// Deregisters the services defined in configuration files, or the one with -id.
    #[command(after_help = "Example: quorate services deregister -id=web")]
    #[command(override_usage = "quorate services deregister [OPTIONS] [FILE...]")]
    Deregister(ServicesDeregisterFlags),
}

/// A command without flags of its own.
#[derive(Debug, Args)]
pub(crate) struct BareFlags {
    #[command(flatten)]
    pub(crate) http: HttpFlags,
    /// Most commands take none.
    #[arg(hide = true)]
    pub(crate) arguments: Vec<OsString>,
}

#[derive(Debug, Args)]
pub(crate) struct CatalogNodesFlags {
    /// Print full IDs, tagged addresses and metadata.
    #[arg(long, value_parser = go_bool, value_name = "BOOL")]
    pub(crate) detailed: Option<bool>,
    /// Only nodes that match this filter expression.
    #[arg(long, default_value = "", hide_default_value = true)]
    pub(crate) filter: String,
    /// Sort by round-trip time from this node; _agent for the agent's own.
    #[arg(long, default_value = "", hide_default_value = true, value_name = "NODE")]
    pub(crate) near: String,
    /// Only nodes with this metadata; may be repeated.
    #[arg(long, value_parser = key_value, value_name = "KEY=VALUE")]
    pub(crate) node_meta: Vec<(String, String)>,
    /// Only nodes that run this service.
    #[arg(long, default_value = "", hide_default_value = true)]
    pub(crate) service: String,
    #[command(flatten)]
    pub(crate) agent: AgentFlags,
    /// It takes none.
    #[arg(hide = true)]
    pub(crate) arguments: Vec<OsString>,
}

#[derive(Debug, Args)]
pub(crate) struct CatalogServicesFlags {
    /// Only services of this node, by name or ID.
    #[arg(long, default_value = "", hide_default_value = true)]
    pub(crate) node: String,
    /// Only services on nodes with this metadata; may be repeated.
    #[arg(long, value_parser = key_value, value_name = "KEY=VALUE")]
    pub(crate) node_meta: Vec<(String, String)>,
    /// Print each service's tags as well.
    #[arg(long, value_parser = go_bool, value_name = "BOOL")]
    pub(crate) tags: Option<bool>,
    #[command(flatten)]
    pub(crate) agent: AgentFlags,
    /// It takes none.
    #[arg(hide = true)]
    pub(crate) arguments: Vec<OsString>,
}

#[derive(Debug, Args)]
pub(crate) struct MembersFlags {
    /// Print all tags of each member.
    #[arg(long, value_parser = go_bool, value_name = "BOOL")]
    pub(crate) detailed: Option<bool>,
    /// Only members that match this filter expression.
    #[arg(long, value_name = "EXPRESSION")]
    pub(crate) filter: Option<String>,
    /// Only members of this network segment; _all for all.
    #[arg(long, default_value = "_all")]
    pub(crate) segment: String,
    /// Only members whose status matches this regular expression.
    #[arg(long, default_value = ".*", value_name = "PATTERN")]
    pub(crate) status: String,
    /// List the servers of all datacenters.
    #[arg(long, value_parser = go_bool, value_name = "BOOL")]
    pub(crate) wan: Option<bool>,
    #[command(flatten)]
    pub(crate) http: HttpFlags,
}

#[derive(Debug, Args)]
pub(crate) struct ServicesRegisterFlags {
    /// The service's address.
    #[arg(long, default_value = "", hide_default_value = true)]
    pub(crate) address: String,
    /// The service's ID; default its name.
    #[arg(long, default_value = "", hide_default_value = true)]
    pub(crate) id: String,
    /// The kind of service, such as connect-proxy.
    #[arg(long, default_value = "", hide_default_value = true)]
    pub(crate) kind: String,
    /// Metadata for the service; may be repeated.
    #[arg(long, value_parser = key_value, value_name = "KEY=VALUE")]
    pub(crate) meta: Vec<(String, String)>,
    /// The service's name.
    #[arg(long, default_value = "", hide_default_value = true)]
    pub(crate) name: String,
    /// The service's port.
    #[arg(long, default_value = "0", hide_default_value = true, value_parser = go_port)]
    pub(crate) port: u16,
    /// The path of the service's Unix socket.
    #[arg(long, default_value = "", hide_default_value = true, value_name = "PATH")]
    pub(crate) socket: String,
    /// A tag; may be repeated.
    #[arg(long)]
    pub(crate) tag: Vec<String>,
    /// A tagged address, such as lan=10.0.0.1:80; may be repeated.
    #[arg(long, value_parser = key_value, value_name = "TAG=ADDRESS:PORT")]
    pub(crate) tagged_address: Vec<(String, String)>,
    #[command(flatten)]
    pub(crate) agent: AgentFlags,
    /// Configuration files that define services.
    #[arg(value_name = "FILE")]
    pub(crate) arguments: Vec<PathBuf>,
}

#[derive(Debug, Args)]
pub(crate) struct ServicesDeregisterFlags {
    /// The ID of the service.
    #[arg(long, default_value = "", hide_default_value = true)]
    pub(crate) id: String,
    #[command(flatten)]
    pub(crate) agent: AgentFlags,
    /// Configuration files that define services.
    #[arg(value_name = "FILE")]
    pub(crate) arguments: Vec<PathBuf>,
}

#[derive(Debug, Args)]
pub(crate) struct EventFlags {
    /// The event's name.
    #[arg(long, default_value = "", hide_default_value = true)]
    pub(crate) name: String,
    /// Only for nodes whose name matches this regular expression.
    #[arg(long, default_value = "", hide_default_value = true, value_name = "PATTERN")]
    pub(crate) node: String,
    /// Only for nodes that run a service whose name matches this regular expression.
    #[arg(long, default_value = "", hide_default_value = true, value_name = "PATTERN")]
    pub(crate) service: String,
    /// With -service: only if one of its tags matches this regular expression.
    #[arg(long, default_value = "", hide_default_value = true, value_name = "PATTERN")]
    pub(crate) tag: String,
    #[command(flatten)]
    pub(crate) http: HttpFlags,
    /// The event's payload.
    #[arg(value_name = "PAYLOAD")]
    pub(crate) arguments: Vec<OsString>,
}

#[derive(Debug, Args)]
pub(crate) struct ExecFlags {
    /// Only on nodes whose name matches this regular expression.
    #[arg(long, default_value = "", hide_default_value = true, value_name = "PATTERN")]
    pub(crate) node: String,
    /// The prefix of the keys through which agents get the command and send its output.
    #[arg(long, default_value = "_rexec")]
    pub(crate) prefix: String,
    /// Only on nodes that run a service whose name matches this regular expression.
    #[arg(long, default_value = "", hide_default_value = true, value_name = "PATTERN")]
    pub(crate) service: String,
    /// Run the command in a shell (SHELL, else sh); default true.
    #[arg(long, value_parser = go_bool, value_name = "BOOL")]
    pub(crate) shell: Option<bool>,
    /// With -service: only if one of its tags matches this regular expression.
    #[arg(long, default_value = "", hide_default_value = true, value_name = "PATTERN")]
    pub(crate) tag: String,
    /// Print each step.
    #[arg(long, value_parser = go_bool, value_name = "BOOL")]
    pub(crate) verbose: Option<bool>,
    /// How long to wait for the next answer.
    #[arg(long, default_value = "2s", value_parser = go_duration, value_name = "DURATION")]
    pub(crate) wait: GoDuration,
    /// How long all servers have to learn of the command before agents ask for it.
    #[arg(long, default_value = "200ms", value_parser = go_duration, value_name = "DURATION")]
    pub(crate) wait_repl: GoDuration,
    #[command(flatten)]
    pub(crate) http: HttpFlags,
    /// The command, or - for a script on standard input.
    #[arg(value_name = "COMMAND")]
    pub(crate) arguments: Vec<OsString>,
}

#[derive(Debug, Args)]
pub(crate) struct KeyringFlags {
    /// Give all members this key, so that they can read what is encrypted with it.
    #[arg(long, default_value = "", hide_default_value = true, value_name = "KEY")]
    pub(crate) install: String,
    /// List all keys.
    #[arg(long, value_parser = go_bool, value_name = "BOOL")]
    pub(crate) list: Option<bool>,
    /// List the keys that encrypt.
    #[arg(long, value_parser = go_bool, value_name = "BOOL")]
    pub(crate) list_primary: Option<bool>,
    /// With -list: ask only the local datacenter.
    #[arg(long, value_parser = go_bool, value_name = "BOOL")]
    pub(crate) local_only: Option<bool>,
    /// How many other members pass on each answer, in case that the direct way fails; at most 5.
    #[arg(long, default_value = "0", value_parser = go_int, value_name = "NUMBER")]
    pub(crate) relay_factor: i64,
    /// Have all members forget this key. It must not be the one that encrypts.
    #[arg(long, default_value = "", hide_default_value = true, value_name = "KEY")]
    pub(crate) remove: String,
    /// Have all members encrypt with this key, which must be installed.
    #[arg(long, default_value = "", hide_default_value = true, value_name = "KEY")]
    pub(crate) r#use: String,
    #[command(flatten)]
    pub(crate) http: HttpFlags,
}

#[derive(Debug, Args)]
pub(crate) struct LockFlags {
    /// Exit with code 2 if the command fails; default true. A lost lock always gives that code.
    #[arg(long, value_parser = go_bool, value_name = "BOOL")]
    pub(crate) child_exit_code: Option<bool>,
    /// How many failed checks of the lock to retry, one per second, before treating the lock as lost. Each adds
    /// a second to the lock delay, up to 60 s.
    #[arg(long, default_value = "3", value_parser = go_int, value_name = "NUMBER")]
    pub(crate) monitor_retry: i64,
    /// How many may hold the lock at the same time.
    #[arg(long, default_value = "1", value_parser = go_int, value_name = "NUMBER")]
    pub(crate) n: i64,
    /// The session's name; default one that contains the prefix.
    #[arg(long, default_value = "", hide_default_value = true)]
    pub(crate) name: String,
    /// Pass standard input to the command.
    #[arg(long, value_parser = go_bool, value_name = "BOOL")]
    pub(crate) pass_stdin: Option<bool>,
    /// Run the command in a shell (SHELL, else sh); default true.
    #[arg(long, value_parser = go_bool, value_name = "BOOL")]
    pub(crate) shell: Option<bool>,
    /// How long to wait for the lock; default 0, which waits forever.
    #[arg(long, value_parser = go_duration, value_name = "DURATION")]
    pub(crate) timeout: Option<GoDuration>,
    /// The old name of -timeout.
    #[arg(long = "try", value_parser = go_duration, value_name = "DURATION", hide = true)]
    pub(crate) old_timeout: Option<GoDuration>,
    /// Print each step.
    #[arg(long, value_parser = go_bool, value_name = "BOOL")]
    pub(crate) verbose: Option<bool>,
    #[command(flatten)]
    pub(crate) http: HttpFlags,
    /// The key prefix for the lock, and the command.
    #[arg(value_name = "PREFIX COMMAND")]
    pub(crate) arguments: Vec<OsString>,
}

#[derive(Debug, Args)]
pub(crate) struct WatchFlags {
    /// With -type=services, nodes, service or checks: only entries that match this filter expression.
    #[arg(long, default_value = "", hide_default_value = true, value_name = "EXPRESSION")]
    pub(crate) filter: String,
    /// With -type=key: the key.
    #[arg(long, default_value = "", hide_default_value = true)]
    pub(crate) key: String,
    /// With -type=event: only events with this name.
    #[arg(long, default_value = "", hide_default_value = true)]
    pub(crate) name: String,
    /// With -type=service: only instances that pass all checks.
    #[arg(long, value_parser = go_bool, value_name = "BOOL")]
    pub(crate) passingonly: Option<bool>,
    /// With -type=keyprefix: the prefix.
    #[arg(long, default_value = "", hide_default_value = true)]
    pub(crate) prefix: String,
    /// With -type=service or -type=checks: the service.
    #[arg(long, default_value = "", hide_default_value = true)]
    pub(crate) service: String,
    /// Run the command in a shell (SHELL, else sh); default true.
    #[arg(long, value_parser = go_bool, value_name = "BOOL")]
    pub(crate) shell: Option<bool>,
    /// With -type=checks: only checks with this status.
    #[arg(long, default_value = "", hide_default_value = true)]
    pub(crate) state: String,
    /// With -type=service: only instances with this tag; may be repeated.
    #[arg(long)]
    pub(crate) tag: Vec<String>,
    /// What to watch: key, keyprefix, services, nodes, service, checks or event.
    #[arg(long = "type", default_value = "", hide_default_value = true, value_name = "TYPE")]
    pub(crate) kind: String,
    #[command(flatten)]
    pub(crate) http: HttpFlags,
    /// The command to run; it gets the data as JSON on standard input.
    #[arg(value_name = "COMMAND")]
    pub(crate) arguments: Vec<OsString>,
}

#[derive(Debug, Args)]
pub(crate) struct MaintFlags {
    /// End maintenance mode.
    #[arg(long, value_parser = go_bool, value_name = "BOOL")]
    pub(crate) disable: Option<bool>,
    /// Start maintenance mode.
    #[arg(long, value_parser = go_bool, value_name = "BOOL")]
    pub(crate) enable: Option<bool>,
    /// The reason, for other operators.
    #[arg(long, default_value = "", hide_default_value = true)]
    pub(crate) reason: String,
    /// The ID of the service; default the whole node.
    #[arg(long, default_value = "", hide_default_value = true, value_name = "ID")]
    pub(crate) service: String,
    #[command(flatten)]
    pub(crate) http: HttpFlags,
}

#[derive(Debug, Args)]
pub(crate) struct MonitorFlags {
    /// Print JSON.
    #[arg(long, value_parser = go_bool, value_name = "BOOL")]
    pub(crate) log_json: Option<bool>,
    /// The lowest level to print: TRACE, DEBUG, INFO, WARN or ERR.
    #[arg(long, default_value = "INFO", value_name = "LEVEL")]
    pub(crate) log_level: String,
    #[command(flatten)]
    pub(crate) http: HttpFlags,
}

#[derive(Debug, Args)]
pub(crate) struct JoinFlags {
    /// Join the servers of other datacenters.
    #[arg(long, value_parser = go_bool, value_name = "BOOL")]
    pub(crate) wan: Option<bool>,
    #[command(flatten)]
    pub(crate) http: HttpFlags,
    /// Addresses of cluster members.
    #[arg(value_name = "ADDRESS")]
    pub(crate) arguments: Vec<String>,
}

#[derive(Debug, Args)]
pub(crate) struct ForceLeaveFlags {
    /// Remove the member completely.
    #[arg(long, value_parser = go_bool, value_name = "BOOL")]
    pub(crate) prune: Option<bool>,
    /// Remove it from the WAN pool only.
    #[arg(long, value_parser = go_bool, value_name = "BOOL")]
    pub(crate) wan: Option<bool>,
    #[command(flatten)]
    pub(crate) http: HttpFlags,
    /// The member's name.
    #[arg(value_name = "NAME")]
    pub(crate) arguments: Vec<String>,
}

#[derive(Debug, Args)]
pub(crate) struct RttFlags {
    /// Compare servers, also of different datacenters. Names then have the form NODE.DATACENTER.
    #[arg(long, value_parser = go_bool, value_name = "BOOL")]
    pub(crate) wan: Option<bool>,
    #[command(flatten)]
    pub(crate) http: HttpFlags,
    /// The nodes' names; the second is by default the agent's own.
    #[arg(value_name = "NODE")]
    pub(crate) arguments: Vec<String>,
}

#[derive(Debug, Args)]
pub(crate) struct ValidateFlags {
    /// The format of all files, hcl or json, whatever their names.
    #[arg(long, value_name = "FORMAT")]
    pub(crate) config_format: Option<String>,
    /// The value you pass to `agent`, if any.
    #[arg(long, value_parser = go_bool, value_name = "BOOL")]
    pub(crate) dev: Option<bool>,
    /// The value you pass to `agent`, if any.
    #[arg(long, value_parser = go_bool, value_name = "BOOL")]
    pub(crate) server: Option<bool>,
    /// The value you pass to `agent`, if any.
    #[arg(long, value_parser = go_int, value_name = "NUMBER")]
    pub(crate) bootstrap_expect: Option<i64>,
    /// The value you pass to `agent`, if any.
    #[arg(long, value_name = "PATH")]
    pub(crate) data_dir: Option<String>,
    /// The value you pass to `agent`, if any.
    #[arg(long, value_name = "HCL")]
    pub(crate) hcl: Vec<String>,
    /// Print nothing if the files are valid.
    #[arg(long, value_parser = go_bool, value_name = "BOOL")]
    pub(crate) quiet: Option<bool>,
    /// Configuration files and directories.
    #[arg(value_name = "PATH")]
    pub(crate) arguments: Vec<PathBuf>,
}

#[derive(Debug, Args)]
pub(crate) struct CompletionFlags {
    /// bash, zsh or fish.
    #[arg(value_name = "SHELL")]
    pub(crate) arguments: Vec<String>,
}

#[derive(Debug, Args)]
pub(crate) struct ManFlags {
    /// Where to write them. It is created if it doesn't exist.
    #[arg(value_name = "DIRECTORY")]
    pub(crate) arguments: Vec<OsString>,
}

/// The end of the help of `import`.
pub(super) const IMPORT_HELP: &str = "Example: quorate import http://old-consul:8500\n\n\
    You can run it again. Entries that are already here are skipped if they are equal. If they differ, they are kept,\n\
    unless you set -overwrite. The summary lists what can't be copied, such as ACL tokens and the old agent's own services.";

#[derive(Debug, Args)]
pub(crate) struct ImportFlags {
    /// The address of the agent to copy to: HOST:PORT, http://, https:// or unix://PATH; default CONSUL_HTTP_ADDR, else
    /// 127.0.0.1:8500.
    #[arg(long, value_name = "ADDRESS")]
    pub(crate) http_addr: Option<String>,
    /// The ACL token for the old Consul; default CONSUL_HTTP_TOKEN.
    #[arg(long)]
    pub(crate) token: Option<String>,
    /// A file that contains the ACL token for the old Consul; default CONSUL_HTTP_TOKEN_FILE.
    #[arg(long, value_name = "FILE")]
    pub(crate) token_file: Option<String>,
    /// The ACL token for the agent to copy to; default none.
    #[arg(long, value_name = "TOKEN")]
    pub(crate) to_token: Option<String>,
    /// A file that contains that token.
    #[arg(long, value_name = "FILE")]
    pub(crate) to_token_file: Option<String>,
    /// The datacenter to copy from; default the old agent's.
    #[arg(long)]
    pub(crate) datacenter: Option<String>,
    /// Only keys under this prefix, and no services or checks.
    #[arg(long)]
    pub(crate) prefix: Option<String>,
    /// Replace entries that differ here with those of the old Consul.
    #[arg(long, value_parser = go_bool, value_name = "BOOL")]
    pub(crate) overwrite: Option<bool>,
    /// Print what would be copied, but write nothing.
    #[arg(long, value_parser = go_bool, value_name = "BOOL")]
    pub(crate) dry_run: Option<bool>,
    // For both connections.
    #[command(flatten)]
    pub(crate) tls: TlsFlags,
    /// The old Consul's address.
    #[arg(value_name = "URL")]
    pub(crate) arguments: Vec<String>,
}
