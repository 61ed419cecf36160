//! The agent's role in the cluster, and how it finds other members.

use std::time::Duration;

use quorate_base::duration::GoDuration;
use quorate_cloud::join::{Query, is_query, names_unknown_provider};

use super::resolver::{DAY, seconds};
use super::{AutopilotSettings, Resolver};
use crate::network;

/// The agent's role in the cluster, and how it finds other members.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClusterSettings {
    /// Whether it is a server, one of the few that keep the cluster's data. All others are client agents, which forward
    /// requests to servers.
    pub is_server: bool,
    /// Whether it is a server that keeps the data without voting; not by default.
    pub is_read_replica: bool,
    /// Whether this server joins a pool of Consul, to take over from its servers.
    pub migrates_from_consul: bool,
    /// Whether Consul's client agents may use this server; not by default.
    pub allows_consul_agents: bool,
    /// Whether this server federates with datacenters of Consul; not by default.
    pub allows_consul_datacenters: bool,
    /// How many new servers form a cluster together: 1 starts one alone, 0 waits to be added to one. A server that
    /// belongs to a cluster already stays in it, whatever this says.
    pub servers_expected: usize,
    /// Whether it needs the ports for other nodes.
    pub ports: PortsNeeded,
    /// Members to join at startup. If none of them can be reached, the agent stops, unless it is a cluster of its own.
    pub start_join: Vec<String>,
    /// Members to join, retried until one of them can be reached. Each is a name or an address, with or without a port,
    /// as in `start_join`.
    pub retry_join: Vec<String>,
    /// The entries of `retry_join` that ask a cloud.
    pub clouds: Vec<Query>,
    /// The longest pause between two attempts; 30 s by default. With a longer pause, a node that starts before the
    /// others joins late.
    pub retry_interval: Duration,
    /// How many retries may fail before the agent stops; 0, the default, means no limit.
    pub retries_max: u32,
    /// Whether an agent that has left joins again when it is restarted; not by default.
    pub rejoin_after_leave: bool,
    /// Whether `quorate exec` on other members may run commands here; not by default.
    pub allows_remote_exec: bool,
    /// The autopilot configuration.
    pub autopilot: AutopilotSettings,
}

/// Whether an agent needs the ports for other nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PortsNeeded {
    /// It can't work without other nodes.
    Always,
    /// It is a server that may be a cluster of its own, and needs them once others have joined it.
    IfJoined {
        /// Whether the gossip port was configured.
        is_gossip_set: bool,
        /// Whether the server port was configured.
        is_server_set: bool,
    },
    /// It is such a server, and one of the two ports is disabled. So neither is opened.
    Disabled,
}

impl ClusterSettings {
    /// Whether this is a server configured to be one of several.
    pub(super) fn has_other_servers(&self) -> bool {
        self.is_server && (self.servers_expected != 1 || self.joins_others())
    }

    /// Whether it is told of members to join, by address or through a cloud.
    pub fn joins_others(&self) -> bool {
        !self.start_join.is_empty() || !self.retry_join.is_empty() || !self.clouds.is_empty()
    }
}

/// The lists whose entries may ask a cloud, as in Consul.
const WITH_CLOUDS: [&str; 3] = ["retry_join", "retry_join_wan", "auto_config.server_addresses"];
/// A placeholder port for join addresses without one. Only the agent needs the real one, `ports.serf_lan`.
const ANY_PORT: u16 = 1;
/// The minimum pause between join attempts, since each attempt makes DNS lookups.
const RETRY_INTERVAL_MIN: GoDuration = GoDuration(GoDuration::SECOND.0 / 10);

/// The sample configuration has this value, and overrides the files whose names come before its own.
const ALONE_IN_MIGRATION: &str = "with 1, each server that has migrate_from_consul may start a cluster of its own; \
    remove it here, or set the number of new servers. If there is only one, also set bootstrap = true";

impl Resolver<'_> {
    pub(super) fn cluster(&self) -> ClusterSettings {
        if self.is_dev && self.flag("server") == Some(false) {
            self.report("server", "with -dev, the agent is a server");
        }
        let is_alone = self.is_dev || self.ports_needed() == PortsNeeded::Disabled;
        let mut cluster = ClusterSettings {
            is_server: self.is_server(),
            is_read_replica: false,
            migrates_from_consul: self.is_on_for_server("migrate_from_consul"),
            allows_consul_agents: self.allows_on_server("allow_consul_agents"),
            allows_consul_datacenters: self.allows_on_server("allow_consul_datacenters"),
            servers_expected: self.servers_expected(),
            ports: self.ports_needed(),
            start_join: self.members_to_join("start_join"),
            retry_join: self.members_to_join("retry_join"),
            clouds: if is_alone { Vec::new() } else { self.clouds("retry_join") },
            retry_interval: self.retry_interval("retry_interval"),
            retries_max: self.retries_max("retry_max"),
            rejoin_after_leave: self.is_on("rejoin_after_leave"),
            allows_remote_exec: !self.flag("disable_remote_exec").unwrap_or(true),
            autopilot: self.autopilot(),
        };
        if cluster.migrates_from_consul && cluster.servers_expected == 1 && !self.is_dev && !self.is_on("bootstrap") {
            self.report("bootstrap_expect", ALONE_IN_MIGRATION);
        }
        match self.is_on_for_server("read_replica") {
            true if is_alone || !cluster.has_other_servers() => {
                self.report("read_replica", "this server starts a cluster alone, so it must vote");
            }
            is_on => cluster.is_read_replica = is_on,
        }
        cluster
    }

    /// Whether a server lets something in. A client agent may share its file with the servers.
    fn allows_on_server(&self, path: &str) -> bool {
        if self.is_on(path) && !self.is_server() {
            self.warn(path, "it has no effect: this agent is not a server");
        }
        self.is_on(path) && self.is_server()
    }

    fn is_on_for_server(&self, path: &str) -> bool {
        if self.is_on(path) && !self.is_server() && self.is_read("server") {
            self.report(path, "it is for servers, and this agent is not one");
        }
        self.is_on(path) && self.is_server()
    }

    pub(super) fn retry_interval(&self, path: &str) -> Duration {
        self.nearest(path, self.given_duration(path).unwrap_or(seconds(30)), RETRY_INTERVAL_MIN..=DAY).to_std()
    }

    /// As in Consul, it never gives up without a positive number.
    pub(super) fn retries_max(&self, path: &str) -> u32 {
        self.number(path, 0, i64::MIN..=i64::from(u32::MAX)).max(0) as u32
    }

    pub(super) fn ports_needed(&self) -> PortsNeeded {
        let given = |path| self.entry(path).and_then(|entry| entry.value.as_i64());
        match (given("ports.serf_lan"), given("ports.server")) {
            _ if !self.may_be_alone() => PortsNeeded::Always,
            (Some(..=0), _) | (_, Some(..=0)) => PortsNeeded::Disabled,
            (gossip, server) => {
                PortsNeeded::IfJoined { is_gossip_set: gossip.is_some(), is_server_set: server.is_some() }
            }
        }
    }

    /// The members that a list names. Empty strings are ignored, as in Consul.
    pub(super) fn members_to_join(&self, path: &str) -> Vec<String> {
        let members: Vec<String> = self.texts(path).into_iter().filter(|text| !text.trim().is_empty()).collect();
        if self.is_dev && !members.is_empty() {
            self.report(path, "with -dev, the server is alone; use -server and -data-dir to join others");
            return Vec::new();
        }
        if self.ports_needed() == PortsNeeded::Disabled && !members.is_empty() {
            self.report(path, "without ports for other nodes, the server is alone");
            return Vec::new();
        }
        self.members(path)
    }

    /// The members that a setting lists, even if this agent is always alone in its own datacenter.
    pub(super) fn members(&self, path: &str) -> Vec<String> {
        self.texts(path)
            .into_iter()
            .filter(|text| !text.trim().is_empty() && self.is_member(path, text))
            .map(|text| text.trim().to_owned())
            .collect()
    }

    /// The entries of a list that ask a cloud.
    pub(super) fn clouds(&self, path: &str) -> Vec<Query> {
        let parse = |text: &String| {
            let query = Query::parse(text).map_err(|problem| self.refuse_query(path, text, &problem)).ok()?;
            // Without such an option, the agent might join a different cluster.
            query.problems().iter().for_each(|problem| self.report_in(path, text, problem));
            Some(query)
        };
        self.texts(path).iter().filter(|text| is_query(text)).filter_map(parse).collect()
    }

    /// As in Consul, an agent does without a provider that it doesn't know, if it has a different way to find others.
    fn refuse_query(&self, path: &str, text: &str, problem: &str) {
        if names_unknown_provider(text) && self.has_usable_entry(path) {
            self.warn(path, format_args!("an entry is skipped: {problem}"));
        } else {
            self.report_in(path, text, problem);
        }
    }

    fn has_usable_entry(&self, path: &str) -> bool {
        let at_start = if path == "retry_join" { self.texts("start_join") } else { Vec::new() };
        let is_address = |text: &str| !text.contains('=') && !text.trim().is_empty();
        self.texts(path).iter().chain(&at_start).any(|text| is_address(text) || Query::parse(text).is_ok())
    }

    /// Whether a text names a member. One with an equals sign is never quoted, since it may contain secrets.
    fn is_member(&self, path: &str, text: &str) -> bool {
        const NO_PROVIDER: &str = "the options for a cloud must be in one entry with provider=";
        let problem = match text.contains('=') {
            false if network::member_host_and_port(text, ANY_PORT).is_some() => return true,
            false => format!("{text:?} is neither an IP address nor a host name"),
            true if is_query(text) && WITH_CLOUDS.contains(&path) => return false,
            true if is_query(text) => "provider= belongs in retry_join or retry_join_wan".to_owned(),
            true => NO_PROVIDER.to_owned(),
        };
        self.report_in(path, text, problem);
        false
    }
}
