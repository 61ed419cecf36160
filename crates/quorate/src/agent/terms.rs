//! Converts the settings to those of each part of a server.

mod debug_config;

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use quorate_auth::SystemWeb;
use quorate_base::Account;
use quorate_base::metrics::Registry;
use quorate_http::{Limits, Ui, UiFiles};
use quorate_node::{AclConfig, AgentTokens, Config, ConsensusConfig};
use quorate_protocol::NodeId;
use quorate_state::Autopilot;

use super::{joining, listening, open_files, registration};
use crate::BUILD;
use quorate_config::Settings;
use quorate_config::settings::{AutopilotSettings, Mode};
use quorate_config::version;

/// The minimum election time-out per unit of `raft_multiplier`, in milliseconds.
const ELECTION_MS: u64 = 60;
/// The shortest election time-out: a busy machine can stall a process for much of this time. Many configurations made
/// for Consul have a multiplier of 1, which means a second there.
const ELECTION_MS_MIN: u64 = quorate_node::PROMISE_MS_MIN;
/// The number of heartbeats per election time-out.
const HEARTBEATS: u64 = 5;

/// The maximum number of parked requests. It has room for 10,000 client agents at a single server, each with ten and
/// the two of its own. At 4 KiB each, they can't use up [`CLIENT_MEMORY_BYTES_MAX`].
const PARKED_MAX: usize = 125_000;
/// How much memory the server holds for clients: bodies that arrive, answers that they have not read, parked requests.
/// One client may use a quarter of it.
const CLIENT_MEMORY_BYTES_MAX: usize = 512 << 20;
/// About how many bytes of answers the node keeps for the next client. HTTP keeps as much in encoded form.
const KEPT_ANSWER_BYTES_MAX: usize = 16 << 20;
/// The most answers that are kept: each counts for at least half a kilobyte. They also wait for changes.
const KEPT_ANSWERS_MAX: usize = KEPT_ANSWER_BYTES_MAX / 512;

pub(super) fn node_config(
    settings: &Settings,
    id: NodeId,
    directory: PathBuf,
    tokens: Arc<AgentTokens>,
    metrics: Registry,
) -> Config {
    let election_ms = (ELECTION_MS * u64::from(settings.raft_multiplier)).max(ELECTION_MS_MIN);
    let defaults = ConsensusConfig::new(id, directory);
    let proposal_bytes_max = proposal_bytes_max(&settings.limits);
    let consensus = ConsensusConfig {
        is_id_fixed: settings.node.id.is_some(),
        heartbeat_ms: election_ms / HEARTBEATS,
        election_ms_min: election_ms,
        election_ms_max: 2 * election_ms,
        proposal_bytes_max,
        proposals_bytes_max: defaults.proposals_bytes_max.max(proposal_bytes_max),
        segment_bytes: defaults.segment_bytes.max(8 * proposal_bytes_max as u64),
        ..defaults
    };
    let bootstrap_reset_file = match &settings.mode {
        Mode::Dev => None,
        Mode::Disk(path) => Some(path.join("acl-bootstrap-reset")),
    };
    Config {
        consensus: settings.cluster.is_server.then_some(consensus),
        datacenter: settings.datacenter.clone(),
        primary_datacenter: joining::primary(settings),
        registration: registration::of_agent(settings, id),
        autopilot: autopilot(&settings.cluster.autopilot),
        tombstone_ttl_ms: settings.tombstone_ttl.as_millis() as u64,
        watches_max: PARKED_MAX + KEPT_ANSWERS_MAX,
        account: Account::new(CLIENT_MEMORY_BYTES_MAX, &metrics),
        parked_max: PARKED_MAX,
        cached_answer_bytes_max: KEPT_ANSWER_BYTES_MAX,
        leader_wait_ms: settings.peers.leader_wait.as_millis() as u64,
        read_wait: settings.peers.read_wait,
        request_timeout: settings.peers.request_timeout,
        request_rate: settings.peers.request_rate,
        acl: settings.acl.enforced.clone().map(|acl| AclConfig { bootstrap_reset_file, ..acl }),
        connect: settings.connect.is_enabled,
        service_ca: settings.connect.ca.clone(),
        domain: settings.dns.zone.domain.clone(),
        rotation_spread: settings.connect.rotation_spread,
        default_intention_policy: settings.entries.allows_by_default,
        web: Arc::new(SystemWeb),
        tokens,
        ..Config::new(id, settings.node.name.clone(), metrics)
    }
}

fn autopilot(settings: &AutopilotSettings) -> Autopilot {
    let nanoseconds = |duration: Duration| i64::try_from(duration.as_nanos()).unwrap_or(i64::MAX);
    Autopilot {
        cleanup_dead_servers: settings.cleanup_dead_servers,
        last_contact_threshold_ns: nanoseconds(settings.last_contact_threshold),
        max_trailing_logs: settings.max_trailing_logs,
        min_quorum: settings.min_quorum,
        redundancy_zone_tag: settings.redundancy_zone_tag.clone(),
        server_stabilization_time_ns: nanoseconds(settings.server_stabilization_time),
        ..Autopilot::default()
    }
}

/// The largest command: room for the largest value or transaction that HTTP accepts, in encoded form, and at least an
/// eighth of a log file of the usual size. The limits of HTTP can be raised up to that while the server runs; beyond,
/// log files have to be larger from the start.
pub(super) fn proposal_bytes_max(limits: &Limits) -> usize {
    const ENCODING_BYTES: usize = 64 << 10;
    let largest = limits.kv_value_bytes_max.max(limits.txn_body_bytes_max) + ENCODING_BYTES;
    largest.max(ConsensusConfig::default().segment_bytes as usize / 8)
}

pub(super) fn http_settings(settings: &Settings, id: NodeId, file_limit: Option<u64>) -> quorate_http::Settings {
    let addresses = &settings.addresses;
    let defaults = quorate_http::Settings::default();
    quorate_http::Settings {
        node_name: settings.node.name.clone(),
        node_id: id.to_string(),
        consul_version: version::CONSUL_API.to_owned(),
        quorate_version: version::QUORATE.to_owned(),
        revision: BUILD.revision.to_owned(),
        build_date: BUILD.date.to_owned(),
        advertise_address: addresses.advertise.to_string(),
        server_port: addresses.nodes.port(),
        gossip_port: addresses.gossip.port(),
        data_directory: match &settings.mode {
            Mode::Dev => String::new(),
            Mode::Disk(path) => path.display().to_string(),
        },
        pretty_always: settings.is_dev,
        translates_addresses: settings.federation.translates_addresses,
        connections_max: open_files::bound_connections(
            defaults.connections_max,
            file_limit,
            !settings.dns.addresses.is_empty(),
        ),
        head_timeout: settings.http.timeouts.head.unwrap_or(defaults.head_timeout),
        idle_timeout: settings.http.timeouts.idle.unwrap_or(defaults.idle_timeout),
        read_timeout: settings.http.timeouts.read,
        write_timeout: settings.http.timeouts.write,
        serves_dns: !settings.dns.addresses.is_empty(),
        ui: settings.ui.is_enabled.then(|| Ui {
            root: settings.ui.content_path.clone(),
            files: settings
                .ui
                .directory
                .clone()
                .map_or_else(|| UiFiles::embedded(quorate_ui::FILES), UiFiles::directory),
        }),
        ..defaults
    }
}

/// The part of the HTTP settings that a reload may change.
pub(super) fn terms(settings: &Settings) -> quorate_http::Terms {
    quorate_http::Terms {
        limits: settings.limits,
        head_bytes_max: settings.http.head_bytes_max,
        response_headers: settings.http.response_headers.clone(),
        blocked_paths: settings.http.blocked_paths.clone(),
        write_networks: settings.http.write_networks.clone(),
        allowed_origins: settings.http.allowed_origins.clone(),
        drain_timeout: settings.drain,
        dns: listening::zone_settings(settings, &settings.dns),
        gauges_have_hostname: settings.process.telemetry.has_hostname,
        dashboard_url_templates: settings.ui.dashboard_url_templates.clone(),
        debug_config: debug_config::of_agent(settings),
    }
}
