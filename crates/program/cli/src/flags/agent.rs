//! The flags of `agent`: a table of every flag that Consul 1.13 has, with the configuration key that it sets.
//!
//! A flag is accepted, warned about or refused exactly as its key is; see [`quorate_config::keys`].

#[cfg(test)]
mod configurations;
#[cfg(test)]
mod documentation;

use std::path::PathBuf;

use clap::{Arg, ArgAction, ArgMatches, Args, Command, FromArgMatches};

use serde_json::Value;

use super::{go_bool, go_int};
use quorate_config::{Entry, Origin, Shape, Sources, keys};

/// A flag, the key that it sets, and its help text. Flags that are not served have none.
type Row = (&'static str, &'static str, &'static str);

/// All flags except those that [`Sources`] has fields for.
#[rustfmt::skip]
const TABLE: &[Row] = &[
    ("advertise", "advertise_addr", "The address that other nodes use for this one; default the bind address"),
    ("advertise-wan", "advertise_addr_wan", "The address that other datacenters use for this node; default that of -advertise"),
    ("allow-write-http-from", "http_config.allow_write_http_from", "Allow writes over HTTP only from this network (CIDR); may be repeated"),
    ("alt-domain", "alt_domain", "A second DNS domain to answer for; default none"),
    ("auto-reload-config", "auto_reload_config", "Reload when a configuration file or a certificate changes"),
    ("bind", "bind_addr", "The address for traffic between nodes; default 0.0.0.0, with -dev 127.0.0.1"),
    ("bootstrap", "bootstrap", "Start a cluster of one server, as -bootstrap-expect=1 does"),
    ("bootstrap-expect", "bootstrap_expect", "How many new servers form a cluster together, typically 1, 3 or 5; without it, the server joins one"),
    ("check_output_max_size", "check_output_max_size", "How many bytes of a check's output to keep; default 4096"),
    ("client", "client_addr", "The addresses to serve clients on; default 127.0.0.1"),
    ("data-dir", "data_dir", "The directory for the agent's data"),
    ("datacenter", "datacenter", "The datacenter's name; default dc1"),
    ("default-query-time", "default_query_time", "How long a blocking query waits if it sets no time; default 5m"),
    ("disable-host-node-id", "disable_host_node_id", ""),
    ("disable-keyring-file", "disable_keyring_file", "Don't keep the keys of gossip in the data directory"),
    ("dns-port", "ports.dns", "The DNS port, UDP and TCP; default 8600, -1 to disable"),
    ("domain", "domain", "The DNS domain; default consul"),
    ("enable-local-script-checks", "enable_local_script_checks", "Allow script checks in configuration files"),
    ("enable-script-checks", "enable_script_checks", "Allow script checks in configuration files and over the HTTP API"),
    ("encrypt", "encrypt", "The key that encrypts gossip, as quorate keygen prints it"),
    ("grpc-port", "ports.grpc", "The port on which Envoy gets its configuration; default none, or 8502 with -dev."),
    ("http-port", "ports.http", "The HTTP port; default 8500, -1 to disable"),
    ("https-port", "ports.https", "The HTTPS port; default none"),
    ("init", "init.enabled", "With -server: make a new secure cluster, and print the commands that join it"),
    ("insecure", "insecure", "Start even if any machine that reaches this one can join the cluster; default QUORATE_INSECURE"),
    ("join", "start_join", "A member to join, HOST[:PORT]; may be repeated. If none can be reached at the start, the agent stops"),
    ("join-token", "join_token", "The token with which to join the cluster at -retry-join; default QUORATE_JOIN_TOKEN"),
    ("join-wan", "start_join_wan", "The same as -retry-join-wan"),
    ("log-file", "log_file", "Also log to this file; a name that ends in / is a directory"),
    ("log-json", "log_json", "Log JSON"),
    ("log-level", "log_level", "TRACE, DEBUG, INFO, WARN or ERR; default INFO, with -dev DEBUG"),
    ("log-rotate-bytes", "log_rotate_bytes", "Start a new log file after this many bytes"),
    ("log-rotate-duration", "log_rotate_duration", "Start a new log file after this time; default 24h"),
    ("log-rotate-max-files", "log_rotate_max_files", "How many old log files to keep; 0 for all, -1 for none"),
    ("max-query-time", "max_query_time", "The longest time that a blocking query may wait; default 10m"),
    ("node", "node_name", "The node's name; default the host name"),
    ("node-id", "node_id", "The node's ID, a UUID; default a random one, kept in the data directory"),
    ("node-meta", "node_meta", "Metadata for this node, KEY:VALUE; may be repeated"),
    ("non-voting-server", "read_replica", "The old name of -read-replica"),
    ("pid-file", "pid_file", "Write the process ID to this file"),
    ("primary-gateway", "primary_gateways", ""),
    ("protocol", "protocol", ""),
    ("raft-protocol", "raft_protocol", ""),
    ("read-replica", "read_replica", "With -server: keep the data and answer reads, but don't vote"),
    ("recursor", "recursors", "A DNS server for all other domains, IP[:PORT]; may be repeated"),
    ("rejoin", "rejoin_after_leave", "Join the cluster again after a restart, even if this agent had left it"),
    ("retry-interval", "retry_interval", "The longest pause between attempts to join; default 30s"),
    ("retry-interval-wan", "retry_interval_wan", "The longest pause between attempts to join other datacenters; default 30s"),
    ("retry-join", "retry_join", "A member to join, HOST[:PORT]; may be repeated. They are tried until one can be reached"),
    ("retry-join-wan", "retry_join_wan", "A server of a different datacenter to join, retried until it answers; may be repeated"),
    ("retry-max", "retry_max", "Stop if nobody was reached after this many times -retry-interval; default 0, which means never"),
    ("retry-max-wan", "retry_max_wan", "How many of those retries may fail; default 0, no limit"),
    ("segment", "segment", ""),
    ("serf-lan-allowed-cidrs", "serf_lan_allowed_cidrs", "Accept only members in this network (CIDR); may be repeated"),
    ("serf-lan-bind", "serf_lan", "The address for gossip; default the bind address"),
    ("serf-lan-port", "ports.serf_lan", "The gossip port, UDP and TCP; default 8301"),
    ("serf-wan-allowed-cidrs", "serf_wan_allowed_cidrs", "Accept servers of the WAN pool only from this network (CIDR); may be repeated"),
    ("serf-wan-bind", "serf_wan", "The address for gossip between datacenters; default the bind address"),
    ("serf-wan-port", "ports.serf_wan", "The port for gossip between datacenters; default 8302, -1 for none"),
    ("server", "server", "Run as a server. Without it, the agent is a client, which needs servers to join"),
    ("server-port", "ports.server", "The port on which servers listen for other nodes; default 8300"),
    ("syslog", "enable_syslog", "Also log to syslog"),
    ("ui", "ui_config.enabled", "Serve the web UI; default off, with -dev on"),
    ("ui-content-path", "ui_config.content_path", "The path of the web UI; default /ui/"),
    ("ui-dir", "ui_config.dir", "Serve the web UI from the files in this directory"),
];

/// The width of the help's lines.
const HELP_WIDTH: usize = 100;

/// The end of the help: an example, and the flags that are not served.
pub(super) fn after_help() -> String {
    let mut help = "Examples: quorate agent -server -init -data-dir=/var/lib/quorate\n          \
        quorate agent -retry-join=10.0.0.5 -join-token=TOKEN -data-dir=/var/lib/quorate\n\n\
        These flags of Consul are not served. The agent refuses them, unless their value changes nothing:\n"
        .to_owned();
    let mut width = 0;
    for (name, ..) in TABLE.iter().filter(|(.., help)| help.is_empty()) {
        if width + name.len() + 2 > HELP_WIDTH {
            help.push('\n');
            width = 0;
        }
        help.push_str(if width == 0 { "  -" } else { " -" });
        help.push_str(name);
        width += name.len() + 2;
    }
    help
}

/// The flags that set a key.
#[cfg(test)]
fn flags_of(path: &str) -> Vec<&'static str> {
    TABLE.iter().filter(|(_, key, _)| *key == path).map(|(name, ..)| *name).collect()
}

/// The flags of `agent`.
#[derive(Debug, Default)]
pub(crate) struct StartFlags(pub Sources);

impl Args for StartFlags {
    fn augment_args(command: Command) -> Command {
        let dev = Arg::new("dev").long("dev").value_parser(go_bool).value_name("BOOL");
        let dev = dev.help("Run one server for development; without -data-dir, nothing is saved");
        let paths = Arg::new("config-file").long("config-file").alias("config-dir").action(ArgAction::Append);
        let paths = paths.value_parser(clap::value_parser!(PathBuf)).value_name("PATH");
        let paths =
            paths.help("A configuration file, or a directory of them; -config-dir is the same; may be repeated");
        let format = Arg::new("config-format").long("config-format").value_name("FORMAT");
        let format = format.help("The format of all configuration files, hcl or json, whatever their names");
        let hcl = Arg::new("hcl").long("hcl").action(ArgAction::Append).value_name("HCL");
        let hcl = hcl.help("A piece of configuration in HCL, which overrides the files; may be repeated");
        let extra = Arg::new("extra").action(ArgAction::Append).hide(true);
        TABLE.iter().fold(command.args([dev, paths, format, hcl, extra]), |command, row| command.arg(argument(row)))
    }

    fn augment_args_for_update(command: Command) -> Command {
        Self::augment_args(command)
    }
}

/// The flag for a row.
fn argument(&(name, key, help): &Row) -> Arg {
    let argument = Arg::new(name).long(name).action(ArgAction::Append).help(help).hide(help.is_empty());
    match kind(key) {
        Shape::Bool => argument.value_parser(go_bool).value_name("BOOL"),
        Shape::Int => argument.value_parser(go_int).value_name("NUMBER"),
        _ => argument.value_name("VALUE"),
    }
}

fn kind(key: &str) -> Shape {
    keys::find(key).map_or(Shape::Any, |key| key.kind)
}

impl FromArgMatches for StartFlags {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        let mut flags = Self::default();
        flags.update_from_arg_matches(matches)?;
        Ok(flags)
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        self.0.is_dev = matches.get_one("dev").copied().unwrap_or(false);
        self.0.config_paths = matches.get_many("config-file").into_iter().flatten().cloned().collect();
        self.0.config_format = matches.get_one("config-format").cloned();
        self.0.hcl = matches.get_many("hcl").into_iter().flatten().cloned().collect();
        self.0.extra = matches.get_many("extra").into_iter().flatten().cloned().collect();
        self.0.entries = TABLE.iter().flat_map(|row| entries(matches, row)).collect();
        Ok(())
    }
}

/// The values given for a row, one entry each.
fn entries(matches: &ArgMatches, &(name, path, _): &Row) -> Vec<Entry> {
    let Some(key) = keys::find(path) else { return Vec::new() };
    let values: Vec<Value> = match key.kind {
        Shape::Bool => matches.get_many::<bool>(name).into_iter().flatten().map(|value| (*value).into()).collect(),
        Shape::Int => matches.get_many::<i64>(name).into_iter().flatten().map(|value| (*value).into()).collect(),
        kind => matches.get_many::<String>(name).into_iter().flatten().map(|text| from_text(kind, text)).collect(),
    };
    values.into_iter().map(|value| Entry::new(key, value, Origin::Flag(name))).collect()
}

/// The value of a text for a key of this kind.
fn from_text(kind: Shape, text: &str) -> Value {
    match kind {
        Shape::List(Shape::Text) => Value::from(vec![text]),
        Shape::Map(Shape::Text) => {
            let (name, value) = text.split_once(':').unwrap_or((text, ""));
            Value::from_iter([(name, value)])
        }
        _ => Value::from(text),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_config::Treatment;

    #[test]
    fn each_flag_sets_a_key_and_is_shown_if_it_has_an_effect() {
        for (name, path, help) in TABLE {
            let key = keys::find(path).unwrap_or_else(|| panic!("-{name} sets {path}, which is not a key"));
            assert_eq!(!help.is_empty(), key.treatment == Treatment::Served, "-{name}");
        }
    }

    #[test]
    fn every_misspelt_flag_is_refused() {
        let others = ["config-dir", "config-file", "config-format", "dev", "hcl"];
        let names: Vec<&str> = TABLE.iter().map(|(name, ..)| *name).chain(others).collect();
        let parse = |name: &str| crate::flags::parse(["agent".into(), format!("-{name}=1").into()]);
        for name in &names {
            assert!(parse(name).is_ok(), "-{name}");
            for typo in [&name[..name.len() - 1], &name[1..], &format!("{name}s"), &name.to_uppercase()] {
                assert!(names.contains(&typo) || parse(typo).is_err(), "-{typo}");
            }
        }
    }
}
