//! The rules of each command.

use super::Rule::{self, Excludes, Filled, Lacks, Need};

/// The commands that take `-stale`. The others write, or ask only the agent.
pub(super) const STALE_READERS: &[&str] = &[
    "acl auth-method list",
    "acl auth-method read",
    "acl binding-rule list",
    "acl binding-rule read",
    "acl policy list",
    "acl policy read",
    "acl role list",
    "acl role read",
    "acl templated-policy list",
    "acl templated-policy read",
    "acl token list",
    "acl token read",
    "acl translate-rules",
    "catalog datacenters",
    "catalog nodes",
    "catalog services",
    "config history",
    "config list",
    "config read",
    "connect ca get-config",
    "doctor",
    "explain acl",
    "explain connection",
    "explain dns",
    "grid apply",
    "grid list",
    "grid plan",
    "grid show",
    "grid status",
    "grid watch",
    "intention check",
    "intention get",
    "intention history",
    "intention list",
    "intention match",
    "kv export",
    "kv get",
    "kv history",
    "operator autopilot get-config",
    "operator autopilot health",
    "operator autopilot state",
    "operator datacenters list",
    "operator history status",
    "operator raft list-peers",
    "operator upgrade status",
    "operator usage instances",
    "rtt",
    "snapshot agent",
    "snapshot save",
    "timeline",
    "watch",
];

/// The flags that say whose data to read.
const SOURCE: &[&str] = &["http-addr", "datacenter", "stale", "namespace", "partition"];

/// Commands, and the rules that hold for each of them.
pub(super) const RULES: &[(&[&str], &[Rule])] = &[
    (
        &["acl auth-method update"],
        &[Filled(&["config", "kubernetes-host", "kubernetes-ca-cert", "kubernetes-service-account-jwt"])],
    ),
    (&["acl binding-rule create"], &[Filled(&["selector"])]),
    (&["cluster init", "cluster join"], &[Filled(&["bind", "config-dir", "node", "unit"])]),
    (&["cluster token create"], &[Excludes("new-datacenter", &["server", "uses"])]),
    (&["acl binding-rule update"], &[Filled(&["bind-name"]), Excludes("clear", &["selector"])]),
    (&["acl policy create"], &[Need(&["token-secret"], &["from-token"]), Filled(&["valid-datacenter"])]),
    (&["acl policy delete", "acl policy read", "acl role delete", "acl role read"], &[Excludes("id", &["name"])]),
    (
        &["acl policy update"],
        &[
            Filled(&["id", "valid-datacenter"]),
            Excludes("clear=rules", &["rules"]),
            Excludes("clear=datacenters", &["valid-datacenter"]),
        ],
    ),
    (&["acl role update"], &[Filled(&["name"])]),
    (
        &["acl role update", "acl token update"],
        &[Filled(&["templated-policy", "templated-policy-file", "append-templated-policy-file"])],
    ),
    (&["acl token read"], &[Excludes("self", &["id"])]),
    (
        &["acl token update"],
        &[
            Excludes("clear=policies", &["merge-policies"]),
            Excludes("clear=roles", &["merge-roles"]),
            Excludes("clear=service-identities", &["merge-service-identities"]),
            Excludes("clear=node-identities", &["merge-node-identities"]),
        ],
    ),
    (&["acl translate-rules"], &[Need(&["datacenter", "stale"], &["token-accessor", "token-secret"])]),
    (&["catalog datacenters", "keyring"], &[Lacks(&["datacenter"])]),
    (&["catalog services"], &[Excludes("node", &["node-meta"])]),
    (
        &["connect envoy"],
        &[
            Excludes("sidecar-for", &["proxy-id", "gateway", "mesh-gateway"]),
            Need(&["service", "expose-servers"], &["gateway", "mesh-gateway"]),
            Need(&["wan-address", "bind-address", "deregister-after-critical"], &["register"]),
            Need(&["envoy-ready-bind-address"], &["envoy-ready-bind-port"]),
            Need(&["envoy-ready-bind-port"], &["envoy-ready-bind-address"]),
        ],
    ),
    (
        &["connect proxy"],
        &[
            Excludes("sidecar-for", &["proxy-id"]),
            Need(&["service-addr"], &["listen"]),
            Need(&["register-id"], &["register"]),
        ],
    ),
    (&["connect redirect-traffic"], &[Need(SOURCE, &["proxy-id"]), Filled(&["netns"])]),
    (&["event", "exec"], &[Filled(&["node", "service", "tag"])]),
    (&["exec", "kv import", "kv undo", "operator datacenters accept"], &[Filled(&["prefix"])]),
    (&["explain acl"], &[Filled(&["accessor-id"])]),
    (
        &["grid show"],
        &[
            Excludes("format=descriptor", &["path", "depth", "schema"]),
            Excludes("format=prometheus", &["path", "depth", "schema"]),
            Excludes("format=schema", &["path", "depth"]),
        ],
    ),
    (&["kv delete"], &[Excludes("all", &["cas"])]),
    (
        &["kv export"],
        &[Excludes("snapshot", SOURCE), Excludes("snapshot", &["as-of", "partial"]), Excludes("as-of", &["partial"])],
    ),
    (
        &["kv get"],
        &[
            Need(&["separator"], &["keys"]),
            Excludes("keys", &["base64", "detailed"]),
            Excludes("recurse", &["separator"]),
        ],
    ),
    (
        &["kv put"],
        &[
            Need(&["modify-index"], &["cas"]),
            Need(&["session"], &["acquire", "release"]),
            Excludes("cas", &["acquire", "release"]),
            Excludes("acquire", &["release"]),
        ],
    ),
    (&["lock"], &[Excludes("timeout", &["try"])]),
    (
        &["login"],
        &[Excludes("type=oidc", &["bearer-token-file"]), Need(&["oidc-callback-listen-addr"], &["type=oidc"])],
    ),
    (&["logout"], &[Filled(&["token", "token-file"])]),
    (&["maint"], &[Filled(&["service"])]),
    (&["migrate host", "migrate host-back", "migrate server-config"], &[Lacks(&["datacenter"])]),
    (&["operator raft transfer-leader"], &[Filled(&["id"])]),
    (&["rtt"], &[Excludes("wan", &["datacenter", "stale"])]),
    (
        &["services register"],
        &[Need(&["address", "id", "kind", "meta", "port", "socket", "tag", "tagged-address"], &["name"])],
    ),
    (&["snapshot inspect"], &[Need(&["kvdepth", "kvfilter"], &["kvdetails"])]),
    (&["tls ca create"], &[Need(&["additional-name-constraint"], &["name-constraint"])]),
];
