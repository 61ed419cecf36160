//! Which release of Consul knows which field. Its servers drop the others without an error, and an intention that loses
//! a condition allows more.

use serde_json::Value;

use crate::entry::Entry;
use crate::model::{Intention, Typed};
use crate::shape::{Shape, Shown};
use crate::tree::{Tree, is_blank, is_zero};

/// The three numbers of a version.
pub type Release = [u32; 3];

/// For fields of the official client whose first release is not known.
const UNKNOWN: Release = [u32::MAX; 3];

/// The fields that were added after Consul 1.8, as the ends of their paths, by a release that has them.
const ADDED: &[(Release, &[&str])] = &[
    ([1, 9, 0], &["Permissions", "LoadBalancer"]),
    ([1, 10, 0], &["service-defaults.Mode", "proxy-defaults.Mode", "TransparentProxy", "UpstreamConfig"]),
    ([1, 11, 0], &["RequestHeaders", "ResponseHeaders", "SDS", "Listeners.TLS"]),
    ([1, 12, 0], &["mesh.TLS", "TLSMinVersion", "TLSMaxVersion", "CipherSuites"]),
    ([1, 13, 0], &["mesh.HTTP", "service-defaults.Destination", "MaxInboundConnections", "Sources.Peer", "SourcePeer"]),
    ([1, 13, 2], &["LocalConnectTimeoutMs", "LocalRequestTimeoutMs", "EnforcingConsecutive5xx"]),
    ([1, 13, 3], &["ingress-gateway.Defaults", "Services.MaxConnections"]),
    ([1, 13, 3], &["Services.MaxPendingRequests", "Services.MaxConcurrentRequests"]),
    ([1, 13, 7], &["service-resolver.RequestTimeout"]),
    ([1, 14, 0], &["mesh.Peering", "BalanceInboundConnections", "BalanceOutboundConnections"]),
    ([1, 14, 0], &["RetryOn", "Redirect.Peer", "Failover.Targets"]),
    ([1, 15, 0], &["IdleTimeout", "EnvoyExtensions", "AccessLogs", "Overrides.Peer", "Defaults.Peer"]),
    ([1, 15, 0], &["ingress-gateway.Defaults.PassiveHealthCheck", "Services.PassiveHealthCheck"]),
    ([1, 16, 0], &["JWT", "SamenessGroup", "SourceSamenessGroup", "MutualTLSMode", "AllowEnablingPermissiveMutualTLS"]),
    ([1, 16, 0], &["BaseEjectionTime", "MaxEjectionPercent", "FailoverPolicy", "Failover.Policy"]),
    ([1, 16, 0], &["PrioritizeByLocality", "ConsulVersion", "EnvoyVersion"]),
    ([1, 17, 0], &["RateLimits", "JWKSCluster", "Listeners.Default", "Listeners.Override"]),
    ([1, 17, 0], &["Filters.JWT", "RetryFilter", "TimeoutFilter", "ResponseFilters"]),
    ([1, 19, 0], &["CaseInsensitive", "DisableAutoHostRewrite"]),
    ([1, 20, 1], &["ValidateClusters", "HTTP.Incoming", "Header.Contains", "Header.IgnoreCase"]),
    (UNKNOWN, &["MaxRequestHeadersKB", "UseSNI", "ExtAuthz", "ExtProc", "Headers.Invert", "Limits.PassiveHealthCheck"]),
    (UNKNOWN, &["Consecutive5xx", "ConsecutiveGatewayFailure", "EnforcingConsecutiveGatewayFailure"]),
    (UNKNOWN, &["api-gateway.TLS", "api-gateway.Defaults", "api-gateway.Listeners.TLS.SDS"]),
    (UNKNOWN, &["Services.Limits", "Rules.Services.TLS", "tcp-route.Services.TLS"]),
];

/// The path of a field that is set in an entry, and that this release would drop.
pub fn unknown_in_entry(entry: &Entry, release: Release) -> Option<String> {
    let kind = entry.kind.word();
    if release < [1, 8, 4] && !is_zero(&entry.tree["Meta"]) {
        return Some(format!("{kind}.Meta"));
    }
    unknown(&entry.tree, Shape::Record(entry.kind.fields()), kind, release)
}

/// The path of a field that is set in an intention, and that this release would drop.
pub fn unknown_in_intention(intention: &Intention, release: Release) -> Option<String> {
    unknown(&intention.to_api(), Intention::SHAPE, "intention", release)
}

fn unknown(value: &Value, shape: Shape, path: &str, release: Release) -> Option<String> {
    match shape {
        Shape::List(of) => value.as_array()?.iter().find_map(|item| unknown(item, *of, path, release)),
        Shape::Map(of) => value.pairs().find_map(|(_, item)| unknown(item, *of, path, release)),
        Shape::Record(fields) => fields.iter().find_map(|field| {
            let value = value.get(field.name)?;
            let is_set = !is_blank(value) || (field.shown == Shown::IfGiven && value.is_number());
            let path = format!("{path}.{}", field.name);
            if is_set && is_newer(&path, release) { Some(path) } else { unknown(value, field.shape, &path, release) }
        }),
        _ => None,
    }
}

fn is_newer(path: &str, release: Release) -> bool {
    let mut newer = ADDED.iter().filter(|(since, _)| release < *since).flat_map(|(_, ends)| *ends);
    newer.any(|end| path.strip_suffix(end).is_some_and(|rest| rest.is_empty() || rest.ends_with('.')))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_fields_that_are_set_and_newer_are_reported() {
        let unknown = |text: &str, minor| unknown_in_entry(&Entry::from_file(text).unwrap(), [1, minor, 9]);
        let guarded = r#"kind = "service-intentions" name = "db" jwt { providers = [{ name = "sso" }] }"#;
        assert_eq!((unknown(guarded, 13).as_deref(), unknown(guarded, 16)), (Some("service-intentions.JWT"), None));
        let plain = r#"kind = "service-defaults" name = "db" transparent_proxy {} meta { JWT = "1" }"#;
        assert_eq!(unknown(plain, 8), None);
        let nested = r#"kind = "service-resolver" name = "db" failover { "*" { targets = [{ service = "a" }] } }"#;
        assert_eq!(unknown(nested, 13).as_deref(), Some("service-resolver.Failover.Targets"));
    }
}
