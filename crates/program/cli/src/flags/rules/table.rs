//! The rules of each command.

use super::Rule::{self, Excludes, Lacks, MayBeEmpty, Need, NotRoot};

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
        &[
            "acl auth-method create",
            "acl auth-method update",
            "acl binding-rule create",
            "acl binding-rule update",
            "acl policy create",
            "acl policy update",
            "acl role create",
            "acl role update",
            "acl token clone",
            "acl token create",
            "acl token update",
        ],
        &[MayBeEmpty(&["description"])],
    ),
    (
        &["acl auth-method create", "acl auth-method update"],
        &[MayBeEmpty(&["display-name", "token-locality", "token-name-format"])],
    ),
    (&["acl binding-rule update"], &[Excludes("clear", &["selector"])]),
    (&["acl policy create"], &[Need(&["token-secret"], &["from-token"])]),
    (&["acl policy delete", "acl policy read", "acl role delete", "acl role read"], &[Excludes("id", &["name"])]),
    (
        &["acl policy update"],
        &[Excludes("clear=rules", &["rules"]), Excludes("clear=datacenters", &["valid-datacenter"])],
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
    (
        &["agent"],
        &[
            // These switch off what a file has set.
            MayBeEmpty(&["alt-domain", "data-dir", "encrypt", "join-token", "log-file", "pid-file", "ui-dir"]),
            // Templates leave these empty for the default.
            MayBeEmpty(&["node", "recursor", "segment"]),
        ],
    ),
    (&["catalog datacenters", "keyring"], &[Lacks(&["datacenter"])]),
    (&["catalog services"], &[Excludes("node", &["node-meta"])]),
    (&["cluster init", "cluster join"], &[NotRoot(&["config-dir"])]),
    (&["cluster token create"], &[Excludes("new-datacenter", &["server", "uses"])]),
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
    (&["connect redirect-traffic"], &[Need(SOURCE, &["proxy-id"])]),
    (&["exec", "kv import", "kv undo", "operator datacenters accept"], &[NotRoot(&["prefix"])]),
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
            MayBeEmpty(&["separator"]),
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
    (&["maint"], &[MayBeEmpty(&["reason"])]),
    (&["members"], &[MayBeEmpty(&["segment"])]),
    (&["migrate host", "migrate host-back", "migrate server-config"], &[Lacks(&["datacenter"])]),
    (&["operator autopilot set-config"], &[MayBeEmpty(&["redundancy-zone-tag", "upgrade-version-tag"])]),
    (&["rtt"], &[Excludes("wan", &["datacenter", "stale"])]),
    (
        &["services register"],
        &[Need(&["address", "id", "kind", "meta", "port", "socket", "tag", "tagged-address"], &["name"])],
    ),
    (&["snapshot inspect"], &[Need(&["kvdepth", "kvfilter"], &["kvdetails"])]),
    (&["snapshot rollback"], &[Excludes("discard", &["before", "dry-run", "revive-tokens"])]),
    (&["tls ca create"], &[Need(&["additional-name-constraint"], &["name-constraint"])]),
    (&["validate"], &[MayBeEmpty(&["data-dir"])]),
];
