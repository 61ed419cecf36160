//! The settings as `DebugConfig` of `/v1/agent/self` shows them: under Consul's names, and in its notation.
//!
//! Programs read ports, addresses and switches there. Secrets never appear, and nor do settings that mean nothing here.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use quorate_base::duration::go_text;
use quorate_cloud::join::Query;
use serde_json::{Value, json};

use quorate_config::Settings;

/// The port of a listener that is switched off.
const NO_PORT: i32 = -1;

type Entries = Vec<(&'static str, Value)>;

/// What the HTTP server doesn't know itself.
pub(super) fn of_agent(settings: &Settings) -> BTreeMap<&'static str, Value> {
    let parts = [listeners, dns, cluster, gossip, peers, federation, process];
    parts.into_iter().flat_map(|part| part(settings)).chain(unserved()).collect()
}

fn listeners(Settings { addresses, http, dns, .. }: &Settings) -> Entries {
    let sockets = http.sockets.iter().map(|path| format!("unix://{}", path.display()));
    let mut client_ips = Vec::new();
    for ip in addresses.http.iter().chain(&http.https).chain(&dns.addresses).map(SocketAddr::ip) {
        if !client_ips.contains(&ip) {
            client_ips.push(ip);
        }
    }
    vec![
        ("AdvertiseAddrWAN", json!(addresses.advertise_wan)),
        ("AllowWriteHTTPFrom", http.write_networks.iter().map(ToString::to_string).collect()),
        ("BindAddr", json!(addresses.nodes.ip())),
        ("ClientAddrs", json!(client_ips)),
        ("DNSAddrs", urls("tcp", &dns.addresses).chain(urls("udp", &dns.addresses)).collect()),
        ("DNSPort", port(&dns.addresses)),
        ("HTTPAddrs", urls("tcp", &addresses.http).chain(sockets).collect()),
        ("HTTPBlockEndpoints", json!(http.blocked_paths)),
        ("HTTPPort", port(&addresses.http)),
        ("HTTPSAddrs", urls("tcp", &http.https).collect()),
        ("HTTPSPort", port(&http.https)),
        ("RPCAdvertiseAddr", json!(format!("tcp://{}", SocketAddr::new(addresses.advertise, addresses.nodes.port())))),
        ("RPCBindAddr", json!(format!("tcp://{}", addresses.nodes))),
        ("SerfBindAddrLAN", json!(format!("tcp://{}", addresses.gossip))),
        ("TaggedAddresses", json!(addresses.tagged())),
    ]
}

fn dns(settings: &Settings) -> Entries {
    let zone = &settings.dns.zone;
    // Consul shows a domain as it was configured, and its default with a final dot.
    let domain = if zone.domain == "consul" { "consul." } else { &zone.domain };
    let ttl = |seconds: u32| duration(Duration::from_secs(seconds.into()));
    vec![
        ("DNSARecordLimit", json!(zone.a_record_limit)),
        ("DNSAllowStale", json!(zone.allow_stale)),
        ("DNSAltDomain", json!(zone.alt_domain.as_deref().unwrap_or_default())),
        ("DNSDomain", json!(domain)),
        ("DNSEnableTruncate", json!(zone.enable_truncate)),
        ("DNSMaxStale", duration(zone.max_stale)),
        ("DNSNodeTTL", ttl(zone.node_ttl_seconds)),
        ("DNSOnlyPassing", json!(zone.only_passing)),
        ("DNSRecursorTimeout", duration(zone.recursor_timeout)),
        ("DNSRecursors", json!(zone.recursors)),
        ("DNSServiceTTL", zone.service_ttl_seconds.iter().map(|(name, seconds)| (name, ttl(*seconds))).collect()),
        ("DNSUDPAnswerLimit", json!(zone.udp_answer_limit)),
    ]
}

fn cluster(settings: &Settings) -> Entries {
    let cluster = &settings.cluster;
    // As in Consul, expecting one server is the same as `bootstrap`.
    let expected = if cluster.is_server && !settings.is_dev { cluster.servers_expected } else { 0 };
    let mut entries = vec![
        ("Bootstrap", json!(expected == 1)),
        ("BootstrapExpect", json!(if expected == 1 { 0 } else { expected })),
        ("DisableRemoteExec", json!(!cluster.allows_remote_exec)),
        ("NodeMeta", json!(settings.node.meta)),
        ("ReadReplica", json!(cluster.is_read_replica)),
        ("RejoinAfterLeave", json!(cluster.rejoin_after_leave)),
        ("RetryJoinIntervalLAN", duration(cluster.retry_interval)),
        ("RetryJoinLAN", to_join(&cluster.retry_join, &cluster.clouds)),
        ("RetryJoinMaxAttemptsLAN", json!(cluster.retries_max)),
        ("StartJoinAddrsLAN", json!(cluster.start_join)),
    ];
    let acl = settings.acl.enforced.clone().unwrap_or_default();
    let is_closed = acl.default_policy == quorate_protocol::DefaultPolicy::Deny;
    let resolver = json!({
        "ACLsEnabled": settings.acl.enforced.is_some(),
        "ACLDefaultPolicy": if is_closed { "deny" } else { "allow" },
        "ACLDownPolicy": acl.down_policy.word(),
        "ACLTokenTTL": duration(acl.ttl),
    });
    entries.extend([("ACLEnableKeyListPolicy", json!(acl.has_key_list_policy)), ("ACLResolverSettings", resolver)]);
    entries
}

fn gossip(Settings { gossip, coordinates, .. }: &Settings) -> Entries {
    let encryption = json!({
        "EncryptVerifyIncoming": gossip.options.verify_incoming,
        "EncryptVerifyOutgoing": gossip.options.verify_outgoing,
    });
    vec![
        ("DisableCoordinates", json!(!coordinates.is_enabled)),
        ("GossipLANProbeInterval", duration(gossip.watching.probe_interval)),
        ("GossipLANProbeTimeout", duration(gossip.watching.probe_timeout)),
        ("GossipLANSuspicionMult", json!(gossip.watching.suspicion_mult)),
        ("ReconnectTimeoutLAN", duration(gossip.reconnect_timeout)),
        ("SerfAllowedCIDRsLAN", gossip.member_networks.iter().map(ToString::to_string).collect()),
        ("StaticRuntimeConfig", encryption),
    ]
}

fn peers(Settings { peers, certificates, entries, .. }: &Settings) -> Entries {
    let [incoming, outgoing, names] = peers.tls.verifications();
    let tls = json!({
        "TLSMinVersion": peers.tls.version_min(),
        "VerifyIncoming": incoming,
        "VerifyOutgoing": outgoing,
        "VerifyServerHostname": names,
    });
    let connections_max = Some(peers.limits.connections_per_address_max).filter(|max| *max != usize::MAX);
    let intentions = entries.allows_by_default.map_or("", |allows| if allows { "allow" } else { "deny" });
    vec![
        ("AutoConfig", json!({"Authorizer": {"Enabled": certificates.introductions.is_some()}})),
        ("AutoEncryptAllowTLS", json!(certificates.accepts_tokens)),
        ("DefaultIntentionPolicy", json!(intentions)),
        ("RPCHoldTimeout", duration(peers.leader_wait)),
        ("RPCMaxConnsPerClient", json!(connections_max.unwrap_or(0))),
        ("TLS", json!({"InternalRPC": tls})),
    ]
}

fn to_join(addresses: &[String], clouds: &[Query]) -> Value {
    addresses.iter().cloned().chain(clouds.iter().map(Query::to_string)).collect()
}

fn federation(Settings { federation, addresses, acl, .. }: &Settings) -> Entries {
    let mut entries = vec![
        ("ACLTokenReplication", json!(acl.enforced.as_ref().is_some_and(|acl| acl.replicates_tokens))),
        ("SerfPortWAN", port(federation.pool.as_ref().map(|pool| pool.bind).as_slice())),
        ("TranslateWANAddrs", json!(federation.translates_addresses)),
    ];
    if let Some(pool) = &federation.pool {
        entries.extend([
            ("RetryJoinIntervalWAN", duration(pool.retry_interval)),
            ("RetryJoinMaxAttemptsWAN", json!(pool.retries_max)),
            ("RetryJoinWAN", to_join(&pool.retry_join, &pool.clouds)),
            (
                "SerfAdvertiseAddrWAN",
                json!(format!("tcp://{}", SocketAddr::new(addresses.advertise_wan, pool.bind.port()))),
            ),
            ("SerfAllowedCIDRsWAN", pool.member_networks.iter().map(ToString::to_string).collect()),
            ("SerfBindAddrWAN", json!(format!("tcp://{}", pool.bind))),
            ("StartJoinAddrsWAN", json!(pool.start_join)),
        ]);
    }
    entries
}

fn process(Settings { checks, connect, process, log, limits, .. }: &Settings) -> Entries {
    vec![
        ("CheckOutputMaxSize", json!(checks.output_bytes_max)),
        ("CheckUpdateInterval", duration(checks.update_interval)),
        ("ConnectEnabled", json!(connect.is_enabled)),
        ("EnableLocalScriptChecks", json!(checks.enable_local_scripts || checks.enable_scripts)),
        ("EnableRemoteScriptChecks", json!(checks.enable_scripts)),
        ("HTTPMaxConnsPerClient", json!(limits.connections_per_client_max)),
        ("LeaveOnTerm", json!(process.leave_on_terminate)),
        ("Logging", json!({ "LogLevel": log.level.as_str(), "LogJSON": log.is_json })),
        ("SkipLeaveOnInt", json!(process.skip_leave_on_interrupt)),
    ]
}

/// What Quorate doesn't have, as a Consul reports it that has it switched off.
fn unserved() -> Entries {
    vec![("PeeringEnabled", json!(false)), ("SegmentName", json!(""))]
}

fn urls(scheme: &'static str, addresses: &[SocketAddr]) -> impl Iterator<Item = String> {
    addresses.iter().map(move |address| format!("{scheme}://{address}"))
}

fn port(addresses: &[SocketAddr]) -> Value {
    json!(addresses.first().map_or(NO_PORT, |address| address.port().into()))
}

fn duration(duration: Duration) -> Value {
    json!(go_text(duration))
}
