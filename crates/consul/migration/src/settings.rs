//! Compares the effective settings of the servers, which `/v1/agent/self` shows as `DebugConfig`.
//!
//! **Invariant:** a setting of Consul is compared, or is known to concern only its own host, or is reported.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use quorate_protocol::migration::{Kind, Overview, Participant};
use quorate_state::Phase;
use serde_json::Value;

use crate::losses::Losses;

/// The settings that the whole cluster notices, or that protect a server: their paths in `DebugConfig`, and their keys.
const SHARED: &[(&str, &str)] = &[
    ("ACLEnableKeyListPolicy", "acl.enable_key_list_policy"),
    ("ACLResolverSettings.ACLDefaultPolicy", "acl.default_policy"),
    ("ACLResolverSettings.ACLDownPolicy", "acl.down_policy"),
    ("ACLTokenReplication", "acl.enable_token_replication"),
    ("ACLsEnabled", "acl.enabled"),
    ("AllowWriteHTTPFrom", "http_config.allow_write_http_from"),
    ("AutoConfig.Authorizer.Enabled", "auto_config.authorization.enabled"),
    ("AutoEncryptAllowTLS", "auto_encrypt.allow_tls"),
    ("ConnectEnabled", "connect.enabled"),
    ("DNSDomain", "domain"),
    ("Datacenter", "datacenter"),
    ("DefaultIntentionPolicy", "default_intention_policy"),
    ("DefaultQueryTime", "default_query_time"),
    ("DisableCoordinates", "disable_coordinates"),
    ("GossipLANProbeInterval", "gossip_lan.probe_interval"),
    ("GossipLANProbeTimeout", "gossip_lan.probe_timeout"),
    ("GossipLANSuspicionMult", "gossip_lan.suspicion_mult"),
    ("HTTPBlockEndpoints", "http_config.block_endpoints"),
    ("KVMaxValueSize", "limits.kv_max_value_size"),
    ("MaxQueryTime", "max_query_time"),
    ("RPCHoldTimeout", "performance.rpc_hold_timeout"),
    ("RPCMaxConnsPerClient", "limits.rpc_max_conns_per_client"),
    ("ReconnectTimeoutLAN", "reconnect_timeout"),
    ("SerfAllowedCIDRsLAN", "serf_lan_allowed_cidrs"),
    ("SerfAllowedCIDRsWAN", "serf_wan_allowed_cidrs"),
    ("SessionTTLMin", "session_ttl_min"),
    ("StaticRuntimeConfig.EncryptVerifyIncoming", "encrypt_verify_incoming"),
    ("StaticRuntimeConfig.EncryptVerifyOutgoing", "encrypt_verify_outgoing"),
    ("TLS.InternalRPC.TLSMinVersion", "tls.internal_rpc.tls_min_version"),
    ("TLS.InternalRPC.VerifyIncoming", "tls.internal_rpc.verify_incoming"),
    ("TLS.InternalRPC.VerifyOutgoing", "tls.internal_rpc.verify_outgoing"),
    ("TLS.InternalRPC.VerifyServerHostname", "tls.internal_rpc.verify_server_hostname"),
    ("TxnMaxReqLen", "limits.txn_max_req_len"),
];

/// The paths of Consul 1.8 that have changed since, and what they are now.
const RENAMED: &[(&str, &str)] = &[
    ("ACLDatacenter", "PrimaryDatacenter"),
    ("ACLDefaultPolicy", "ACLResolverSettings.ACLDefaultPolicy"),
    ("ACLDownPolicy", "ACLResolverSettings.ACLDownPolicy"),
    ("EncryptVerifyIncoming", "StaticRuntimeConfig.EncryptVerifyIncoming"),
    ("EncryptVerifyOutgoing", "StaticRuntimeConfig.EncryptVerifyOutgoing"),
    ("TLSMinVersion", "TLS.InternalRPC.TLSMinVersion"),
    ("VerifyIncoming", "TLS.InternalRPC.VerifyIncoming"),
    ("VerifyIncomingRPC", "TLS.InternalRPC.VerifyIncoming"),
    ("VerifyOutgoing", "TLS.InternalRPC.VerifyOutgoing"),
    ("VerifyServerHostname", "TLS.InternalRPC.VerifyServerHostname"),
];

/// Values that Consul shows, and how Quorate shows the same.
const SYNONYMS: [(&str, &str, &str); 5] = [
    ("RPCMaxConnsPerClient", "-1", ""),
    ("ReconnectTimeoutLAN", "", "72h0m0s"),
    ("SessionTTLMin", "", "10s"),
    ("TLS.InternalRPC.TLSMinVersion", "tls12", "TLSv1_2"),
    ("TLS.InternalRPC.TLSMinVersion", "tls13", "TLSv1_3"),
];

/// How the paths begin of the settings that change nothing for other hosts. Programs use client agents, so that
/// includes a server's own HTTP, DNS and checks.
const LOCAL: &[&str] = &[
    // What the process is, and where.
    "AdvertiseAddr AutoReloadConfig BindAddr Bootstrap BuildDate ClientAddrs DataDir DevMode EnableDebug",
    "DisableAnonymous DisableHTTP DisableHostNodeID DisableKeyringFile DisableRemoteExec DisableUpdateCheck",
    "EncryptKey LeaveDrainTime Logging Node PidFile RPCAdvertiseAddr RPCBindAddr ReadReplica Rejoin Reporting Retry",
    "Revision SerfAdvertise SerfBind SerfPort ServerMode ServerName ServerPort SkipLeaveOnInt StartJoin",
    "TaggedAddresses Telemetry UnixSocket Version",
    // What it does as an agent.
    "ACLInitialManagementToken ACLResolverSettings ACLTokens AEInterval Cache Check ConnectSidecar",
    "AutoConfig.Intro DNS DiscardCheckOutput DiscoveryMaxStale EnableAgentTLSForChecks EnableCentralServiceConfig",
    "EnableLocalScriptChecks EnableRemoteScriptChecks Expose GRPC HTTP Services TLS. TranslateWANAddrs UIConfig",
    "UseStreamingBackend",
    // The same, in Consul 1.8.
    "ACLAgentMasterToken ACLAgentToken ACLDisabledTTL ACLMasterToken ACLPolicyTTL ACLReplicationToken ACLRoleTTL",
    "ACLEnableTokenPersistence ACLToken CAFile CAPath CertFile EnableUI KeyFile TLSCipherSuites TLSPreferServerCipherSuites",
    "UIContentPath UIDir VerifyIncomingHTTPS",
    // Tuning.
    "ConsulCoordinate ConsulRaft ConsulServerHealth Gossip RPCClientTimeout RPCConfig RPCHandshakeTimeout RPCMax",
    "RPCProtocol Raft ReconnectTimeoutWAN SegmentLimit SegmentNameLimit SyncCoordinate PrimaryGatewaysInterval",
    // What a snapshot has, or what other checks compare.
    "Autopilot ConfigEntryBootstrap ConnectCA PeeringEnabled PrimaryDatacenter LeaveOnTerm",
];

/// A setting that is off, although its value is not zero.
const OFF: (&str, &str) = ("RPCRateLimit", "-1");

/// Those that are read only if this one is on.
const DEPENDENT: (&str, &str) = ("AutoConfig.Authorizer.", "AutoConfig.Authorizer.Enabled");

/// A server's settings by their paths.
type Settings = BTreeMap<String, String>;

/// Adds what the settings would lose. `shown` has the `DebugConfig` of each server that has answered, by name.
pub(crate) fn compare(overview: &Overview, shown: &BTreeMap<String, Value>, losses: &mut Losses) {
    let mut settings_of = |kind| {
        let mut known = Vec::new();
        for Participant { name, .. } in overview.members.iter().filter(|it| it.kind == kind && it.is_alive) {
            match shown.get(name) {
                Some(config) => known.push((name, flattened(config))),
                None => losses.add("unread-settings", UNREAD, name.clone()),
            }
        }
        known
    };
    let theirs = settings_of(Kind::ConsulServer);
    let ours = settings_of(Kind::QuorateServer);
    let is_switch = overview.phase.origin() == Phase::Consul;
    let stay = overview.members.iter().filter(|it| it.kind == Kind::ConsulAgent && !overview.open_servers.is_empty());
    let enrols = |settings| ["AutoEncryptAllowTLS", DEPENDENT.1].iter().any(|path| value(settings, path) == "true");
    if is_switch && theirs.iter().any(|(_, settings)| enrols(settings)) {
        stay.for_each(|agent| losses.add("agent-names", AGENT_NAMES, agent.name.clone()));
    }
    for (consul, settings) in &theirs {
        for (quorate, own) in &ours {
            compare_shared((consul, settings), (quorate, own), losses);
            let (source, (name, target)) =
                if is_switch { (settings, (quorate, own)) } else { (own, (consul, settings)) };
            for path in LISTENERS.iter().filter(|path| is_open(target, path) && !is_open(source, path)) {
                losses.add("open-listeners", OPENED, format!("{path} on {name}"));
            }
        }
        for path in unknown(settings) {
            losses.add(
                &format!("setting-{path}"),
                &format!("the setting {path:?}, which can't be compared"),
                (*consul).clone(),
            );
        }
        if is_switch && value(settings, "LeaveOnTerm") == "true" {
            losses.add("leave-on-terminate", LEAVES, (*consul).clone());
        }
    }
}

const UNREAD: &str = "any difference in the settings of these servers, which -settings-addr does not reach";
const LEAVES: &str =
    "the votes of these servers, which have leave_on_terminate; accept that only if the stop command sends SIGKILL";

const OPENED: &str = "the privacy of these ports, which the old servers don't offer to the network";
const AGENT_NAMES: &str = "the next certificate of these agents of Consul, if their dns_san or ip_san has a wildcard, \
    or names a server or a different node";

/// The lists of addresses on which a server answers programs.
const LISTENERS: [&str; 3] = ["DNSAddrs", "HTTPAddrs", "HTTPSAddrs"];

/// Whether other hosts can reach one of the addresses in a list such as `["tcp://127.0.0.1:8500"]`.
fn is_open(settings: &Settings, path: &str) -> bool {
    let mut addresses = value(settings, path).split('"').filter_map(|url| url.split_once("://")?.1.parse().ok());
    addresses.any(|address: SocketAddr| !address.ip().is_loopback())
}

fn compare_shared((consul, theirs): (&str, &Settings), (quorate, ours): (&str, &Settings), losses: &mut Losses) {
    for (path, key) in SHARED {
        // Older releases of Consul lack some.
        let Some(there) = theirs.get(*path) else { continue };
        let synonym = SYNONYMS.iter().find(|(of, shown, _)| of == path && shown == there).map(|(.., ours)| *ours);
        let [there, here] = [synonym.unwrap_or(there), value(ours, path)].map(|it| it.trim_end_matches('.'));
        if there != here {
            let [there, here] = [there, here].map(|value| if value.is_empty() { "off" } else { value });
            let description = format!("the setting {key}");
            losses.add(&format!("setting-{key}"), &description, format!("{there} on {consul}"));
            losses.add(&format!("setting-{key}"), &description, format!("{here} on {quorate}"));
        }
    }
}

fn unknown(settings: &Settings) -> impl Iterator<Item = &String> {
    let is_known = |path: &str, set: &str| {
        SHARED.iter().any(|(shared, _)| *shared == path)
            || LOCAL.iter().flat_map(|line| line.split(' ')).any(|start| path.starts_with(start))
            || OFF == (path, set)
            || path.starts_with(DEPENDENT.0) && value(settings, DEPENDENT.1).is_empty()
    };
    settings.iter().filter(move |(path, set)| !set.is_empty() && !is_known(path, set)).map(|(path, _)| path)
}

fn value<'a>(settings: &'a Settings, path: &str) -> &'a str {
    settings.get(path).map_or("", String::as_str)
}

/// Zero values become empty.
fn flattened(config: &Value) -> Settings {
    let mut settings = Settings::new();
    let mut open = vec![(String::new(), config)];
    while let Some((path, value)) = open.pop() {
        let text = match value {
            Value::Object(fields) => {
                let dot = if path.is_empty() { "" } else { "." };
                open.extend(fields.iter().map(|(name, field)| (format!("{path}{dot}{name}"), field)));
                continue;
            }
            _ if quorate_json::is_zero(value) || value == "0s" => String::new(),
            Value::String(text) => text.escape_debug().to_string(),
            other => other.to_string(),
        };
        let path = RENAMED.iter().find(|(old, _)| *old == path).map_or(path, |(_, new)| (*new).to_owned());
        // Of two old names for one setting, either turns it on.
        let known = settings.entry(path).or_default();
        if known.is_empty() {
            *known = text;
        }
    }
    settings
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn lost(phase: Phase, consul: Value, quorate: Option<Value>) -> Vec<String> {
        let server = |name: &str, kind| Participant {
            name: name.to_owned(),
            id: String::new(),
            kind,
            address: ([10, 0, 0, 1], 8300).into(),
            version: String::new(),
            is_alive: true,
            report: None,
        };
        let members = vec![server("s1", Kind::ConsulServer), server("q1", Kind::QuorateServer)];
        let mut shown = BTreeMap::from([("s1".to_owned(), consul)]);
        shown.extend(quorate.map(|config| ("q1".to_owned(), config)));
        let mut losses = Losses::default();
        compare(&Overview { phase, members, ..Overview::default() }, &shown, &mut losses);
        losses.into_list().map(|loss| loss.id).collect()
    }

    #[test]
    fn a_shared_setting_must_be_equal_in_both_directions() {
        for (phase, on_consul) in [(Phase::Consul, true), (Phase::Consul, false), (Phase::Quorate, true)] {
            let [consul, quorate] = [on_consul, !on_consul].map(|is_on| json!({"ConnectEnabled": is_on}));
            assert_eq!(lost(phase, consul, Some(quorate)), ["setting-connect.enabled"]);
        }
        let consul = json!({"SessionTTLMin": "0s", "DNSDomain": "consul."});
        assert!(lost(Phase::Consul, consul, Some(json!({"SessionTTLMin": "10s", "DNSDomain": "consul"}))).is_empty());
    }

    #[test]
    fn the_names_of_consul_1_8_are_compared_too() {
        let consul =
            json!({"VerifyIncoming": false, "VerifyIncomingRPC": true, "ACLDefaultPolicy": "deny", "CAFile": "ca"});
        let quorate = json!({"TLS": {"InternalRPC": {"VerifyIncoming": true}}});
        assert_eq!(lost(Phase::Consul, consul, Some(quorate)), ["setting-acl.default_policy"]);
    }

    #[test]
    fn what_protects_a_server_is_compared() {
        let consul = json!({"HTTPBlockEndpoints": ["/v1/kv"], "TLSMinVersion": "tls12", "RPCMaxConnsPerClient": -1});
        let quorate = json!({"TLS": {"InternalRPC": {"TLSMinVersion": "TLSv1_2"}}, "RPCMaxConnsPerClient": 0});
        assert_eq!(lost(Phase::Consul, consul, Some(quorate)), ["setting-http_config.block_endpoints"]);
    }

    #[test]
    fn a_port_must_not_become_more_open() {
        let [closed, open] =
            ["127.0.0.1", "0.0.0.0"].map(|ip| json!({"HTTPAddrs": ["unix:///a", format!("tcp://{ip}:1")]}));
        assert_eq!(lost(Phase::Consul, closed.clone(), Some(open.clone())), ["open-listeners"]);
        assert_eq!(lost(Phase::Quorate, closed, Some(open)), [""; 0]);
    }

    #[test]
    fn what_is_not_known_is_reported() {
        let consul = json!({"New": {"On": true, "Off": 0}, "HTTPPort": 1});
        assert_eq!(lost(Phase::Consul, consul, None), ["setting-New.On", "unread-settings"]);
    }

    #[test]
    fn servers_that_would_leave_matter_only_for_a_switch() {
        let lost = |phase| lost(phase, json!({"LeaveOnTerm": true}), Some(json!({})));
        assert_eq!([lost(Phase::Consul), lost(Phase::Quorate)], [vec!["leave-on-terminate"], vec![]]);
    }
}
