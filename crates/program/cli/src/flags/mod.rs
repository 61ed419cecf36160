//! The command line as it was typed. Nothing is opened, read or asked here; `config` and `command` interpret it.
//!
//! The grammar is that of Go's flags, which scripts for Consul are written in: `-flag value`, `-flag=value`, `--flag`,
//! `-switch`, `-switch=false`; flags come before arguments; if a flag is repeated, the last one wins. [`go_style`] rewrites it
//! to what clap parses, which has the definitions and prints the help. [`rules`] refuses the flags that would have no effect.

mod acl;
mod agent;
mod cluster;
mod commands;
mod connect;
mod connect_ca;
mod datacenters;
mod debug;
mod demo;
mod doctor;
mod entries;
mod envoy;
mod explain;
mod failover;
mod go_style;
mod grid;
mod history;
mod login;
#[cfg(feature = "consul")]
mod migrate;
mod operator;
mod proxy;
mod redirect;
mod restore;
mod rules;
mod snapshot_agent;
mod tls;
mod values;

use std::ffi::{OsStr, OsString};
use std::path::Path;

use clap::{Args, CommandFactory, FromArgMatches, Parser, Subcommand};

pub(crate) use self::acl::*;
use self::agent::StartFlags;
pub(crate) use self::cluster::*;
pub(crate) use self::commands::*;
pub(crate) use self::connect::*;
pub(crate) use self::connect_ca::*;
pub(crate) use self::datacenters::*;
pub(crate) use self::debug::DebugFlags;
pub(crate) use self::demo::DemoFlags;
pub(crate) use self::doctor::DoctorFlags;
pub(crate) use self::entries::*;
pub(crate) use self::envoy::{EnvoyFlags, GatewayFlags};
pub(crate) use self::explain::*;
pub(crate) use self::failover::*;
use self::go_style::Rewritten;
pub(crate) use self::go_style::{Misuse, is_switch, names};
pub(crate) use self::grid::*;
pub(crate) use self::history::*;
pub(crate) use self::login::*;
#[cfg(feature = "consul")]
pub(crate) use self::migrate::*;
pub(crate) use self::operator::*;
pub(crate) use self::proxy::ProxyFlags;
pub(crate) use self::redirect::RedirectFlags;
pub(crate) use self::restore::*;
pub(crate) use self::snapshot_agent::SnapshotAgentFlags;
pub(crate) use self::tls::*;
pub(crate) use self::values::{go_bool, go_count, go_duration, go_int, go_port, go_uint, key_value};

/// Service discovery, health checks, a key/value store and locks.
#[derive(Debug, Parser)]
#[command(name = "quorate", disable_help_subcommand = true)]
#[command(after_help = "Example: quorate agent -dev")]
struct Root {
    #[command(subcommand)]
    command: Command,
}

/// What to do.
#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Runs an agent.
    Agent(StartFlags),
    /// Reads, writes and deletes keys.
    #[command(subcommand, after_help = "Example: quorate kv put config/limit 5")]
    Kv(KvCommand),
    /// Saves, restores and inspects snapshots of the servers' state.
    #[command(subcommand, after_help = "Example: quorate snapshot save backup.snap")]
    Snapshot(SnapshotCommand),
    /// Tools for cluster operators.
    #[command(subcommand, after_help = "Example: quorate operator raft list-peers")]
    Operator(OperatorCommand),
    /// Manages who may do what: tokens, policies, roles and auth methods.
    #[command(subcommand, after_help = "Example: quorate acl bootstrap")]
    Acl(Box<AclCommand>),
    /// Lists datacenters, nodes and services.
    #[command(subcommand, after_help = "Example: quorate catalog services")]
    Catalog(CatalogCommand),
    /// Makes a secure cluster, and manages who belongs to it.
    #[command(subcommand, after_help = "Example: sudo quorate cluster init")]
    Cluster(ClusterCommand),
    /// Prints a completion script for your shell.
    #[command(after_help = "Example: source <(quorate completion bash)")]
    #[command(override_usage = "quorate completion bash|zsh|fish")]
    Completion(CompletionFlags),
    /// Writes, reads and deletes config entries.
    #[command(subcommand, after_help = "Example: quorate config write web.hcl")]
    Config(ConfigCommand),
    /// Works with service identities.
    #[command(subcommand, after_help = "Example: quorate connect proxy -sidecar-for=web")]
    Connect(ConnectCommand),
    /// Records the agent's metrics, log, host, configuration and members in an archive.
    #[command(after_help = debug::DEBUG_HELP)]
    Debug(DebugFlags),
    /// Runs two datacenters on this machine, for you to explore and break.
    #[command(after_help = "Example: quorate demo")]
    Demo(DemoFlags),
    /// Says what is wrong or risky in the cluster, worst first, and what to do about it.
    #[command(after_help = "Examples: quorate doctor\n          quorate doctor -format=json")]
    Doctor(DoctorFlags),
    /// Fires a custom event.
    #[command(
        after_help = "Events spread by gossip to the watches of other agents. They are not stored, and may be lost.\n\n\
        Example: quorate event -name=deploy 1609030"
    )]
    #[command(override_usage = "quorate event [OPTIONS] [PAYLOAD]")]
    Event(EventFlags),
    /// Runs a command on other agents, as far as they allow it (disable_remote_exec = false).
    #[command(after_help = "Examples: quorate exec -service=web uptime\n          quorate exec - <script.sh")]
    #[command(override_usage = "quorate exec [OPTIONS] -|COMMAND...")]
    Exec(ExecFlags),
    /// Says why an instance is not in DNS, or why a token may do something.
    #[command(subcommand, after_help = "Example: quorate explain dns web")]
    Explain(ExplainCommand),
    /// Shows and changes MySQL and MariaDB topologies, with the commands of orchestrator-client.
    #[command(after_help = failover_help())]
    #[command(override_usage = "quorate failover COMMAND [OPTIONS]")]
    Failover(Box<FailoverFlags>),
    /// Marks a failed member as left.
    #[command(
        after_help = "Use it for a machine that won't return. Its services leave the catalog, and a server loses its vote.\n\n\
        Example: quorate force-leave node7"
    )]
    #[command(override_usage = "quorate force-leave [OPTIONS] NAME")]
    ForceLeave(ForceLeaveFlags),
    /// Shows and changes the dataflows of quorate-grid that run in the cluster.
    #[command(subcommand, after_help = "Example: quorate grid status logs")]
    Grid(GridCommand),
    /// Copies keys, services and checks from a running Consul to the agent.
    #[command(after_help = IMPORT_HELP)]
    #[command(override_usage = "quorate import [OPTIONS] URL")]
    Import(ImportFlags),
    /// Prints runtime statistics of the agent.
    #[command(after_help = "Example: quorate info")]
    Info(BareFlags),
    /// Manages which services may connect to which.
    #[command(subcommand, after_help = "Example: quorate intention create web db")]
    Intention(IntentionCommand),
    /// Makes the agent join a cluster.
    #[command(after_help = "Example: quorate join 10.0.0.1")]
    #[command(override_usage = "quorate join [OPTIONS] ADDRESS...")]
    Join(JoinFlags),
    /// Prints a new key for gossip encryption.
    #[command(after_help = "Example: quorate keygen")]
    Keygen,
    /// Lists and changes the keys that encrypt gossip.
    #[command(after_help = "Examples: quorate keyring -list\n          quorate keyring -install=$(quorate keygen)")]
    Keyring(KeyringFlags),
    /// Makes the agent leave the cluster and shut down.
    #[command(
        after_help = "Its services leave the catalog, and its sessions end. A server also gives up its vote.\n\n\
        Example: quorate leave"
    )]
    Leave(BareFlags),
    /// Runs a command while holding a lock.
    #[command(
        after_help = "The lock is the key PREFIX/.lock. If it is lost, the command and all that it started are ended. If\n\
        this program is killed or frozen, the command is killed, and the lock is free again within 45 s. A\n\
        holder that can't write to the servers for 9 s ends its command, before anybody else can get the lock.\n\
        The lock ends with the command itself, even if that leaves a daemon running.\n\n\
        The command gets CONSUL_LOCK_HELD=true, and in QUORATE_FENCING_TOKEN a number that is higher than that\n\
        of any earlier holder in this cluster. Pass it to what you write to, in case this machine freezes.\n\
        Ctrl-Z has no effect.\n\n\
        The words of the command are joined and given to a shell, which splits them again. With -shell=false\n\
        they are passed as they are.\n\n\
        Examples: quorate lock service/backup/lead ./backup.sh\n          \
        quorate lock -n=3 service/batch/slots ./job.sh"
    )]
    #[command(override_usage = "quorate lock [OPTIONS] PREFIX COMMAND...")]
    Lock(LockFlags),
    /// Exchanges the credentials of a third party for a token.
    #[command(after_help = LOGIN_HELP)]
    Login(LoginFlags),
    /// Deletes a token that `login` created.
    #[command(after_help = "Example: quorate logout -token-file=token")]
    Logout(LogoutFlags),
    /// Puts the node or a service into maintenance mode, ends it, or shows what is in it.
    #[command(
        after_help = "Instances in maintenance count as critical, so DNS and queries for passing instances leave them out.\n\n\
        Example: quorate maint -enable -service=web -reason='new disk'"
    )]
    Maint(MaintFlags),
    /// Writes the man pages into a directory.
    #[command(after_help = "Example: quorate man ~/.local/share/man/man1")]
    #[command(override_usage = "quorate man DIRECTORY")]
    Man(ManFlags),
    /// Lists the members of the cluster.
    #[command(
        after_help = "The last column has each member's release of Quorate, and the commit that it was built from. Build\n\
        is the version of Consul's API that the member serves.\n\n\
        Example: quorate members -detailed"
    )]
    Members(MembersFlags),
    /// Moves a live cluster from Consul's servers to Quorate's, and back.
    #[command(subcommand, after_help = MIGRATE_HELP)]
    #[cfg(feature = "consul")]
    Migrate(MigrateCommand),
    /// Prints the agent's log as it is written.
    #[command(
        after_help = "The level is independent of the agent's own. A reader that is too slow misses lines, and a warning\n\
        says how many.\n\n\
        Example: quorate monitor -log-level=DEBUG"
    )]
    Monitor(MonitorFlags),
    /// Makes the agent reload its configuration, and prints which changes need a restart.
    #[command(after_help = "Example: quorate reload")]
    Reload(BareFlags),
    /// Estimates the round-trip time between two nodes.
    #[command(after_help = "Examples: quorate rtt node7\n          quorate rtt -wan node7.dc1 node1.dc2")]
    #[command(override_usage = "quorate rtt [OPTIONS] NODE [NODE]")]
    Rtt(RttFlags),
    /// Registers and deregisters services with the agent.
    #[command(subcommand, after_help = "Example: quorate services register web.hcl")]
    Services(ServicesCommand),
    /// Prints what has changed in the cluster, when, and who did it.
    #[command(after_help = "Examples: quorate timeline -since=1h\n          quorate timeline -service=web")]
    Timeline(TimelineFlags),
    /// Creates certificate authorities and certificates.
    #[command(subcommand, after_help = "Examples: quorate tls ca create\n          quorate tls cert create -server")]
    Tls(TlsCommand),
    /// Checks configuration files without starting an agent.
    #[command(after_help = "Example: quorate validate /etc/quorate")]
    #[command(override_usage = "quorate validate [OPTIONS] PATH...")]
    Validate(ValidateFlags),
    /// Prints the current answer to a query, or runs a command now and on each change.
    #[command(after_help = "Examples: quorate watch -type=service -service=web\n          \
        quorate watch -type=key -key=config/limit ./changed.sh")]
    #[command(override_usage = "quorate watch [OPTIONS] [COMMAND...]")]
    Watch(WatchFlags),
    /// Prints the release of Quorate, the commit that it was built from, and the version of the Consul API it serves.
    #[command(after_help = "Example: quorate version -format=json")]
    Version(VersionFlags),
}

/// What to do with ACLs.
#[derive(Debug, Subcommand)]
pub(crate) enum AclCommand {
    /// Creates the first management token. This works once.
    #[command(after_help = "Example: quorate acl bootstrap")]
    #[command(override_usage = "quorate acl bootstrap [OPTIONS] [FILE]")]
    Bootstrap(BootstrapFlags),
    /// Takes back one change to a token, a policy, a role or a binding rule.
    #[command(after_help = history::undo_help("acl"))]
    #[command(override_usage = "quorate acl undo [OPTIONS] INDEX")]
    Undo(UndoFlags),
    /// Manages tokens, the secrets that requests carry.
    #[command(subcommand, after_help = "Example: quorate acl token create -policy-name=web")]
    Token(TokenCommand),
    /// Manages policies, which are named sets of rules.
    #[command(subcommand, after_help = "Example: quorate acl policy create -name=web -rules=@web.hcl")]
    Policy(PolicyCommand),
    /// Manages roles, which bundle policies for many tokens.
    #[command(subcommand, after_help = "Example: quorate acl role create -name=ops -policy-name=web")]
    Role(RoleCommand),
    /// Manages auth methods, which exchange the credentials of a third party for tokens.
    #[command(subcommand, after_help = "Example: quorate acl auth-method list")]
    AuthMethod(AuthMethodCommand),
    /// Manages binding rules, which say what those who log in are granted.
    #[command(subcommand, after_help = "Example: quorate acl binding-rule list -method=sso")]
    BindingRule(BindingRuleCommand),
    /// Shows the built-in templates of policies.
    #[command(subcommand, after_help = "Example: quorate acl templated-policy list")]
    TemplatedPolicy(TemplateCommand),
    /// Sets one of the tokens that the agent itself uses.
    #[command(after_help = "Example: quorate acl set-agent-token agent @agent.token")]
    #[command(override_usage = "quorate acl set-agent-token [OPTIONS] TYPE TOKEN")]
    SetAgentToken(AgentTokenFlags),
    /// Rewrites rules from before Consul 1.4, in which every name was a prefix.
    #[command(after_help = "Example: quorate acl translate-rules @legacy.hcl")]
    #[command(override_usage = "quorate acl translate-rules [OPTIONS] RULES")]
    TranslateRules(TranslateFlags),
}

/// What to do with keys.
#[derive(Debug, Subcommand)]
pub(crate) enum KvCommand {
    /// Prints the value of a key, or the keys under a prefix.
    #[command(after_help = "Example: quorate kv get -recurse config/")]
    #[command(override_usage = "quorate kv get [OPTIONS] [KEY_OR_PREFIX]")]
    Get(KvGetFlags),
    /// Writes a key.
    #[command(after_help = "Examples: quorate kv put config/limit 5\n          quorate kv put -cas -modify-index=844 \
        config/limit 6\n          quorate kv put config/license @license.lic")]
    #[command(override_usage = "quorate kv put [OPTIONS] KEY [DATA]")]
    Put(KvPutFlags),
    /// Deletes a key, or all keys under a prefix.
    #[command(after_help = "`kv undo` takes a deletion back.\n\n\
        Examples: quorate kv delete -recurse -dry-run config/\n          quorate kv delete -recurse config/")]
    #[command(override_usage = "quorate kv delete [OPTIONS] KEY_OR_PREFIX")]
    Delete(KvDeleteFlags),
    /// Prints the keys under a prefix as JSON, for `kv import`.
    #[command(
        after_help = "It fails if ACLs hide some of the keys. Without a token, it can rule that out only if it may write them all.\n\n\
        Examples: quorate kv export config/ >config.json\n          \
        quorate kv export -snapshot=backup.snap config/ | quorate kv import -"
    )]
    #[command(override_usage = "quorate kv export [OPTIONS] [PREFIX]")]
    Export(KvExportFlags),
    /// Writes the keys of a `kv export`. DATA is the JSON itself, @FILE, or - for standard input.
    #[command(after_help = "Example: quorate kv import @config.json")]
    #[command(override_usage = "quorate kv import [OPTIONS] DATA")]
    Import(KvImportFlags),
    /// Prints the versions of a key, newest first, with what each one changed.
    #[command(after_help = "Example: quorate kv history config/limit")]
    #[command(override_usage = "quorate kv history [OPTIONS] KEY")]
    History(NamedHistoryFlags),
    /// Takes back one write, transaction or recursive delete.
    #[command(after_help = history::undo_help("kv"))]
    #[command(override_usage = "quorate kv undo [OPTIONS] INDEX")]
    Undo(KvUndoFlags),
    /// Puts all keys with a prefix back as they were, in one write.
    #[command(
        after_help = "Keys that were created since are deleted. This shows its plan, and on a terminal asks before it goes on.\n\n\
        Examples: quorate kv revert -dry-run -as-of=15m config/\n          quorate kv revert -as-of=843 config/"
    )]
    #[command(override_usage = "quorate kv revert [OPTIONS] -as-of=MOMENT PREFIX")]
    Revert(KvRevertFlags),
}

/// What to do with snapshots.
#[derive(Debug, Subcommand)]
pub(crate) enum SnapshotCommand {
    /// Saves the servers' state to a file.
    #[command(after_help = "Example: quorate snapshot save backup.snap")]
    #[command(override_usage = "quorate snapshot save [OPTIONS] FILE")]
    Save(SnapshotFlags),
    /// Replaces the servers' state with that of a snapshot.
    #[command(
        after_help = "This shows what changes, and on a terminal asks first. Deleted tokens stay deleted, and those of\n\
        agents and operators stay. `snapshot rollback` goes back to the state before.\n\n\
        Examples: quorate snapshot restore -dry-run backup.snap\n          quorate snapshot restore backup.snap"
    )]
    #[command(override_usage = "quorate snapshot restore [OPTIONS] FILE")]
    Restore(RestoreFlags),
    /// Goes back to the state before a restore.
    #[command(after_help = "The servers keep that state for seven days. A rollback can be rolled back too.\n\n\
        Examples: quorate snapshot rollback -dry-run\n          quorate snapshot rollback")]
    Rollback(RollbackFlags),
    /// Prints what a snapshot contains.
    #[command(after_help = "Example: quorate snapshot inspect -kvdetails backup.snap")]
    #[command(override_usage = "quorate snapshot inspect [OPTIONS] FILE")]
    Inspect(SnapshotInspectFlags),
    /// Prints each entry of a snapshot as a line of JSON, including secrets.
    #[command(after_help = "Example: quorate snapshot decode backup.snap")]
    #[command(override_usage = "quorate snapshot decode FILE")]
    Decode(SnapshotDecodeFlags),
    /// Saves snapshots on a schedule, to a directory, S3, Azure or Google Cloud, and deletes old ones.
    #[command(after_help = "Example: quorate snapshot agent -interval=1h -retain=48 -local-path=/var/backups/quorate")]
    Agent(Box<SnapshotAgentFlags>),
}

/// How to reach an agent. Every command that talks to one has these flags.
#[derive(Clone, Debug, Args)]
pub(crate) struct HttpFlags {
    /// The agent's address: HOST:PORT, http://, https:// or unix://PATH; default CONSUL_HTTP_ADDR, else 127.0.0.1:8500. Of several,
    /// separated by commas, the first that answers is used.
    #[arg(long, value_name = "ADDRESS")]
    pub(crate) http_addr: Option<String>,
    /// The ACL token; default CONSUL_HTTP_TOKEN.
    #[arg(long)]
    pub(crate) token: Option<String>,
    /// A file that contains the ACL token; default CONSUL_HTTP_TOKEN_FILE.
    #[arg(long, value_name = "FILE")]
    pub(crate) token_file: Option<String>,
    /// Set by commands for which the environment's token is the wrong one.
    #[arg(skip)]
    pub(crate) ignores_token_variables: bool,
    /// The datacenter to query; default the agent's. A command that acts on the agent itself takes no other.
    #[arg(long)]
    pub(crate) datacenter: Option<String>,
    /// Allow any server to answer, possibly with old data. Only for commands that read from the servers.
    #[arg(long, value_parser = go_bool, value_name = "BOOL", hide_possible_values = true)]
    pub(crate) stale: Option<bool>,
    #[command(flatten)]
    pub(crate) tls: TlsFlags,
}

/// How to connect over TLS.
#[derive(Clone, Debug, Args)]
pub(crate) struct TlsFlags {
    /// The CA certificates to trust; default CONSUL_CACERT.
    #[arg(long, value_name = "FILE")]
    pub(crate) ca_file: Option<String>,
    /// A directory of CA certificates to trust; default CONSUL_CAPATH.
    #[arg(long, value_name = "DIRECTORY")]
    pub(crate) ca_path: Option<String>,
    /// The client certificate; default CONSUL_CLIENT_CERT.
    #[arg(long, value_name = "FILE")]
    pub(crate) client_cert: Option<String>,
    /// The client certificate's private key; default CONSUL_CLIENT_KEY.
    #[arg(long, value_name = "FILE")]
    pub(crate) client_key: Option<String>,
    /// The server name to verify in the agent's certificate; default CONSUL_TLS_SERVER_NAME.
    #[arg(long, value_name = "NAME")]
    pub(crate) tls_server_name: Option<String>,
}

/// Which tenant to query. Servers have only the default one.
#[derive(Debug, Args)]
pub(crate) struct TenantFlags {
    /// The namespace to query; default CONSUL_NAMESPACE.
    #[arg(long)]
    pub(crate) namespace: Option<String>,
    /// The admin partition to query; default CONSUL_PARTITION.
    #[arg(long)]
    pub(crate) partition: Option<String>,
}

/// Which agent to ask, and about which tenant.
#[derive(Debug, Args)]
pub(crate) struct AgentFlags {
    #[command(flatten)]
    pub(crate) http: HttpFlags,
    #[command(flatten)]
    pub(crate) tenant: TenantFlags,
}

#[derive(Debug, Args)]
pub(crate) struct KvGetFlags {
    /// Read the past: at an index, at a time such as 2027-01-04T03:00:00Z, or this long ago, such as 15m.
    #[arg(long, value_name = "MOMENT")]
    pub(crate) as_of: Option<String>,
    /// Print values in base64.
    #[arg(long, value_parser = go_bool, value_name = "BOOL")]
    pub(crate) base64: Option<bool>,
    /// Print indexes, flags and session as well.
    #[arg(long, value_parser = go_bool, value_name = "BOOL")]
    pub(crate) detailed: Option<bool>,
    /// Print only the names of the keys under the prefix.
    #[arg(long, value_parser = go_bool, value_name = "BOOL")]
    pub(crate) keys: Option<bool>,
    /// Print all keys under the prefix. With -keys: their whole names.
    #[arg(long, value_parser = go_bool, value_name = "BOOL")]
    pub(crate) recurse: Option<bool>,
    /// With -keys: list names only up to the first separator after the prefix.
    #[arg(long, default_value = "/")]
    pub(crate) separator: String,
    #[command(flatten)]
    pub(crate) agent: AgentFlags,
    /// The key or prefix.
    #[arg(value_name = "KEY_OR_PREFIX")]
    pub(crate) arguments: Vec<OsString>,
}

#[derive(Debug, Args)]
pub(crate) struct KvPutFlags {
    /// Acquire the lock for -session; the key is created if needed.
    #[arg(long, value_parser = go_bool, value_name = "BOOL")]
    pub(crate) acquire: Option<bool>,
    /// The data is base64; decode it first.
    #[arg(long, value_parser = go_bool, value_name = "BOOL")]
    pub(crate) base64: Option<bool>,
    /// Write only if the key is still at -modify-index; 0 means it must not exist.
    #[arg(long, value_parser = go_bool, value_name = "BOOL")]
    pub(crate) cas: Option<bool>,
    /// A number to store with the key, for your own use.
    #[arg(long, default_value = "0", value_parser = go_uint, value_name = "NUMBER")]
    pub(crate) flags: u64,
    /// The index for -cas.
    #[arg(long, default_value = "0", value_parser = go_uint, value_name = "INDEX")]
    pub(crate) modify_index: u64,
    /// Release the lock held by -session.
    #[arg(long, value_parser = go_bool, value_name = "BOOL")]
    pub(crate) release: Option<bool>,
    /// The session for -acquire and -release.
    #[arg(long, default_value = "", hide_default_value = true)]
    pub(crate) session: String,
    #[command(flatten)]
    pub(crate) agent: AgentFlags,
    /// The key, and the data: a string, @FILE, or - for standard input.
    #[arg(value_name = "KEY [DATA]")]
    pub(crate) arguments: Vec<OsString>,
}

#[derive(Debug, Args)]
pub(crate) struct KvDeleteFlags {
    /// Delete every key. An empty prefix is refused without this.
    #[arg(long, value_parser = go_bool, value_name = "BOOL")]
    pub(crate) all: Option<bool>,
    /// Delete only if the key is still at -modify-index.
    #[arg(long, value_parser = go_bool, value_name = "BOOL")]
    pub(crate) cas: Option<bool>,
    /// Print the keys that would be deleted, and change nothing.
    #[arg(long, value_parser = go_bool, value_name = "BOOL")]
    pub(crate) dry_run: Option<bool>,
    /// The index for -cas.
    #[arg(long, value_parser = go_uint, value_name = "INDEX")]
    pub(crate) modify_index: Option<u64>,
    /// Delete all keys under the prefix.
    #[arg(long, value_parser = go_bool, value_name = "BOOL")]
    pub(crate) recurse: Option<bool>,
    #[command(flatten)]
    pub(crate) agent: AgentFlags,
    /// The key or prefix.
    #[arg(value_name = "KEY_OR_PREFIX")]
    pub(crate) arguments: Vec<OsString>,
}

#[derive(Debug, Args)]
pub(crate) struct KvExportFlags {
    /// Read the past: at an index, at a time such as 2027-01-04T03:00:00Z, or this long ago, such as 15m.
    #[arg(long, value_name = "MOMENT")]
    pub(crate) as_of: Option<String>,
    /// Print the keys that the token may read, even if ACLs hide others.
    #[arg(long, value_parser = go_bool, value_name = "BOOL")]
    pub(crate) partial: Option<bool>,
    /// Read this snapshot instead of the cluster. That needs no agent.
    #[arg(long, value_name = "FILE")]
    pub(crate) snapshot: Option<std::path::PathBuf>,
    #[command(flatten)]
    pub(crate) agent: AgentFlags,
    /// The prefix; default all keys.
    #[arg(value_name = "PREFIX")]
    pub(crate) arguments: Vec<OsString>,
}

#[derive(Debug, Args)]
pub(crate) struct KvImportFlags {
    /// A prefix to add to each key.
    #[arg(long, default_value = "", hide_default_value = true)]
    pub(crate) prefix: String,
    #[command(flatten)]
    pub(crate) agent: AgentFlags,
    /// The JSON, @FILE, or - for standard input.
    #[arg(value_name = "DATA")]
    pub(crate) arguments: Vec<OsString>,
}

#[derive(Debug, Args)]
pub(crate) struct SnapshotFlags {
    #[command(flatten)]
    pub(crate) http: HttpFlags,
    /// The file.
    #[arg(value_name = "FILE")]
    pub(crate) arguments: Vec<OsString>,
}

#[derive(Debug, Args)]
pub(crate) struct SnapshotDecodeFlags {
    /// The file.
    #[arg(value_name = "FILE")]
    pub(crate) arguments: Vec<OsString>,
}

#[derive(Debug, Args)]
pub(crate) struct SnapshotInspectFlags {
    /// pretty or json.
    #[arg(long, default_value = "pretty")]
    pub(crate) format: String,
    /// Print the size of keys, grouped by prefix.
    #[arg(long, value_parser = go_bool, value_name = "BOOL")]
    pub(crate) kvdetails: Option<bool>,
    /// With -kvdetails: the depth of the prefixes to group by.
    #[arg(long, default_value = "2", value_parser = go_count, value_name = "NUMBER")]
    pub(crate) kvdepth: usize,
    /// With -kvdetails: only keys under this prefix.
    #[arg(long, default_value = "", value_name = "PREFIX", hide_default_value = true)]
    pub(crate) kvfilter: String,
    /// The file.
    #[arg(value_name = "FILE")]
    pub(crate) arguments: Vec<OsString>,
}

#[derive(Debug, Args)]
pub(crate) struct VersionFlags {
    /// pretty or json.
    #[arg(long, default_value = "pretty")]
    pub(crate) format: String,
}

/// All commands with their flags.
pub(crate) fn tree() -> clap::Command {
    let root = Root::command().args_override_self(true);
    let mut root = root.mut_subcommand("agent", |command| command.after_help(agent::after_help()));
    root.build();
    root
}

/// The name by which this program was called: `consul` through a symlink of that name, otherwise `quorate`.
pub(crate) fn program(path: Option<&OsStr>) -> &'static str {
    let name = path.map(Path::new).and_then(Path::file_name);
    if name.is_some_and(|name| name == "consul") { "consul" } else { "quorate" }
}

/// Reads a command line, without the program's name.
pub(crate) fn parse(arguments: impl IntoIterator<Item = OsString>) -> Result<Command, Misuse> {
    let root = tree();
    let Rewritten { arguments, command, typed } = go_style::rewrite(&root, arguments)?;
    let refuse = |violation: rules::Violation| Misuse::RuleError(violation.to_string());
    rules::check_values(&command, &typed).map_err(refuse)?;
    let matches = root.try_get_matches_from(arguments).map_err(|error| go_style::misuse(&error))?;
    rules::check(&command, &typed).map_err(refuse)?;
    Root::from_arg_matches(&matches).map(|root| root.command).map_err(|error| go_style::misuse(&error))
}

#[cfg(test)]
mod tests;
