//! All routes of Consul 1.13.9 and some newer ones: what answers each of them, and the permission that a client needs.
//! What is refused to everybody needs no permission.

use hyper::Method;
use quorate_protocol::Access::{Read, Write};
use quorate_protocol::Resource::{
    Acl, Agent, Event, Intention, Key, Keyring, Mesh, Node, Operator, Query, Service, Session,
};

use super::Action::{self, Ask};
use super::Needs::{self, Cluster, Nothing, Own, Sees, To};
use super::acl::{login, own, read, write};
use super::mesh::{self, NO_PEERING};
use super::{
    Verb, agent, agent_checks, agent_control, agent_health, agent_host, agent_metrics, agent_services, changes,
    datacenters, doctor, envoys, explain_connection, explain_dns, grid, history, inspect, migration, openapi,
};
use super::{
    authorize, autopilot, ca, catalog, config, coordinate, event, health, intentions, keyring, kv, pool, query, raft,
    service_ca, session, snapshot, status, summary, txn, upgrade,
};

pub(super) type Entry = (&'static str, &'static [Verb]);

/// The action that runs an `async fn` as the handler.
macro_rules! run {
    ($handler:path) => {
        Action::Do(|call| Box::pin($handler(call)))
    };
}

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
    [SERVED, FOR_UI, HISTORY, ACL, AGENT, MESH, INTERNAL].into_iter().flatten().copied()
}

/// Whether a route exists only while ACLs are enabled.
pub(super) fn is_about_acls(pattern: &str) -> bool {
    ACL.iter().any(|(own, _)| *own == pattern)
}

const SERVED: &[Entry] = &[
    ("/v1/agent/envoys", &[get(Own(Agent, Read), run!(envoys::list))]),
    ("/v1/agent/members", &[get(Sees(Node), run!(pool::members))]),
    ("/v1/agent/metrics", &[get(Own(Agent, Read), run!(agent_metrics::metrics))]),
    ("/v1/agent/self", &[get(Own(Agent, Read), run!(agent::agent_self))]),
    ("/v1/agent/version", &[get(Nothing, run!(agent::version))]),
    ("/v1/catalog/datacenters", &[get(Nothing, run!(catalog::datacenters))]),
    ("/v1/catalog/deregister", &[put(To(Node, Write), run!(catalog::deregister))]),
    ("/v1/catalog/node-services/", &[get(Sees(Node), Ask(catalog::ask_node_services))]),
    ("/v1/catalog/node/", &[get(Sees(Node), Ask(catalog::ask_node))]),
    ("/v1/catalog/nodes", &[get(Sees(Node), Ask(catalog::ask_nodes))]),
    ("/v1/catalog/register", &[put(To(Node, Write), run!(catalog::register))]),
    ("/v1/catalog/service/", &[get(Sees(Service), catalog::SERVICE)]),
    ("/v1/catalog/services", &[get(Sees(Service), Ask(catalog::ask_services))]),
    ("/v1/coordinate/datacenters", &[get(Nothing, run!(coordinate::datacenters))]),
    ("/v1/coordinate/node/", &[get(To(Node, Read), Ask(coordinate::ask_node))]),
    ("/v1/coordinate/nodes", &[get(Sees(Node), Ask(coordinate::ask_nodes))]),
    ("/v1/coordinate/update", &[put(To(Node, Write), run!(coordinate::update))]),
    ("/v1/event/fire/", &[put(To(Event, Write), run!(event::fire))]),
    ("/v1/event/list", &[get(Sees(Event), run!(event::list))]),
    ("/v1/health/checks/", &[get(Sees(Service), Ask(health::ask_checks))]),
    ("/v1/health/node/", &[get(Sees(Node), Ask(health::ask_node))]),
    ("/v1/health/service/", &[get(Sees(Service), health::SERVICE)]),
    ("/v1/health/state/", &[get(Sees(Node), Ask(health::ask_state))]),
    (
        "/v1/kv/",
        &[
            get(To(Key, Read), Ask(kv::ask)),
            put(To(Key, Write), run!(kv::put)),
            delete(To(Key, Write), run!(kv::delete)),
        ],
    ),
    (
        "/v1/operator/autopilot/configuration",
        &[get(To(Operator, Read), run!(autopilot::get)), put(To(Operator, Write), run!(autopilot::put))],
    ),
    ("/v1/operator/autopilot/health", &[get(To(Operator, Read), run!(autopilot::health))]),
    ("/v1/operator/autopilot/state", &[get(To(Operator, Read), run!(autopilot::state))]),
    // Our own.
    ("/v1/operator/ca/roots", &[get(Nothing, ca::ROOTS)]),
    ("/v1/operator/ca/rotate", &[post(To(Operator, Write), ca::ROTATE)]),
    ("/v1/operator/datacenters", &[get(To(Operator, Read), run!(datacenters::list))]),
    ("/v1/operator/datacenters/accept", &[put(To(Operator, Write), run!(datacenters::accept))]),
    ("/v1/operator/datacenters/merge/", &[put(To(Operator, Write), datacenters::MERGE)]),
    ("/v1/operator/datacenters/promote/", &[put(To(Operator, Write), run!(datacenters::promote))]),
    ("/v1/operator/datacenters/readmit/", &[put(To(Operator, Write), datacenters::READMIT)]),
    ("/v1/operator/datacenters/remove/", &[put(To(Operator, Write), datacenters::REMOVE)]),
    (
        "/v1/operator/datacenters/replicate/",
        &[put(To(Operator, Write), datacenters::REPLICATE), delete(To(Operator, Write), datacenters::STOP_REPLICATING)],
    ),
    ("/v1/operator/doctor", &[get(To(Operator, Read), run!(doctor::get))]),
    ("/v1/operator/doctor/backup", &[put(To(Acl, Write), run!(doctor::record_backup))]),
    (
        "/v1/operator/keyring",
        &[
            get(To(Keyring, Read), run!(keyring::list)),
            post(To(Keyring, Write), keyring::INSTALL),
            put(To(Keyring, Write), keyring::USE),
            delete(To(Keyring, Write), keyring::REMOVE),
        ],
    ),
    (
        "/v1/operator/migration",
        &[get(To(Acl, Write), run!(migration::overview)), put(To(Acl, Write), run!(migration::advance))],
    ),
    ("/v1/operator/migration/consul", &[get(To(Acl, Write), run!(migration::examine))]),
    ("/v1/operator/migration/finish", &[put(To(Acl, Write), run!(migration::finish))]),
    ("/v1/operator/migration/hand-back", &[put(To(Acl, Write), run!(migration::hand_back))]),
    ("/v1/operator/migration/lock-delays", &[put(To(Acl, Write), run!(migration::find_lock_delays))]),
    (
        "/v1/operator/migration/snapshot",
        &[get(To(Acl, Write), run!(migration::save)), put(To(Acl, Write), run!(migration::restore))],
    ),
    ("/v1/operator/raft/configuration", &[get(To(Operator, Read), run!(raft::configuration))]),
    ("/v1/operator/raft/peer", &[delete(Cluster(Operator, Write), run!(raft::remove))]),
    // These two are our own.
    ("/v1/operator/upgrade", &[get(To(Operator, Read), run!(upgrade::status))]),
    ("/v1/operator/upgrade/finalize", &[put(Cluster(Operator, Write), run!(upgrade::finalize))]),
    // These two are newer than 1.13.
    ("/v1/operator/raft/transfer-leader", &[post(Cluster(Operator, Write), run!(raft::transfer))]),
    ("/v1/operator/usage", &[get(To(Operator, Read), Ask(summary::ask_usage))]),
    ("/v1/query", &[get(Sees(Query), Ask(query::ask_list)), post(To(Query, Write), run!(query::create))]),
    (
        "/v1/query/",
        &[
            get(To(Query, Read), Ask(query::ask_one)),
            put(To(Query, Write), run!(query::update)),
            delete(To(Query, Write), run!(query::delete)),
        ],
    ),
    ("/v1/query/*/execute", &[get(Sees(Service), run!(query::execute))]),
    ("/v1/query/*/explain", &[get(To(Query, Read), run!(query::explain))]),
    ("/v1/session/create", &[put(To(Session, Write), run!(session::create))]),
    ("/v1/session/destroy/", &[put(To(Session, Write), run!(session::destroy))]),
    ("/v1/session/info/", &[get(Sees(Session), Ask(session::ask_info))]),
    ("/v1/session/list", &[get(Sees(Session), Ask(session::ask_list))]),
    ("/v1/session/node/", &[get(Sees(Session), Ask(session::ask_node))]),
    ("/v1/session/renew/", &[put(To(Session, Write), run!(session::renew))]),
    ("/v1/snapshot", &[get(To(Acl, Write), run!(snapshot::save)), put(Cluster(Acl, Write), run!(snapshot::restore))]),
    ("/v1/status/leader", &[get(Nothing, run!(status::leader))]),
    // Our own, for proxies and orchestration.
    ("/v1/status/leader-check", &[get(Nothing, run!(status::leader_check))]),
    ("/v1/status/leader-check/", &[get(Nothing, run!(status::leader_check))]),
    ("/v1/status/peers", &[get(Nothing, run!(status::peers))]),
    ("/v1/status/raft-health", &[get(Nothing, run!(status::raft_health))]),
    ("/v1/txn", &[put(To(Key, Write), run!(txn::put))]),
];

/// Our own, for the web UI and other programs.
const FOR_UI: &[Entry] = &[
    ("/v1/changes", &[get(Sees(Key), run!(changes::get))]),
    ("/v1/explain/connection", &[get(To(Service, Read), run!(explain_connection::explain))]),
    ("/v1/explain/dns/", &[get(Sees(Service), run!(explain_dns::explain))]),
    ("/v1/grid/", &[get(To(Key, Read), run!(grid::get)), put(To(Key, Write), run!(grid::put))]),
    ("/v1/grids", &[get(Sees(Key), run!(grid::list))]),
    ("/v1/openapi.json", &[get(Nothing, run!(openapi::get))]),
    ("/v1/search/kv", &[get(Sees(Key), run!(inspect::keys))]),
    ("/v1/search/locks", &[get(Sees(Key), inspect::LOCKS)]),
];

/// Our own. The permissions are those for keys and for `service-defaults`.
const HISTORY: &[Entry] = &[
    ("/v1/history/as-of/", &[get(To(Key, Write), run!(history::as_of))]),
    ("/v1/history/config/", &[get(To(Service, Read), run!(history::config_versions))]),
    ("/v1/history/kv/", &[get(To(Key, Read), run!(history::key_versions))]),
    ("/v1/history/purge/", &[put(To(Operator, Write), run!(history::purge))]),
    ("/v1/history/timeline", &[get(Sees(Key), run!(history::timeline))]),
    ("/v1/history/undo/", &[put(To(Key, Write), run!(history::undo))]),
    (
        "/v1/operator/history",
        &[get(To(Operator, Read), history::STATUS), put(To(Operator, Write), run!(history::configure))],
    ),
    ("/v1/operator/load", &[get(To(Operator, Read), history::LOAD)]),
];

const READ_ACL: Needs = To(Acl, Read);
const WRITE_ACL: Needs = To(Acl, Write);

const ACL: &[Entry] = &[
    ("/v1/acl/auth-method", &[put(WRITE_ACL, run!(write::auth_method))]),
    (
        "/v1/acl/auth-method/",
        &[
            get(READ_ACL, read::AUTH_METHOD),
            put(WRITE_ACL, run!(write::auth_method)),
            delete(WRITE_ACL, write::DELETE_AUTH_METHOD),
        ],
    ),
    ("/v1/acl/auth-methods", &[get(READ_ACL, read::AUTH_METHODS)]),
    ("/v1/acl/binding-rule", &[put(WRITE_ACL, run!(write::binding_rule))]),
    (
        "/v1/acl/binding-rule/",
        &[
            get(READ_ACL, read::BINDING_RULE),
            put(WRITE_ACL, run!(write::binding_rule)),
            delete(WRITE_ACL, write::DELETE_BINDING_RULE),
        ],
    ),
    ("/v1/acl/binding-rules", &[get(READ_ACL, read::BINDING_RULES)]),
    ("/v1/acl/bootstrap", &[put(Nothing, run!(write::bootstrap))]),
    ("/v1/acl/login", &[post(Nothing, run!(login::login))]),
    ("/v1/acl/logout", &[post(Nothing, run!(login::logout))]),
    ("/v1/acl/oidc/auth-url", &[post(Nothing, run!(login::oidc_auth_url))]),
    ("/v1/acl/oidc/callback", &[post(Nothing, run!(login::oidc_callback))]),
    ("/v1/acl/policies", &[get(READ_ACL, read::POLICIES)]),
    ("/v1/acl/policy", &[put(WRITE_ACL, run!(write::policy))]),
    (
        "/v1/acl/policy/",
        &[get(READ_ACL, read::POLICY), put(WRITE_ACL, run!(write::policy)), delete(WRITE_ACL, write::DELETE_POLICY)],
    ),
    ("/v1/acl/policy/name/", &[get(READ_ACL, read::POLICY_NAMED)]),
    ("/v1/acl/replication", &[get(Nothing, run!(own::replication))]),
    ("/v1/acl/role", &[put(WRITE_ACL, run!(write::role))]),
    (
        "/v1/acl/role/",
        &[get(READ_ACL, read::ROLE), put(WRITE_ACL, run!(write::role)), delete(WRITE_ACL, write::DELETE_ROLE)],
    ),
    ("/v1/acl/role/name/", &[get(READ_ACL, read::ROLE_NAMED)]),
    ("/v1/acl/roles", &[get(READ_ACL, read::ROLES)]),
    ("/v1/acl/token", &[put(WRITE_ACL, run!(write::token))]),
    (
        "/v1/acl/token/",
        &[get(READ_ACL, read::TOKEN), put(WRITE_ACL, run!(write::token)), delete(WRITE_ACL, write::DELETE_TOKEN)],
    ),
    ("/v1/acl/token/self", &[get(Nothing, read::OWN_TOKEN)]),
    ("/v1/acl/tokens", &[get(READ_ACL, read::TOKENS)]),
    ("/v1/agent/token/", &[put(Own(Agent, Write), run!(own::agent_token))]),
    ("/v1/internal/acl/authorize", &[post(Nothing, run!(own::authorize))]),
    // Newer than 1.13.
    ("/v1/acl/templated-policies", &[get(Own(Acl, Read), run!(own::templates))]),
    ("/v1/acl/templated-policy/name/", &[get(Own(Acl, Read), run!(own::template))]),
    ("/v1/acl/templated-policy/preview/", &[post(Own(Acl, Read), run!(own::preview))]),
    // Our own. A token needs no permission to have itself explained.
    ("/v1/acl/explain", &[get(READ_ACL, run!(inspect::access))]),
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
    ("/v1/agent/check/deregister/", &[put(To(Service, Write), run!(agent_checks::deregister))]),
    ("/v1/agent/check/fail/", &[put(To(Service, Write), agent_checks::FAIL)]),
    ("/v1/agent/check/pass/", &[put(To(Service, Write), agent_checks::PASS)]),
    ("/v1/agent/check/register", &[put(To(Service, Write), run!(agent_checks::register))]),
    ("/v1/agent/check/update/", &[put(To(Service, Write), run!(agent_checks::update))]),
    ("/v1/agent/check/warn/", &[put(To(Service, Write), agent_checks::WARN)]),
    ("/v1/agent/checks", &[get(Sees(Service), run!(agent_checks::list))]),
    ("/v1/agent/force-leave/", &[put(Own(Operator, Write), run!(pool::force_leave))]),
    ("/v1/agent/health/service/id/", &[get(To(Service, Read), run!(agent_health::by_id))]),
    ("/v1/agent/health/service/name/", &[get(To(Service, Read), run!(agent_health::by_name))]),
    ("/v1/agent/host", &[get(Own(Operator, Read), run!(agent_host::host))]),
    ("/v1/agent/join/", &[put(Own(Agent, Write), run!(pool::join))]),
    ("/v1/agent/leave", &[put(Own(Agent, Write), run!(agent_control::leave))]),
    ("/v1/agent/maintenance", &[put(To(Node, Write), run!(agent_services::node_maintenance))]),
    ("/v1/agent/metrics/stream", &[get(Own(Agent, Read), run!(agent_metrics::stream))]),
    ("/v1/agent/monitor", &[get(Own(Agent, Read), run!(agent_control::monitor))]),
    ("/v1/agent/reload", &[put(Own(Agent, Write), run!(agent_control::reload))]),
    ("/v1/agent/service/", &[get(To(Service, Read), run!(agent_services::one))]),
    ("/v1/agent/service/deregister/", &[put(To(Service, Write), run!(agent_services::deregister))]),
    ("/v1/agent/service/maintenance/", &[put(To(Service, Write), run!(agent_services::maintenance))]),
    ("/v1/agent/service/register", &[put(To(Service, Write), run!(agent_services::register))]),
    ("/v1/agent/services", &[get(Sees(Service), run!(agent_services::list))]),
];

const MESH: &[Entry] = &[
    ("/v1/agent/connect/authorize", &[post(To(Service, Write), run!(authorize::authorize))]),
    ("/v1/agent/connect/ca/leaf/", &[get(To(Service, Write), service_ca::LEAF)]),
    ("/v1/agent/connect/ca/roots", &[get(Nothing, service_ca::AGENT_ROOTS)]),
    ("/v1/catalog/connect/", &[get(Nothing, catalog::CONNECT)]),
    ("/v1/catalog/gateway-services/", &[get(To(Service, Read), Ask(mesh::ask_gateway_services))]),
    // For `service-defaults`. The permission depends on the kind.
    ("/v1/config", &[put(To(Service, Write), run!(config::put))]),
    ("/v1/config/", &[get(To(Service, Read), Ask(config::get)), delete(To(Service, Write), run!(config::delete))]),
    (
        "/v1/connect/ca/configuration",
        &[
            get(To(Operator, Write), run!(service_ca::configuration)),
            put(To(Operator, Write), run!(service_ca::configure)),
        ],
    ),
    ("/v1/connect/ca/roots", &[get(Nothing, service_ca::ROOTS)]),
    (
        "/v1/connect/intentions",
        &[get(Sees(Intention), Ask(intentions::list)), post(To(Intention, Write), run!(intentions::create))],
    ),
    (
        "/v1/connect/intentions/",
        &[
            get(Sees(Intention), intentions::GET),
            put(To(Intention, Write), run!(intentions::update)),
            delete(To(Intention, Write), intentions::DELETE),
        ],
    ),
    ("/v1/connect/intentions/check", &[get(To(Service, Read), run!(intentions::check))]),
    (
        "/v1/connect/intentions/exact",
        &[
            get(Sees(Intention), intentions::GET_EXACT),
            put(To(Intention, Write), run!(intentions::upsert)),
            delete(To(Intention, Write), intentions::DELETE_EXACT),
        ],
    ),
    ("/v1/connect/intentions/match", &[get(To(Intention, Read), Ask(intentions::matching))]),
    (
        "/v1/discovery-chain/",
        &[get(To(Service, Read), run!(config::chain)), post(To(Service, Read), run!(config::chain))],
    ),
    ("/v1/health/connect/", &[get(Nothing, health::IN_MESH)]),
    ("/v1/health/ingress/", &[get(Nothing, health::INGRESS)]),
    ("/v1/peering/", &[get(Nothing, NO_PEERING), delete(Nothing, NO_PEERING)]),
    ("/v1/peering/establish", &[post(Nothing, NO_PEERING)]),
    ("/v1/peering/token", &[post(Nothing, NO_PEERING)]),
    ("/v1/peerings", &[get(Nothing, NO_PEERING)]),
    // Newer than 1.13.
    ("/v1/exported-services", &[get(Cluster(Mesh, Read), mesh::SHARED_SERVICES)]),
    ("/v1/imported-services", &[get(Cluster(Mesh, Read), mesh::SHARED_SERVICES)]),
    ("/v1/internal/service-virtual-ip", &[put(To(Mesh, Write), run!(mesh::set_virtual_ips))]),
];

const INTERNAL: &[Entry] = &[
    ("/v1/internal/federation-state/", &[get(To(Operator, Read), Ask(summary::ask_federation_state))]),
    ("/v1/internal/federation-states", &[get(To(Operator, Read), summary::FEDERATION_STATES)]),
    ("/v1/internal/federation-states/mesh-gateways", &[get(Nothing, summary::MESH_GATEWAYS)]),
    ("/v1/internal/ui/catalog-overview", &[get(To(Operator, Read), summary::OVERVIEW)]),
    ("/v1/internal/ui/exported-services", &[get(Nothing, Ask(summary::ask_exported_services))]),
    ("/v1/internal/ui/gateway-intentions/", &[get(To(Service, Read), run!(summary::of_gateway))]),
    ("/v1/internal/ui/gateway-services-nodes/", &[get(To(Service, Read), run!(summary::of_gateway))]),
    ("/v1/internal/ui/metrics-proxy/", &[get(Nothing, summary::METRICS_PROXY)]),
    ("/v1/internal/ui/node/", &[get(Sees(Node), Ask(summary::ask_node))]),
    ("/v1/internal/ui/nodes", &[get(Sees(Node), Ask(summary::ask_nodes))]),
    ("/v1/internal/ui/service-topology/", &[get(To(Service, Read), run!(summary::topology))]),
    ("/v1/internal/ui/services", &[get(Sees(Service), Ask(summary::ask_services))]),
];
