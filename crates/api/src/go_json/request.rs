//! What a request may contain besides the fields of its type.

/// The fields that some release of Consul has in a request, and that some of our types lack. Clients send them all the
/// time, empty. With a value they ask for something that we don't do.
const CONSUL_FIELDS: [&str; 31] = [
    // Consul Enterprise, and peering.
    "AuthMethodNamespace",
    "EnterpriseMeta",
    "IDPLogoutURL",
    "Namespace",
    "NamespaceRules",
    "Partition",
    "Peer",
    "PeerName",
    "SamenessGroup",
    // Removed features: script checks in one string, managed proxies, and legacy tokens.
    "Legacy",
    "Proxy",
    "ProxyDestination",
    "Script",
    "Type",
    // Consul has several types for a service or a check, and clients use one for all.
    "ContentHash",
    "CreateIndex",
    "Datacenter",
    "Definition",
    "DeregisterCriticalServiceAfterDuration",
    "DisableRedirects",
    "H2PING",
    "H2PingUseTLS",
    "Interval",
    "IntervalDuration",
    "Locality",
    "ModifyIndex",
    "OSService",
    "SessionName",
    "TCPUseTLS",
    "Timeout",
    "TimeoutDuration",
];

/// What becomes of a key of an object.
#[derive(PartialEq, Eq)]
pub(super) enum Verdict {
    /// It is read into its field.
    Read,
    /// It asks for nothing.
    Skip,
    /// It asks for something that wouldn't happen.
    Refuse,
}

/// The targets of a prepared query are judged together, when the query is validated.
const FAILOVER_TARGET: &str = "structs.QueryFailoverTarget";

/// Judges a key of a container by its value, which is JSON text. `is_field` says whether the container has it.
pub(super) fn judge(container: &str, key: &str, value: &[u8], is_field: bool) -> Verdict {
    let is_among = |names: &[&str]| names.iter().any(|name| name.eq_ignore_ascii_case(key));
    // There is one namespace and one partition, and there are no peers.
    let is_tenancy = is_among(&["Namespace", "Partition"]);
    let is_unset = || is_empty(value) || is_tenancy && value.eq_ignore_ascii_case(b"\"default\"");
    if is_field {
        let is_elsewhere = (is_tenancy || is_among(&["PeerName"])) && !is_unset() && container != FAILOVER_TARGET;
        return if is_elsewhere { Verdict::Refuse } else { Verdict::Read };
    }
    if is_among(&CONSUL_FIELDS) && is_unset() { Verdict::Skip } else { Verdict::Refuse }
}

/// Whether JSON text is the value that Go has if nothing is given.
pub(super) fn is_empty(value: &[u8]) -> bool {
    match value {
        [b'[', inside @ .., b']'] | [b'{', inside @ .., b'}'] => inside.trim_ascii().is_empty(),
        _ => matches!(value, b"null" | b"false" | b"0" | b"\"\""),
    }
}
