//! All routes of Consul 1.13.9 and some newer ones: what answers each of them, and the permission that a client needs.
//! What is refused to everybody needs no permission.

use hyper::Method;
use quorate_protocol::Access::{Read, Write};
use quorate_protocol::Resource::{
    Acl, Agent, Event, Intention, Key, Keyring, Mesh, Node, Operator, Query, Service, Session,
};

use super::Needs::{self, Cluster, Nothing, Own, Sees, To};
use super::acl::{login, own, read, write};
use super::mesh::{self, NO_PEERING};
use super::{
    Action, Verb, agent, agent_checks, agent_control, agent_health, agent_host, agent_metrics, agent_services,
    datacenters, explain_dns, grid, inspect, migration,
};
use super::{
    authorize, autopilot, ca, catalog, config, coordinate, event, health, intentions, keyring, kv, pool, query, raft,
    service_ca, session, snapshot, status, summary, txn, upgrade,
};

pub(super) type Entry = (&'static str, &'static [Verb]);

pub(super) const fn get(needs: Needs, action: Action) -> Verb {
    Verb { method: Method::GET, needs, action }
}

pub(super) const fn put(needs: Needs, action: Action) -> Verb {
    Verb { method: Method::PUT, needs, action }
}

pub(super) const fn post(needs: Needs, action: Action) -> Verb {
    Verb { method: Method::POST, needs, action }
}

const fn delete(needs: Needs, action: Action) -> Verb {
    Verb { method: Method::DELETE, needs, action }
}

/// The routes of this table, in no order.
pub(super) fn entries() -> impl Iterator<Item = Entry> {
    [SERVED, FOR_UI, ACL, AGENT, MESH, INTERNAL].into_iter().flatten().copied()
}

/// Whether a route exists only while ACLs are enabled.
pub(super) fn is_about_acls(pattern: &str) -> bool {
    ACL.iter().any(|(own, _)| *own == pattern)
}

const SERVED: &[Entry] = &[
    ("/v1/agent/members", &[get(Sees(Node), pool::MEMBERS)]),
    ("/v1/agent/metrics", &[get(Own(Agent, Read), agent_metrics::GET)]),
    ("/v1/agent/self", &[get(Own(Agent, Read), agent::SELF)]),
    ("/v1/agent/version", &[get(Nothing, agent::VERSION)]),
    ("/v1/catalog/datacenters", &[get(Nothing, catalog::DATACENTERS)]),
    ("/v1/catalog/deregister", &[put(To(Node, Write), catalog::DEREGISTER)]),
    ("/v1/catalog/node-services/", &[get(Sees(Node), catalog::NODE_SERVICES)]),
    ("/v1/catalog/node/", &[get(Sees(Node), catalog::NODE)]),
    ("/v1/catalog/nodes", &[get(Sees(Node), catalog::NODES)]),
    ("/v1/catalog/register", &[put(To(Node, Write), catalog::REGISTER)]),
    ("/v1/catalog/service/", &[get(Sees(Service), catalog::SERVICE)]),
    ("/v1/catalog/services", &[get(Sees(Service), catalog::SERVICES)]),
    ("/v1/coordinate/datacenters", &[get(Nothing, coordinate::DATACENTERS)]),
    ("/v1/coordinate/node/", &[get(To(Node, Read), coordinate::NODE)]),
    ("/v1/coordinate/nodes", &[get(Sees(Node), coordinate::NODES)]),
    ("/v1/coordinate/update", &[put(To(Node, Write), coordinate::UPDATE)]),
    ("/v1/event/fire/", &[put(To(Event, Write), event::FIRE)]),
    ("/v1/event/list", &[get(Sees(Event), event::LIST)]),
    ("/v1/health/checks/", &[get(Sees(Service), health::CHECKS)]),
    ("/v1/health/node/", &[get(Sees(Node), health::NODE)]),
    ("/v1/health/service/", &[get(Sees(Service), health::SERVICE)]),
    ("/v1/health/state/", &[get(Sees(Node), health::STATE)]),
    ("/v1/kv/", &[get(To(Key, Read), kv::GET), put(To(Key, Write), kv::PUT), delete(To(Key, Write), kv::DELETE)]),
    (
        "/v1/operator/autopilot/configuration",
        &[get(To(Operator, Read), autopilot::GET), put(To(Operator, Write), autopilot::PUT)],
    ),
    ("/v1/operator/autopilot/health", &[get(To(Operator, Read), autopilot::HEALTH)]),
    ("/v1/operator/autopilot/state", &[get(To(Operator, Read), autopilot::STATE)]),
    // Our own.
    ("/v1/operator/ca/roots", &[get(Nothing, ca::ROOTS)]),
    ("/v1/operator/ca/rotate", &[post(To(Operator, Write), ca::ROTATE)]),
    ("/v1/operator/datacenters", &[get(To(Operator, Read), datacenters::LIST)]),
    ("/v1/operator/datacenters/accept", &[put(To(Operator, Write), datacenters::ACCEPT)]),
    ("/v1/operator/datacenters/merge/", &[put(To(Operator, Write), datacenters::MERGE)]),
    ("/v1/operator/datacenters/promote/", &[put(To(Operator, Write), datacenters::PROMOTE)]),
    ("/v1/operator/datacenters/readmit/", &[put(To(Operator, Write), datacenters::READMIT)]),
    ("/v1/operator/datacenters/remove/", &[put(To(Operator, Write), datacenters::REMOVE)]),
    (
        "/v1/operator/datacenters/replicate/",
        &[put(To(Operator, Write), datacenters::REPLICATE), delete(To(Operator, Write), datacenters::STOP_REPLICATING)],
    ),
    (
        "/v1/operator/keyring",
        &[
            get(To(Keyring, Read), keyring::LIST),
            post(To(Keyring, Write), keyring::INSTALL),
            put(To(Keyring, Write), keyring::USE),
            delete(To(Keyring, Write), keyring::REMOVE),
        ],
    ),
    ("/v1/operator/migration", &[get(To(Acl, Write), migration::OVERVIEW), put(To(Acl, Write), migration::ADVANCE)]),
    ("/v1/operator/migration/consul", &[get(To(Acl, Write), migration::EXAMINE)]),
    ("/v1/operator/migration/finish", &[put(To(Acl, Write), migration::FINISH)]),
    ("/v1/operator/migration/hand-back", &[put(To(Acl, Write), migration::HAND_BACK)]),
    (
        "/v1/operator/migration/snapshot",
        &[get(To(Acl, Write), migration::SAVE), put(To(Acl, Write), migration::RESTORE)],
    ),
    ("/v1/operator/raft/configuration", &[get(To(Operator, Read), raft::CONFIGURATION)]),
    ("/v1/operator/raft/peer", &[delete(Cluster(Operator, Write), raft::REMOVE)]),
    // These two are our own.
    ("/v1/operator/upgrade", &[get(To(Operator, Read), upgrade::STATUS)]),
    ("/v1/operator/upgrade/finalize", &[put(Cluster(Operator, Write), upgrade::FINALIZE)]),
    // These two are newer than 1.13.
    ("/v1/operator/raft/transfer-leader", &[post(Cluster(Operator, Write), raft::TRANSFER)]),
    ("/v1/operator/usage", &[get(To(Operator, Read), summary::USAGE)]),
    ("/v1/query", &[get(Sees(Query), query::LIST), post(To(Query, Write), query::CREATE)]),
    (
        "/v1/query/",
        &[
            get(To(Query, Read), query::GET),
            put(To(Query, Write), query::UPDATE),
            delete(To(Query, Write), query::DELETE),
        ],
    ),
    ("/v1/query/*/execute", &[get(Sees(Service), query::EXECUTE)]),
    ("/v1/query/*/explain", &[get(To(Query, Read), query::EXPLAIN)]),
    ("/v1/session/create", &[put(To(Session, Write), session::CREATE)]),
    ("/v1/session/destroy/", &[put(To(Session, Write), session::DESTROY)]),
    ("/v1/session/info/", &[get(Sees(Session), session::INFO)]),
    ("/v1/session/list", &[get(Sees(Session), session::LIST)]),
    ("/v1/session/node/", &[get(Sees(Session), session::NODE)]),
    ("/v1/session/renew/", &[put(To(Session, Write), session::RENEW)]),
    ("/v1/snapshot", &[get(To(Acl, Write), snapshot::GET), put(Cluster(Acl, Write), snapshot::PUT)]),
    ("/v1/status/leader", &[get(Nothing, status::LEADER)]),
    // Our own, for proxies and orchestration.
    ("/v1/status/leader-check", &[get(Nothing, status::LEADER_CHECK)]),
    ("/v1/status/leader-check/", &[get(Nothing, status::LEADER_CHECK)]),
    ("/v1/status/peers", &[get(Nothing, status::PEERS)]),
    ("/v1/status/raft-health", &[get(Nothing, status::RAFT_HEALTH)]),
    ("/v1/txn", &[put(To(Key, Write), txn::PUT)]),
];

/// Our own, for the web UI.
const FOR_UI: &[Entry] = &[
    ("/v1/explain/dns/", &[get(Sees(Service), explain_dns::GET)]),
    ("/v1/grid/", &[get(To(Key, Read), grid::GET), put(To(Key, Write), grid::PUT)]),
    ("/v1/grids", &[get(Sees(Key), grid::LIST)]),
    ("/v1/search/kv", &[get(Sees(Key), inspect::KEYS)]),
    ("/v1/search/locks", &[get(Sees(Key), inspect::LOCKS)]),
];

const READ_ACL: Needs = To(Acl, Read);
const WRITE_ACL: Needs = To(Acl, Write);

const ACL: &[Entry] = &[
    ("/v1/acl/auth-method", &[put(WRITE_ACL, write::AUTH_METHOD)]),
    (
        "/v1/acl/auth-method/",
        &[
            get(READ_ACL, read::AUTH_METHOD),
            put(WRITE_ACL, write::AUTH_METHOD),
            delete(WRITE_ACL, write::DELETE_AUTH_METHOD),
        ],
    ),
    ("/v1/acl/auth-methods", &[get(READ_ACL, read::AUTH_METHODS)]),
    ("/v1/acl/binding-rule", &[put(WRITE_ACL, write::BINDING_RULE)]),
    (
        "/v1/acl/binding-rule/",
        &[
            get(READ_ACL, read::BINDING_RULE),
            put(WRITE_ACL, write::BINDING_RULE),
            delete(WRITE_ACL, write::DELETE_BINDING_RULE),
        ],
    ),
    ("/v1/acl/binding-rules", &[get(READ_ACL, read::BINDING_RULES)]),
    ("/v1/acl/bootstrap", &[put(Nothing, write::BOOTSTRAP)]),
    ("/v1/acl/login", &[post(Nothing, login::LOGIN)]),
    ("/v1/acl/logout", &[post(Nothing, login::LOGOUT)]),
    ("/v1/acl/oidc/auth-url", &[post(Nothing, login::OIDC_AUTH_URL)]),
    ("/v1/acl/oidc/callback", &[post(Nothing, login::OIDC_CALLBACK)]),
    ("/v1/acl/policies", &[get(READ_ACL, read::POLICIES)]),
    ("/v1/acl/policy", &[put(WRITE_ACL, write::POLICY)]),
    (
        "/v1/acl/policy/",
        &[get(READ_ACL, read::POLICY), put(WRITE_ACL, write::POLICY), delete(WRITE_ACL, write::DELETE_POLICY)],
    ),
    ("/v1/acl/policy/name/", &[get(READ_ACL, read::POLICY_NAMED)]),
    ("/v1/acl/replication", &[get(Nothing, own::REPLICATION)]),
    ("/v1/acl/role", &[put(WRITE_ACL, write::ROLE)]),
    ("/v1/acl/role/", &[get(READ_ACL, read::ROLE), put(WRITE_ACL, write::ROLE), delete(WRITE_ACL, write::DELETE_ROLE)]),
    ("/v1/acl/role/name/", &[get(READ_ACL, read::ROLE_NAMED)]),
    ("/v1/acl/roles", &[get(READ_ACL, read::ROLES)]),
    ("/v1/acl/token", &[put(WRITE_ACL, write::TOKEN)]),
    (
        "/v1/acl/token/",
        &[get(READ_ACL, read::TOKEN), put(WRITE_ACL, write::TOKEN), delete(WRITE_ACL, write::DELETE_TOKEN)],
    ),
    ("/v1/acl/token/self", &[get(Nothing, read::OWN_TOKEN)]),
    ("/v1/acl/tokens", &[get(READ_ACL, read::TOKENS)]),
    ("/v1/agent/token/", &[put(Own(Agent, Write), own::AGENT_TOKEN)]),
    ("/v1/internal/acl/authorize", &[post(Nothing, own::AUTHORIZE)]),
    // Newer than 1.13.
    ("/v1/acl/templated-policies", &[get(Own(Acl, Read), own::TEMPLATES)]),
    ("/v1/acl/templated-policy/name/", &[get(Own(Acl, Read), own::TEMPLATE)]),
    ("/v1/acl/templated-policy/preview/", &[post(Own(Acl, Read), own::PREVIEW)]),
    // Our own. A token needs no permission to have itself explained.
    ("/v1/acl/explain", &[get(READ_ACL, inspect::ACCESS)]),
    ("/v1/acl/login-methods", &[get(Nothing, inspect::LOGIN_METHODS)]),
    // Older than 1.4.
    ("/v1/acl/clone/", &[put(Nothing, own::LEGACY)]),
    ("/v1/acl/create", &[put(Nothing, own::LEGACY)]),
    ("/v1/acl/destroy/", &[put(Nothing, own::LEGACY)]),
    ("/v1/acl/info/", &[get(Nothing, own::LEGACY)]),
    ("/v1/acl/list", &[get(Nothing, own::LEGACY)]),
    ("/v1/acl/rules/translate", &[post(Nothing, own::LEGACY)]),
    ("/v1/acl/rules/translate/", &[get(Nothing, own::LEGACY)]),
    ("/v1/acl/update", &[put(Nothing, own::LEGACY)]),
];

const AGENT: &[Entry] = &[
    ("/v1/agent/check/deregister/", &[put(To(Service, Write), agent_checks::DEREGISTER)]),
    ("/v1/agent/check/fail/", &[put(To(Service, Write), agent_checks::FAIL)]),
    ("/v1/agent/check/pass/", &[put(To(Service, Write), agent_checks::PASS)]),
    ("/v1/agent/check/register", &[put(To(Service, Write), agent_checks::REGISTER)]),
    ("/v1/agent/check/update/", &[put(To(Service, Write), agent_checks::UPDATE)]),
    ("/v1/agent/check/warn/", &[put(To(Service, Write), agent_checks::WARN)]),
    ("/v1/agent/checks", &[get(Sees(Service), agent_checks::LIST)]),
    ("/v1/agent/force-leave/", &[put(Own(Operator, Write), pool::FORCE_LEAVE)]),
    ("/v1/agent/health/service/id/", &[get(To(Service, Read), agent_health::BY_ID)]),
    ("/v1/agent/health/service/name/", &[get(To(Service, Read), agent_health::BY_NAME)]),
    ("/v1/agent/host", &[get(Own(Operator, Read), agent_host::GET)]),
    ("/v1/agent/join/", &[put(Own(Agent, Write), pool::JOIN)]),
    ("/v1/agent/leave", &[put(Own(Agent, Write), agent_control::LEAVE)]),
    ("/v1/agent/maintenance", &[put(To(Node, Write), agent_services::NODE_MAINTENANCE)]),
    ("/v1/agent/metrics/stream", &[get(Own(Agent, Read), agent_metrics::STREAM)]),
    ("/v1/agent/monitor", &[get(Own(Agent, Read), agent_control::MONITOR)]),
    ("/v1/agent/reload", &[put(Own(Agent, Write), agent_control::RELOAD)]),
    ("/v1/agent/service/", &[get(To(Service, Read), agent_services::ONE)]),
    ("/v1/agent/service/deregister/", &[put(To(Service, Write), agent_services::DEREGISTER)]),
    ("/v1/agent/service/maintenance/", &[put(To(Service, Write), agent_services::MAINTENANCE)]),
    ("/v1/agent/service/register", &[put(To(Service, Write), agent_services::REGISTER)]),
    ("/v1/agent/services", &[get(Sees(Service), agent_services::LIST)]),
];

const MESH: &[Entry] = &[
    ("/v1/agent/connect/authorize", &[post(To(Service, Write), authorize::AUTHORIZE)]),
    ("/v1/agent/connect/ca/leaf/", &[get(To(Service, Write), service_ca::LEAF)]),
    ("/v1/agent/connect/ca/roots", &[get(Nothing, service_ca::AGENT_ROOTS)]),
    ("/v1/catalog/connect/", &[get(Nothing, catalog::CONNECT)]),
    ("/v1/catalog/gateway-services/", &[get(Nothing, mesh::GATEWAY_SERVICES)]),
    // For `service-defaults`. The permission depends on the kind.
    ("/v1/config", &[put(To(Service, Write), config::PUT)]),
    ("/v1/config/", &[get(To(Service, Read), config::GET), delete(To(Service, Write), config::DELETE)]),
    (
        "/v1/connect/ca/configuration",
        &[get(To(Operator, Write), service_ca::CONFIGURATION), put(To(Operator, Write), service_ca::CONFIGURE)],
    ),
    ("/v1/connect/ca/roots", &[get(Nothing, service_ca::ROOTS)]),
    (
        "/v1/connect/intentions",
        &[get(Sees(Intention), intentions::LIST), post(To(Intention, Write), intentions::CREATE)],
    ),
    (
        "/v1/connect/intentions/",
        &[
            get(Sees(Intention), intentions::GET),
            put(To(Intention, Write), intentions::UPDATE),
            delete(To(Intention, Write), intentions::DELETE),
        ],
    ),
    ("/v1/connect/intentions/check", &[get(To(Service, Read), intentions::CHECK)]),
    (
        "/v1/connect/intentions/exact",
        &[
            get(Sees(Intention), intentions::GET_EXACT),
            put(To(Intention, Write), intentions::PUT_EXACT),
            delete(To(Intention, Write), intentions::DELETE_EXACT),
        ],
    ),
    ("/v1/connect/intentions/match", &[get(To(Intention, Read), intentions::MATCH)]),
    ("/v1/discovery-chain/", &[get(To(Service, Read), config::CHAIN), post(To(Service, Read), config::CHAIN)]),
    ("/v1/health/connect/", &[get(Nothing, health::IN_MESH)]),
    ("/v1/health/ingress/", &[get(Nothing, health::INGRESS)]),
    ("/v1/peering/", &[get(Nothing, NO_PEERING), delete(Nothing, NO_PEERING)]),
    ("/v1/peering/establish", &[post(Nothing, NO_PEERING)]),
    ("/v1/peering/token", &[post(Nothing, NO_PEERING)]),
    ("/v1/peerings", &[get(Nothing, NO_PEERING)]),
    // Newer than 1.13.
    ("/v1/exported-services", &[get(Cluster(Mesh, Read), mesh::SHARED_SERVICES)]),
    ("/v1/imported-services", &[get(Cluster(Mesh, Read), mesh::SHARED_SERVICES)]),
    ("/v1/internal/service-virtual-ip", &[put(Nothing, mesh::VIRTUAL_IP)]),
];

const INTERNAL: &[Entry] = &[
    ("/v1/internal/federation-state/", &[get(To(Operator, Read), summary::FEDERATION_STATE)]),
    ("/v1/internal/federation-states", &[get(To(Operator, Read), summary::FEDERATION_STATES)]),
    ("/v1/internal/federation-states/mesh-gateways", &[get(Nothing, summary::MESH_GATEWAYS)]),
    ("/v1/internal/ui/catalog-overview", &[get(To(Operator, Read), summary::OVERVIEW)]),
    ("/v1/internal/ui/exported-services", &[get(Nothing, summary::EXPORTED_SERVICES)]),
    ("/v1/internal/ui/gateway-intentions/", &[get(To(Service, Read), summary::OF_GATEWAY)]),
    ("/v1/internal/ui/gateway-services-nodes/", &[get(To(Service, Read), summary::OF_GATEWAY)]),
    ("/v1/internal/ui/metrics-proxy/", &[get(Nothing, summary::METRICS_PROXY)]),
    ("/v1/internal/ui/node/", &[get(Sees(Node), summary::NODE)]),
    ("/v1/internal/ui/nodes", &[get(Sees(Node), summary::NODES)]),
    ("/v1/internal/ui/service-topology/", &[get(To(Service, Read), summary::TOPOLOGY)]),
    ("/v1/internal/ui/services", &[get(Sees(Service), summary::SERVICES)]),
];
