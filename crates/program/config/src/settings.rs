//! The resolved configuration: all values validated and all defaults filled in. Nothing is started here.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::time::Duration;

use quorate_agent::CheckSettings;
use quorate_http::{Limits, Terms};

use super::definition::Definition;
use super::definitions::Definitions;
use super::merge::Merged;
use super::network::{self, Machine};
use super::{ConfigError, Finding, Findings, Purpose};

mod acl;
mod audit;
mod autopilot;
mod backups;
mod certificates;
mod cluster;
mod connect;
mod coordinates;
mod dns;
mod entries;
mod failover;
mod federation;
mod gossip;
mod grpc;
mod http;
mod joining;
mod limits;
mod listeners;
mod node;
mod node_tls;
mod openness;
mod peers;
mod process;
mod resolver;
mod role;
mod self_signed;
mod sidecars;
mod switches;
mod tls;
mod ui;
mod unserved;

pub use self::acl::AclSettings;
pub use self::audit::AuditFile;
pub use self::autopilot::AutopilotSettings;
pub use self::backups::{BACKUP_DIRECTORY, BackupSettings};
pub use self::certificates::{CertificateSettings, IntroductionSettings};
pub use self::cluster::{ClusterSettings, PortsNeeded};
pub use self::connect::ConnectSettings;
pub use self::dns::DnsSettings;
pub use self::entries::EntrySettings;
pub use self::failover::{ApiSettings, ConsulSettings, FailoverSettings, LeaseSettings, RouteSettings};
pub use self::federation::{FederationSettings, WanSettings};
pub use self::gossip::GossipSettings;
pub use self::grpc::GrpcSettings;
pub use self::http::{HttpSettings, HttpTimeouts, SocketAccess};
pub use self::node_tls::NodeTls;
pub use self::openness::{CLOSED_FILE, Openness, remembers_members};
pub use self::peers::PeerSettings;
pub use self::process::level_by_name;
pub use self::process::{LogFileSettings, LogSettings, ProcessSettings, SyslogFacility, TelemetrySettings};
use self::resolver::Resolver;
pub use self::self_signed::SelfSigned;
pub use self::ui::UiSettings;

/// What an agent goes by.
#[derive(Clone, Debug)]
pub struct Settings {
    /// Where the data is.
    pub mode: Mode,
    /// Whether the agent runs with `-dev`.
    pub is_dev: bool,
    /// The agent's role in the cluster, and how it finds other members.
    pub cluster: ClusterSettings,
    /// The backups that a server saves by itself.
    pub backups: Option<BackupSettings>,
    /// Who may do what.
    pub acl: AclSettings,
    /// Gossip access control, encryption and failure detection.
    pub gossip: GossipSettings,
    /// Who can use the ports for other nodes.
    pub openness: Openness,
    /// How nodes talk to each other.
    pub peers: PeerSettings,
    /// Its part in issuing certificates to client agents.
    pub certificates: CertificateSettings,
    /// Service identities.
    pub connect: ConnectSettings,
    /// How often nodes report their network coordinates, and how servers store them.
    pub coordinates: quorate_node::CoordinateConfig,
    /// The datacenter; lower-case letters, digits, `-` and `_`.
    pub datacenter: String,
    /// Other datacenters.
    pub federation: FederationSettings,
    /// What the node is called.
    pub node: NodeSettings,
    /// Where it listens, and what it advertises.
    pub addresses: Addresses,
    /// What requests may ask for.
    pub limits: Limits,
    /// How long a deleted key's tombstone is kept; 15 min by default. A watcher that is away for longer gets one
    /// spurious answer; a long TTL holds memory after mass deletes.
    pub tombstone_ttl: Duration,
    /// The rates of reads and writes that a server accepts; unlimited by default.
    pub request_limits: quorate_node::RequestLimits,
    /// The multiplier for Raft's time-outs, 1 to 10. With 1 a dead leader is noticed soonest, and a busy machine is
    /// soonest mistaken for a dead one. Consul's default is 5, and 1 in development.
    pub raft_multiplier: u32,
    /// Whether HTTP gets its own thread instead of sharing the consensus thread. On by default with multiple servers,
    /// where a long answer must not delay heartbeats. Off for a single server, which makes each request cheaper.
    pub http_thread: bool,
    /// How long requests in flight may take to finish when the agent stops; 5 s by default.
    pub drain: Duration,
    /// How DNS is answered.
    pub dns: DnsSettings,
    /// Config entries and intentions.
    pub entries: EntrySettings,
    /// How the agent's checks are run and reported.
    pub checks: CheckSettings,
    /// Whether checks use the agent's CAs and certificate; not by default.
    pub check_tls: Option<CheckTlsSettings>,
    /// How proxies are registered.
    pub sidecars: quorate_agent::MeshSettings,
    /// What is logged.
    pub log: LogSettings,
    /// Where HTTP is served in addition to the addresses, and by which rules.
    pub http: HttpSettings,
    /// Where Envoy and gRPC programs get their configuration.
    pub grpc: GrpcSettings,
    /// The certificate that the agent must create, because a TLS port has none.
    pub self_signed: Option<SelfSigned>,
    /// The web UI.
    pub ui: UiSettings,
    /// How the process behaves on its machine.
    pub process: ProcessSettings,
    /// The failover of database servers, if this server takes part in it.
    pub failover: Option<FailoverSettings>,
    /// The lease of the database beside this agent.
    pub lease: Option<LeaseSettings>,
    /// The local ports that lead to database clusters.
    pub routes: Vec<RouteSettings>,
    /// Services, checks and watches.
    pub definitions: Definitions,
    /// What the operator should know, one line each.
    pub warnings: Vec<String>,
}

/// Where the data is.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Mode {
    /// In memory, with `-dev` and no data directory: gone with the process.
    Dev,
    /// In a directory.
    Disk(PathBuf),
}

/// How checks use the agent's TLS settings.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CheckTlsSettings {
    /// The name that a target's certificate must have, unless the check names one; by default its host.
    pub server_name: Option<String>,
}

/// What the node is called.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeSettings {
    /// Its name; the machine's by default.
    pub name: String,
    /// Its id; by default one that is kept in the data directory.
    pub id: Option<uuid::Uuid>,
    /// What it says about itself.
    pub meta: BTreeMap<String, String>,
}

/// Where an agent listens, and what it advertises.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Addresses {
    /// Where a server listens for other nodes. Client agents only use the port, which they report to clients.
    pub nodes: SocketAddr,
    /// Where gossip listens, UDP and TCP.
    pub gossip: SocketAddr,
    /// The address that is advertised to other nodes, for both.
    pub advertise: IpAddr,
    /// The address that is advertised to other datacenters.
    pub advertise_wan: IpAddr,
    /// All advertised addresses by purpose.
    tagged: BTreeMap<String, String>,
    /// Where HTTP is served; nowhere if the port is disabled.
    pub http: Vec<SocketAddr>,
}

impl Addresses {
    /// The advertised address by purpose, as the node's registration carries it.
    pub fn tagged(&self) -> BTreeMap<String, String> {
        self.tagged.clone()
    }
}

/// The upper bound for size limits: 64 MiB, the size of a log file.
const SIZE_LIMIT_MAX: i64 = 64 << 20;

/// What settings are worked out from.
#[derive(Clone, Copy)]
pub(super) struct Given<'a> {
    pub(super) merged: &'a Merged,
    pub(super) is_dev: bool,
    pub(super) purpose: Purpose,
    pub(super) machine: &'a Machine,
}

/// Works out the settings. All errors are reported together. Missing values are reported only if nothing else is
/// wrong, since another error may be the cause.
pub(super) fn resolve(
    given: Given<'_>,
    definitions: Vec<Definition>,
    mut findings: Findings,
) -> Result<Settings, ConfigError> {
    let Given { merged, is_dev, purpose, machine } = given;
    let definitions = Definitions::of(definitions, sidecars::may_have_mesh(merged, is_dev), &mut findings);
    let resolver = Resolver::new(merged, is_dev, findings);
    resolver.check_durations();
    resolver.treat_unserved();
    resolver.check_switches();
    let datacenter = resolver.datacenter();
    let acl = resolver.acl();
    let node = resolver.node(machine);
    let (addresses, sockets) = resolver.addresses(machine);
    let http = resolver.http_settings(sockets);
    let ui = resolver.ui();
    let limits = resolver.limits();
    let tombstone_ttl = resolver.duration("tombstone_ttl", Duration::from_secs(15 * 60));
    let request_limits = resolver.request_limits();
    let default_multiplier = if is_dev { 1 } else { 5 };
    let raft_multiplier = resolver.number("performance.raft_multiplier", default_multiplier, 1..=10);
    let drain = resolver.duration("performance.leave_drain_time", Terms::default().drain_timeout);
    let cluster = resolver.cluster();
    let http_thread = resolver.flag("performance.http_thread").unwrap_or(cluster.has_other_servers());
    let dns = resolver.dns();
    let peers = resolver.peers(server_name(&datacenter, &dns.zone.domain));
    let certificates =
        resolver.certificates(&node.name, dns.zone.domain.trim_end_matches('.'), &cluster, &acl, &addresses);
    let checks = resolver.checks(&addresses, &acl);
    let log = resolver.log();
    let process = resolver.process();
    let gossip = resolver.gossip();
    let federation = resolver.federation(&addresses);
    let connect = resolver.connect();
    let coordinates = resolver.coordinates();
    let (failover, lease) = resolver.failover(http.tls.as_ref().filter(|_| resolver.has_certificate("tls.https")));
    let routes = resolver.routes();
    let entries = resolver.entries(cluster.is_server, connect.is_enabled);
    let sidecars = resolver.sidecars();
    let grpc = resolver.grpc();
    let check_tls = resolver.check_tls();
    let self_signed = resolver.self_signed();
    let openness = resolver.openness(&addresses, &federation);
    let is_clean = resolver.is_clean();
    resolver.check_listeners(&addresses, &http, &dns, failover.as_ref(), &routes);
    resolver.check_definitions(&definitions, &checks, purpose);
    if !is_clean {
        return Err(resolver.take_findings().into_error());
    }
    let mode = resolver.mode();
    let backups = resolver.backups(&mode, cluster.is_server, certificates.joiner().is_some());
    Ok(Settings {
        mode,
        backups,
        is_dev,
        cluster,
        acl,
        gossip,
        openness,
        peers,
        certificates,
        connect,
        coordinates,
        datacenter,
        federation,
        node,
        addresses,
        limits,
        tombstone_ttl,
        request_limits,
        raft_multiplier: raft_multiplier as u32,
        http_thread,
        drain,
        dns,
        entries,
        checks,
        check_tls,
        sidecars,
        log,
        http,
        grpc,
        self_signed,
        ui,
        process,
        failover,
        lease,
        routes,
        definitions,
        warnings: resolver.take_findings().into_warnings()?,
    })
}

/// The name that the certificates of servers are valid for; `quorate tls cert create -server` puts it into them.
fn server_name(datacenter: &str, domain: &str) -> String {
    format!("server.{datacenter}.{}", domain.trim_end_matches('.'))
}

impl Resolver<'_> {
    /// Refuses the definitions that the agent would refuse, unless a value that can't be read may have allowed them.
    fn check_definitions(&self, definitions: &Definitions, checks: &CheckSettings, purpose: Purpose) {
        let is_read = |paths: [&str; 2]| paths.into_iter().all(|path| self.is_read(path));
        let are_scripts_settled = is_read(["enable_script_checks", "enable_local_script_checks"]);
        let checks = CheckSettings { enable_scripts: checks.enable_scripts || !are_scripts_settled, ..*checks };
        let agent = quorate_agent::Settings { checks, ..quorate_agent::Settings::default() };
        let may_have_others = !is_read(["service", "services"]) || self.may_have_registered(purpose);
        definitions.admit(agent, may_have_others).into_iter().for_each(|error| self.add_error(error));
        // An agent finds out for itself.
        if may_have_others && purpose == Purpose::Validate {
            definitions.undefined_services().for_each(|warning| self.add_warning(warning));
        }
    }

    fn addresses(&self, machine: &Machine) -> (Addresses, Vec<PathBuf>) {
        let default_bind = if self.is_dev { Ipv4Addr::LOCALHOST } else { Ipv4Addr::UNSPECIFIED };
        let bind = self.ip("bind_addr").unwrap_or(default_bind.into());
        let advertise = self.ip("advertise_addr").unwrap_or_else(|| {
            let (address, warning) = network::advertised(bind, machine);
            let choices = if warning.is_some() { network::private_addresses(bind, machine) } else { Vec::new() };
            if choices.len() > 1 && self.is_joined {
                self.report(
                    "bind_addr",
                    format_args!("this machine has the addresses {choices:?}; choose one with -bind"),
                );
            }
            warning.into_iter().for_each(|warning| self.add_warning(Finding::new(warning)));
            address
        });
        if advertise.is_unspecified() {
            self.report("advertise_addr", "nobody can reach that address; use one of this machine");
        }
        let bind = if self.is_unreachable() { Ipv4Addr::LOCALHOST.into() } else { bind };
        let nodes = SocketAddr::new(bind, self.node_port("ports.server", 8300));
        let gossip = SocketAddr::new(self.ip("serf_lan").unwrap_or(bind), self.node_port("ports.serf_lan", 8301));
        let (http, sockets) = self.http();
        let advertise_wan = self.advertised("advertise_addr_wan", |_| true).unwrap_or(advertise);
        let tagged = self.tagged_addresses(advertise, advertise_wan);
        (Addresses { nodes, gossip, advertise, advertise_wan, tagged, http }, sockets)
    }

    /// The address that a key advertises, if it is of the right family.
    fn advertised(&self, path: &str, fits: fn(&IpAddr) -> bool) -> Option<IpAddr> {
        self.ip(path).filter(|address| {
            let is_usable = fits(address) && !address.is_unspecified();
            if !is_usable {
                self.report(path, "nobody can reach that address, or it is of the wrong family");
            }
            is_usable
        })
    }

    fn tagged_addresses(&self, lan: IpAddr, wan: IpAddr) -> BTreeMap<String, String> {
        const PATH: &str = "tagged_addresses";
        let mut tagged = BTreeMap::new();
        for (network, key, main) in [("lan", "advertise_addr", lan), ("wan", "advertise_addr_wan", wan)] {
            tagged.insert(network.to_owned(), main.to_string());
            let of_v4 = self.advertised(&format!("{key}_ipv4"), IpAddr::is_ipv4);
            let of_v6 = self.advertised(&format!("{key}_ipv6"), IpAddr::is_ipv6);
            for ip in [Some(main), of_v4, of_v6].into_iter().flatten() {
                tagged.insert(format!("{network}_ipv{}", if ip.is_ipv4() { 4 } else { 6 }), ip.to_string());
            }
        }
        for (tag, address) in self.entry(PATH).and_then(|entry| entry.value.as_object()).into_iter().flatten() {
            let address = address.as_str().unwrap_or_default();
            let known = tagged.entry(tag.clone()).or_insert_with(|| address.to_owned());
            if known != address {
                self.report_in(PATH, tag, format_args!("{tag:?} is {known}; the advertise_addr keys change that"));
            }
        }
        tagged
    }

    fn check_tls(&self) -> Option<CheckTlsSettings> {
        let server_name = self.text("server_name").filter(|name| !name.is_empty()).map(str::to_owned);
        self.is_on("enable_agent_tls_for_checks").then_some(CheckTlsSettings { server_name })
    }

    /// A port for other nodes; 0 if it is disabled.
    fn node_port(&self, path: &str, default: u16) -> u16 {
        if self.entry(path).and_then(|entry| entry.value.as_i64()).is_some_and(|port| port < 1) {
            if self.may_be_alone() {
                return 0;
            }
            self.report(path, "other nodes need it; only a server on its own (-bootstrap-expect=1) can disable it");
        }
        self.port(path, default).unwrap_or(default)
    }

    fn http(&self) -> (Vec<SocketAddr>, Vec<PathBuf>) {
        let Some(port) = self.port("ports.http", 8500) else {
            if self.port("ports.https", 0).is_none() {
                self.warn("ports.http", "the HTTP port is disabled, so this agent can't be asked anything");
            }
            return (Vec::new(), Vec::new());
        };
        let (ips, sockets) = self.clients("http");
        if ips.is_empty() && sockets.is_empty() {
            let path = if self.text("addresses.http").is_some() { "addresses.http" } else { "client_addr" };
            self.warn(path, "it is empty, so this agent can't be asked anything");
        }
        (ips.into_iter().map(|address| SocketAddr::new(address, port)).collect(), sockets)
    }

    fn checks(&self, addresses: &Addresses, acl: &AclSettings) -> CheckSettings {
        let enable_scripts = self.is_on("enable_script_checks");
        let is_closed =
            acl.enforced.as_ref().is_some_and(|acl| acl.default_policy == quorate_protocol::DefaultPolicy::Deny);
        if enable_scripts && !is_closed && addresses.http.iter().any(|address| !address.ip().is_loopback()) {
            let problem = "everybody who reaches the HTTP address can run commands on this machine; \
                           enable_local_script_checks allows scripts from configuration files only";
            self.warn("enable_script_checks", problem);
        }
        let defaults = CheckSettings::default();
        CheckSettings {
            enable_scripts,
            enable_local_scripts: self.is_on("enable_local_script_checks"),
            update_interval: self.duration("check_update_interval", defaults.update_interval),
            output_bytes_max: self.number("check_output_max_size", defaults.output_bytes_max as i64, 1..=SIZE_LIMIT_MAX)
                as usize,
            discard_output: self.is_on("discard_check_output"),
        }
    }
}
