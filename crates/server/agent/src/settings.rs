//! The settings of an agent. The binary makes them from its flags and files.

use std::ops::RangeInclusive;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use quorate_state::Node;

/// The agent's own CAs and certificate, for checks.
#[derive(Clone)]
pub struct AgentTls {
    /// The name that a target's certificate must have, unless the check names one; by default its host.
    pub server_name: Option<String>,
    /// Returns them as they are now.
    pub current: Arc<dyn Fn() -> quorate_tls::Client + Send + Sync>,
}

impl std::fmt::Debug for AgentTls {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.debug_struct("AgentTls").field("server_name", &self.server_name).finish_non_exhaustive()
    }
}

/// The settings of one agent.
#[derive(Clone, Debug)]
pub struct Settings {
    /// This node, as it should be in the catalog.
    pub node: Node,
    /// Services and checks of this node that the agent never writes or removes. On a server these are `consul` and
    /// `serfHealth`, which the leader maintains.
    pub protected: Vec<String>,
    /// Where registrations and the reports of TTL checks are stored; with `None` they don't survive a restart.
    pub directory: Option<PathBuf>,
    /// Whether checks start with the status that the catalog has, because a different agent ran on this node until a
    /// moment ago. Only read at the start.
    pub inherits_statuses: bool,
    /// Differs after each boot of the machine. Checks keep their status over a restart only if it is known, and the
    /// same.
    pub boot_id: Option<String>,
    /// How checks are run and reported.
    pub checks: CheckSettings,
    /// The agent's own TLS, if checks use it. Only read at the start.
    pub check_tls: Option<AgentTls>,
    /// Whether scripts end if the agent is killed: those of checks, and others that are started with
    /// [`Agent::guard`](crate::Agent::guard). This takes a small process, for which the program must call
    /// [`guard_scripts`](crate::run::guard_scripts) when its first argument is
    /// [`GUARD_COMMAND`](crate::run::GUARD_COMMAND).
    pub is_guarded: bool,
    /// How often all entries are compared with the catalog, and unknown ones removed there; a minute by default. In a
    /// pool of more than 128 members the interval is longer. Random jitter is added each time, so that agents don't all
    /// do this together.
    pub full_sync_interval: Duration,
    /// How many runs that start commands (scripts, containers, systemd units) may be active concurrently; a quarter of
    /// them are for runs that take less than a second. The others wait for their turn. Too few delay checks, too many
    /// exhaust processes, files (about three each) and memory.
    pub commands_max: usize,
    /// How many runs that open connections may be active concurrently. A hundred targets a second that hang take a
    /// thousand slots at a time-out of 10 s; too many exhaust files (one or two each).
    pub connections_max: usize,
    /// The shortest interval of a check; shorter ones are raised to this. 1 s, as in Consul.
    pub interval_min: Duration,
    /// The maximum number of services, and of checks; further registrations are refused. Consul has no such bound.
    pub entries_max: usize,
    /// The Unix socket of the Docker API.
    pub docker_socket: PathBuf,
    /// How proxies are registered.
    pub mesh: MeshSettings,
}

/// How checks are run and reported.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CheckSettings {
    /// Whether scripts may be registered through the API as well. If other machines can reach the API, this lets them
    /// run commands here.
    pub enable_scripts: bool,
    /// Whether scripts from configuration files are allowed.
    pub enable_local_scripts: bool,
    /// How long the catalog may lag behind if only the output of a check changes; 5 min by default, 0 for no delay.
    /// Each update is a write to the servers' log, so short delays cost a lot if many checks print the time.
    pub update_interval: Duration,
    /// How many bytes of a run's output are kept; 4 KiB by default. The definition of a check may override this.
    pub output_bytes_max: usize,
    /// Whether to discard the output of checks.
    pub discard_output: bool,
}

impl Default for CheckSettings {
    fn default() -> Self {
        Self {
            enable_scripts: false,
            enable_local_scripts: false,
            update_interval: Duration::from_secs(300),
            output_bytes_max: 4096,
            discard_output: false,
        }
    }
}

/// How proxies are registered. Changes need a restart.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MeshSettings {
    /// Whether this is a server with `connect.enabled`. Other agents ask before they register their first sidecar.
    pub is_enabled: bool,
    /// The ports for sidecars that name none; 21000 to 21255 by default. With `None`, each must name its own.
    pub sidecar_ports: Option<RangeInclusive<u16>>,
    /// The ports on which proxies expose checks; 21500 to 21755 by default. With `None`, checks bypass their proxies.
    pub expose_ports: Option<RangeInclusive<u16>>,
    /// Whether `proxy-defaults` and `service-defaults` are merged into proxies; on by default.
    pub merges_defaults: bool,
}

impl MeshSettings {
    /// Consul's range of ports for sidecars.
    pub const SIDECAR_PORTS: RangeInclusive<u16> = 21_000..=21_255;
    /// Consul's range of ports for exposed checks.
    pub const EXPOSE_PORTS: RangeInclusive<u16> = 21_500..=21_755;
}

impl Default for Settings {
    fn default() -> Self {
        Self {
            node: Node::default(),
            protected: Vec::new(),
            directory: None,
            inherits_statuses: false,
            boot_id: None,
            checks: CheckSettings::default(),
            check_tls: None,
            is_guarded: false,
            full_sync_interval: Duration::from_secs(60),
            commands_max: 1_024,
            connections_max: 4_096,
            interval_min: Duration::from_secs(1),
            entries_max: 100_000,
            docker_socket: PathBuf::from("/var/run/docker.sock"),
            mesh: MeshSettings {
                is_enabled: false,
                sidecar_ports: Some(MeshSettings::SIDECAR_PORTS),
                expose_ports: Some(MeshSettings::EXPOSE_PORTS),
                merges_defaults: true,
            },
        }
    }
}
