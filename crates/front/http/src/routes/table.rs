//! All routes of Consul 1.13.9 and some newer ones: the permission that a client needs, what answers each of them, and
//! what it takes. What is refused to everybody needs no permission.

use quorate_protocol::Access::{Read, Write};
use quorate_protocol::Resource::{
    Acl, Agent, Event, Intention, Key, Keyring, Mesh, Node, Operator, Query, Service, Session,
};

use super::Action::{self, Ask};
use super::Needs::{self, Cluster, Nothing, Own, Sees, To};
use super::acl::{login, own, read, write};
use super::mesh::{self, NO_PEERING};
use super::parameters as takes;
use super::verb::{Entry, delete, get, post, put};
use super::{
    agent, agent_checks, agent_control, agent_health, agent_host, agent_metrics, agent_services, changes, datacenters,
    doctor, envoys, explain_connection, explain_dns, failover, folders, grid, history, inspect, migration, openapi,
};
use super::{
    authorize, autopilot, ca, catalog, cluster, config, coordinate, event, health, intentions, keyring, kv, pool,
    query, raft, restore_plan, service_ca, session, snapshot, status, summary, txn, upgrade,
};
use crate::query::declared::Group::{Blocking, Consistency, Datacenter, Discovery};

/// The action that runs an `async fn` as the handler.
macro_rules! run {
    ($handler:path) => {
        Action::Do(|call| Box::pin($handler(call)))
    };
}

/// The routes of this table, in no order.
pub(super) fn entries() -> impl Iterator<Item = Entry> {
    [SERVED, FOR_UI, HISTORY, ACL, AGENT, MESH, INTERNAL, FAILOVER].into_iter().flatten().copied()
}

/// Whether a route exists only while ACLs are enabled.
pub(super) fn is_about_acls(pattern: &str) -> bool {
    ACL.iter().any(|(own, _)| *own == pattern)
}

const SERVED: &[Entry] = &[
    ("/v1/agent/envoys", &[get(Own(Agent, Read), run!(envoys::list))]),
    ("/v1/agent/members", &[get(Sees(Node), run!(pool::members)).with(takes::MEMBERS)]),
    ("/v1/agent/metrics", &[get(Own(Agent, Read), run!(agent_metrics::metrics)).with(takes::METRICS)]),
    ("/v1/agent/self", &[get(Own(Agent, Read), run!(agent::agent_self))]),
    ("/v1/agent/version", &[get(Nothing, run!(agent::version))]),
    ("/v1/catalog/datacenters", &[get(Nothing, run!(catalog::datacenters)).with(takes::DATACENTERS)]),
    ("/v1/catalog/deregister", &[put(To(Node, Write), run!(catalog::deregister)).in_datacenter().body()]),
    (
        "/v1/catalog/node-services/",
        &[get(Sees(Node), Ask(catalog::ask_node_services)).discovering().with(takes::NODE_SERVICES)],
    ),
    ("/v1/catalog/node/", &[get(Sees(Node), Ask(catalog::ask_node)).discovering().with(takes::INSTANCE_FILTER)]),
    ("/v1/catalog/nodes", &[get(Sees(Node), Ask(catalog::ask_nodes)).discovering().with(takes::NODES)]),
    (
        "/v1/catalog/register",
        &[put(To(Node, Write), run!(catalog::register)).in_datacenter().with(takes::REGISTER).body()],
    ),
    ("/v1/catalog/service/", &[get(Sees(Service), catalog::SERVICE).discovering().with(takes::INSTANCES)]),
    ("/v1/catalog/services", &[get(Sees(Service), Ask(catalog::ask_services)).discovering().with(takes::SERVICES)]),
    ("/v1/coordinate/datacenters", &[get(Nothing, run!(coordinate::datacenters))]),
    ("/v1/coordinate/node/", &[get(To(Node, Read), Ask(coordinate::ask_node)).blocking().with(takes::COORDINATES)]),
    ("/v1/coordinate/nodes", &[get(Sees(Node), Ask(coordinate::ask_nodes)).blocking().with(takes::COORDINATES)]),
    ("/v1/coordinate/update", &[put(To(Node, Write), run!(coordinate::update)).in_datacenter().body()]),
    ("/v1/event/fire/", &[put(To(Event, Write), run!(event::fire)).in_datacenter().with(takes::FIRE_EVENT).body()]),
    ("/v1/event/list", &[get(Sees(Event), run!(event::list)).sharing(&[Blocking]).with(takes::EVENTS)]),
    ("/v1/health/checks/", &[get(Sees(Service), Ask(health::ask_checks)).discovering().with(takes::SERVICE_CHECKS)]),
    ("/v1/health/node/", &[get(Sees(Node), Ask(health::ask_node)).discovering().with(takes::NODE_CHECKS)]),
    ("/v1/health/service/", &[get(Sees(Service), health::SERVICE).discovering().with(takes::HEALTH)]),
    ("/v1/health/state/", &[get(Sees(Node), Ask(health::ask_state)).discovering().with(takes::CHECKS)]),
    (
        "/v1/kv/",
        &[
            get(To(Key, Read), Ask(kv::ask)).blocking().with(takes::READ_KEYS),
            put(To(Key, Write), run!(kv::put)).in_datacenter().with(takes::WRITE_KEY).body(),
            delete(To(Key, Write), run!(kv::delete)).in_datacenter().with(takes::DELETE_KEYS),
        ],
    ),
    (
        "/v1/operator/autopilot/configuration",
        &[
            get(To(Operator, Read), run!(autopilot::get)).reading(),
            put(To(Operator, Write), run!(autopilot::put)).in_datacenter().with(takes::WRITE_AUTOPILOT).body(),
        ],
    ),
    ("/v1/operator/autopilot/health", &[get(To(Operator, Read), run!(autopilot::health)).in_datacenter()]),
    ("/v1/operator/autopilot/state", &[get(To(Operator, Read), run!(autopilot::state)).in_datacenter()]),
    // Our own.
    ("/v1/operator/ca/roots", &[get(Nothing, ca::ROOTS).in_datacenter()]),
    ("/v1/operator/ca/rotate", &[post(To(Operator, Write), ca::ROTATE).in_datacenter()]),
    ("/v1/operator/cluster", &[get(To(Operator, Read), run!(cluster::overview)).refusing(&["dc"])]),
    ("/v1/operator/cluster/node/", &[delete(To(Operator, Write), run!(cluster::remove_node))]),
    ("/v1/operator/cluster/token", &[put(To(Acl, Write), run!(cluster::create_token)).with(takes::JOIN_TOKEN)]),
    ("/v1/operator/cluster/token/", &[delete(To(Operator, Write), run!(cluster::revoke_token))]),
    ("/v1/operator/datacenters", &[get(To(Operator, Read), run!(datacenters::list)).in_datacenter()]),
    (
        "/v1/operator/datacenters/accept",
        &[put(To(Operator, Write), run!(datacenters::accept)).in_datacenter().with(takes::ACCEPT)],
    ),
    ("/v1/operator/datacenters/merge/", &[put(To(Operator, Write), datacenters::MERGE).in_datacenter()]),
    ("/v1/operator/datacenters/promote/", &[put(To(Operator, Write), run!(datacenters::promote)).with(takes::PROMOTE)]),
    ("/v1/operator/datacenters/readmit/", &[put(To(Operator, Write), datacenters::READMIT).in_datacenter()]),
    ("/v1/operator/datacenters/remove/", &[put(To(Operator, Write), datacenters::REMOVE).in_datacenter()]),
    (
        "/v1/operator/datacenters/replicate/",
        &[
            put(To(Operator, Write), datacenters::REPLICATE).in_datacenter().with(takes::REPLICATE),
            delete(To(Operator, Write), datacenters::STOP_REPLICATING).in_datacenter(),
        ],
    ),
    ("/v1/operator/doctor", &[get(To(Operator, Read), run!(doctor::get)).in_datacenter().with(takes::DOCTOR)]),
    ("/v1/operator/doctor/backup", &[put(To(Acl, Write), run!(doctor::record_backup)).in_datacenter()]),
    (
        "/v1/operator/keyring",
        &[
            get(To(Keyring, Read), run!(keyring::list)).with(takes::LIST_KEYRING),
            post(To(Keyring, Write), keyring::INSTALL).with(takes::CHANGE_KEYRING).body(),
            put(To(Keyring, Write), keyring::USE).with(takes::CHANGE_KEYRING).body(),
            delete(To(Keyring, Write), keyring::REMOVE).with(takes::CHANGE_KEYRING).body(),
        ],
    ),
    (
        "/v1/operator/migration",
        &[
            get(To(Acl, Write), run!(migration::overview)).with(takes::MIGRATION).refusing(&["dc"]),
            put(To(Acl, Write), run!(migration::advance)).with(takes::MIGRATION).body(),
        ],
    ),
    (
        "/v1/operator/migration/consul",
        &[get(To(Acl, Write), run!(migration::examine)).with(takes::EXAMINE_CONSUL).refusing(&["dc"])],
    ),
    ("/v1/operator/migration/finish", &[put(To(Acl, Write), run!(migration::finish)).with(takes::IN_EPOCH)]),
    (
        "/v1/operator/migration/hand-back",
        &[put(To(Acl, Write), run!(migration::hand_back)).with(takes::IN_EPOCH_AT_CONSUL)],
    ),
    (
        "/v1/operator/migration/lock-delays",
        &[put(To(Acl, Write), run!(migration::find_lock_delays)).with(takes::IN_EPOCH_AT_CONSUL).body()],
    ),
    (
        "/v1/operator/migration/snapshot",
        &[
            get(To(Acl, Write), run!(migration::save)).with(takes::AT_CONSUL).refusing(&["dc"]),
            put(To(Acl, Write), run!(migration::restore)).with(takes::IN_EPOCH).body(),
        ],
    ),
    ("/v1/operator/raft/configuration", &[get(To(Operator, Read), run!(raft::configuration)).reading()]),
    (
        "/v1/operator/raft/peer",
        &[delete(Cluster(Operator, Write), run!(raft::remove)).in_datacenter().with(takes::REMOVE_PEER)],
    ),
    // These two are our own.
    (
        "/v1/operator/upgrade",
        &[get(To(Operator, Read), run!(upgrade::status)).sharing(&[Consistency]).refusing(&["dc"])],
    ),
    ("/v1/operator/upgrade/finalize", &[put(Cluster(Operator, Write), run!(upgrade::finalize))]),
    // These two are newer than 1.13.
    (
        "/v1/operator/raft/transfer-leader",
        &[post(Cluster(Operator, Write), run!(raft::transfer)).in_datacenter().with(takes::TRANSFER)],
    ),
    ("/v1/operator/usage", &[get(To(Operator, Read), Ask(summary::ask_usage)).blocking().with(takes::USAGE)]),
    (
        "/v1/query",
        &[
            get(Sees(Query), Ask(query::ask_list)).blocking(),
            post(To(Query, Write), run!(query::create)).in_datacenter().body(),
        ],
    ),
    (
        "/v1/query/",
        &[
            get(To(Query, Read), Ask(query::ask_one)).blocking(),
            put(To(Query, Write), run!(query::update)).in_datacenter().body(),
            delete(To(Query, Write), run!(query::delete)).in_datacenter(),
        ],
    ),
    ("/v1/query/*/execute", &[get(Sees(Service), run!(query::execute)).reading().with(takes::EXECUTE_QUERY)]),
    ("/v1/query/*/explain", &[get(To(Query, Read), run!(query::explain)).reading()]),
    ("/v1/session/create", &[put(To(Session, Write), run!(session::create)).in_datacenter().body()]),
    ("/v1/session/destroy/", &[put(To(Session, Write), run!(session::destroy)).in_datacenter()]),
    ("/v1/session/info/", &[get(Sees(Session), Ask(session::ask_info)).blocking()]),
    ("/v1/session/list", &[get(Sees(Session), Ask(session::ask_list)).blocking()]),
    ("/v1/session/node/", &[get(Sees(Session), Ask(session::ask_node)).blocking()]),
    ("/v1/session/renew/", &[put(To(Session, Write), run!(session::renew)).in_datacenter()]),
    (
        "/v1/snapshot",
        &[
            get(To(Acl, Write), run!(snapshot::save)).reading(),
            put(Cluster(Acl, Write), run!(snapshot::restore)).in_datacenter().with(takes::RESTORE).body(),
        ],
    ),
    // Our own.
    (
        "/v1/snapshot/plan",
        &[put(Cluster(Acl, Write), run!(snapshot::plan)).in_datacenter().with(takes::PLAN_RESTORE).body()],
    ),
    (
        "/v1/snapshot/rollback",
        &[
            put(To(Acl, Write), run!(restore_plan::roll_back)).in_datacenter().with(takes::ROLL_BACK),
            delete(To(Acl, Write), run!(restore_plan::discard)).in_datacenter(),
        ],
    ),
    ("/v1/status/leader", &[get(Nothing, run!(status::leader)).in_datacenter()]),
    // Our own, for proxies and orchestration.
    ("/v1/status/leader-check", &[get(Nothing, run!(status::leader_check))]),
    ("/v1/status/leader-check/", &[get(Nothing, run!(status::leader_check))]),
    ("/v1/status/peers", &[get(Nothing, run!(status::peers)).in_datacenter()]),
    ("/v1/status/raft-health", &[get(Nothing, run!(status::raft_health))]),
    ("/v1/txn", &[put(To(Key, Write), run!(txn::put)).reading().with(takes::TRANSACTION).body()]),
];

/// Our own, for the web UI and other programs.
const FOR_UI: &[Entry] = &[
    (
        "/v1/changes",
        &[get(Sees(Key), run!(changes::get))
            .sharing(&[Datacenter, Consistency, Discovery])
            .with(takes::CHANGES)
            .refusing(&["near", "merge-central-config"])],
    ),
    (
        "/v1/explain/connection",
        &[get(To(Service, Read), run!(explain_connection::explain)).reading().with(takes::EXPLAIN_CONNECTION)],
    ),
    ("/v1/explain/dns/", &[get(Sees(Service), run!(explain_dns::explain)).reading()]),
    ("/v1/folder/delete", &[put(To(Key, Write), run!(folders::delete)).in_datacenter().with(takes::DELETE_FOLDER)]),
    ("/v1/folder/move", &[put(To(Key, Write), run!(folders::relocate)).in_datacenter().with(takes::MOVE_FOLDER)]),
    (
        "/v1/grid/",
        &[
            get(To(Key, Read), run!(grid::get)).reading(),
            put(To(Key, Write), run!(grid::put)).in_datacenter().with(takes::WRITE_GRID).body(),
        ],
    ),
    ("/v1/grids", &[get(Sees(Key), run!(grid::list)).reading()]),
    ("/v1/openapi.json", &[get(Nothing, run!(openapi::get))]),
    ("/v1/search/kv", &[get(Sees(Key), run!(inspect::keys)).reading().with(takes::SEARCH_KEYS)]),
    ("/v1/search/locks", &[get(Sees(Key), inspect::LOCKS).reading()]),
];

/// Our own. The permissions are those for keys and for `service-defaults`.
const HISTORY: &[Entry] = &[
    ("/v1/history/as-of/", &[get(To(Key, Write), run!(history::as_of)).reading().with(takes::AS_OF)]),
    ("/v1/history/config/", &[get(To(Service, Read), run!(history::config_versions)).reading().with(takes::VERSIONS)]),
    ("/v1/history/kv/", &[get(To(Key, Read), run!(history::key_versions)).reading().with(takes::VERSIONS)]),
    ("/v1/history/purge/", &[put(To(Operator, Write), run!(history::purge)).in_datacenter()]),
    ("/v1/history/revert/", &[put(To(Key, Write), run!(history::revert)).in_datacenter().with(takes::REVERT)]),
    ("/v1/history/timeline", &[get(Sees(Key), run!(history::timeline)).reading().with(takes::TIMELINE)]),
    ("/v1/history/undo/", &[put(To(Key, Write), run!(history::undo)).in_datacenter().with(takes::UNDO)]),
    (
        "/v1/operator/history",
        &[
            get(To(Operator, Read), history::STATUS).reading(),
            put(To(Operator, Write), run!(history::configure)).in_datacenter().body(),
        ],
    ),
    ("/v1/operator/load", &[get(To(Operator, Read), history::LOAD).in_datacenter()]),
];

const READ_ACL: Needs = To(Acl, Read);
const WRITE_ACL: Needs = To(Acl, Write);

const ACL: &[Entry] = &[
    ("/v1/acl/auth-method", &[put(WRITE_ACL, run!(write::auth_method)).in_datacenter().body()]),
    (
        "/v1/acl/auth-method/",
        &[
            get(READ_ACL, read::AUTH_METHOD).blocking(),
            put(WRITE_ACL, run!(write::auth_method)).in_datacenter().body(),
            delete(WRITE_ACL, write::DELETE_AUTH_METHOD).in_datacenter(),
        ],
    ),
    ("/v1/acl/auth-methods", &[get(READ_ACL, read::AUTH_METHODS).blocking()]),
    ("/v1/acl/binding-rule", &[put(WRITE_ACL, run!(write::binding_rule)).in_datacenter().body()]),
    (
        "/v1/acl/binding-rule/",
        &[
            get(READ_ACL, read::BINDING_RULE).blocking(),
            put(WRITE_ACL, run!(write::binding_rule)).in_datacenter().body(),
            delete(WRITE_ACL, write::DELETE_BINDING_RULE).in_datacenter(),
        ],
    ),
    ("/v1/acl/binding-rules", &[get(READ_ACL, read::BINDING_RULES).blocking().with(takes::BINDING_RULES)]),
    ("/v1/acl/bootstrap", &[put(Nothing, run!(write::bootstrap)).in_datacenter().body()]),
    ("/v1/acl/login", &[post(Nothing, run!(login::login)).in_datacenter().body()]),
    ("/v1/acl/logout", &[post(Nothing, run!(login::logout)).in_datacenter()]),
    ("/v1/acl/oidc/auth-url", &[post(Nothing, run!(login::oidc_auth_url)).in_datacenter().body()]),
    ("/v1/acl/oidc/callback", &[post(Nothing, run!(login::oidc_callback)).in_datacenter().body()]),
    ("/v1/acl/policies", &[get(READ_ACL, read::POLICIES).blocking()]),
    ("/v1/acl/policy", &[put(WRITE_ACL, run!(write::policy)).in_datacenter().body()]),
    (
        "/v1/acl/policy/",
        &[
            get(READ_ACL, read::POLICY).blocking(),
            put(WRITE_ACL, run!(write::policy)).in_datacenter().body(),
            delete(WRITE_ACL, write::DELETE_POLICY).in_datacenter(),
        ],
    ),
    ("/v1/acl/policy/name/", &[get(READ_ACL, read::POLICY_NAMED).blocking()]),
    ("/v1/acl/replication", &[get(Nothing, run!(own::replication)).in_datacenter()]),
    ("/v1/acl/role", &[put(WRITE_ACL, run!(write::role)).in_datacenter().body()]),
    (
        "/v1/acl/role/",
        &[
            get(READ_ACL, read::ROLE).blocking(),
            put(WRITE_ACL, run!(write::role)).in_datacenter().body(),
            delete(WRITE_ACL, write::DELETE_ROLE).in_datacenter(),
        ],
    ),
    ("/v1/acl/role/name/", &[get(READ_ACL, read::ROLE_NAMED).blocking()]),
    ("/v1/acl/roles", &[get(READ_ACL, read::ROLES).blocking().with(takes::ROLES)]),
    ("/v1/acl/token", &[put(WRITE_ACL, run!(write::token)).in_datacenter().body()]),
    (
        "/v1/acl/token/",
        &[
            get(READ_ACL, read::TOKEN).blocking().with(takes::TOKEN),
            put(WRITE_ACL, run!(write::token)).in_datacenter().body(),
            delete(WRITE_ACL, write::DELETE_TOKEN).in_datacenter(),
        ],
    ),
    ("/v1/acl/token/self", &[get(Nothing, read::OWN_TOKEN).blocking()]),
    ("/v1/acl/tokens", &[get(READ_ACL, read::TOKENS).blocking().with(takes::TOKENS)]),
    ("/v1/agent/token/", &[put(Own(Agent, Write), run!(own::agent_token)).body()]),
    ("/v1/internal/acl/authorize", &[post(Nothing, run!(own::authorize)).in_datacenter().body()]),
    // Newer than 1.13.
    ("/v1/acl/templated-policies", &[get(Own(Acl, Read), run!(own::templates))]),
    ("/v1/acl/templated-policy/name/", &[get(Own(Acl, Read), run!(own::template))]),
    (
        "/v1/acl/templated-policy/preview/",
        &[post(Own(Acl, Read), run!(own::preview)).with(takes::ANY_DATACENTER).body()],
    ),
    // Our own. A token needs no permission to have itself explained.
    ("/v1/acl/explain", &[get(READ_ACL, run!(inspect::access)).reading().with(takes::EXPLAIN_ACCESS)]),
    ("/v1/acl/login-methods", &[get(Nothing, inspect::LOGIN_METHODS).reading()]),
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
    ("/v1/agent/check/deregister/", &[put(To(Service, Write), run!(agent_checks::deregister)).with(takes::DEREGISTER)]),
    ("/v1/agent/check/fail/", &[put(To(Service, Write), agent_checks::FAIL).with(takes::NOTE).body()]),
    ("/v1/agent/check/pass/", &[put(To(Service, Write), agent_checks::PASS).with(takes::NOTE).body()]),
    ("/v1/agent/check/register", &[put(To(Service, Write), run!(agent_checks::register)).body()]),
    ("/v1/agent/check/update/", &[put(To(Service, Write), run!(agent_checks::update)).body()]),
    ("/v1/agent/check/warn/", &[put(To(Service, Write), agent_checks::WARN).with(takes::NOTE).body()]),
    ("/v1/agent/checks", &[get(Sees(Service), run!(agent_checks::list)).with(takes::CHECK_FILTER)]),
    ("/v1/agent/force-leave/", &[put(Own(Operator, Write), run!(pool::force_leave)).with(takes::FORCE_LEAVE)]),
    ("/v1/agent/health/service/id/", &[get(To(Service, Read), run!(agent_health::by_id)).with(takes::OWN_HEALTH)]),
    (
        "/v1/agent/health/service/name/",
        &[get(To(Service, Read), run!(agent_health::by_name)).with(takes::OWN_HEALTH_BY_NAME)],
    ),
    ("/v1/agent/host", &[get(Own(Operator, Read), run!(agent_host::host))]),
    ("/v1/agent/join/", &[put(Own(Agent, Write), run!(pool::join)).with(takes::JOIN)]),
    ("/v1/agent/leave", &[put(Own(Agent, Write), run!(agent_control::leave))]),
    ("/v1/agent/maintenance", &[put(To(Node, Write), run!(agent_services::node_maintenance)).with(takes::MAINTENANCE)]),
    ("/v1/agent/metrics/stream", &[get(Own(Agent, Read), run!(agent_metrics::stream))]),
    ("/v1/agent/monitor", &[get(Own(Agent, Read), run!(agent_control::monitor)).with(takes::MONITOR)]),
    ("/v1/agent/reload", &[put(Own(Agent, Write), run!(agent_control::reload))]),
    ("/v1/agent/service/", &[get(To(Service, Read), run!(agent_services::one)).with(takes::OWN_SERVICE)]),
    (
        "/v1/agent/service/deregister/",
        &[put(To(Service, Write), run!(agent_services::deregister)).with(takes::DEREGISTER)],
    ),
    (
        "/v1/agent/service/maintenance/",
        &[put(To(Service, Write), run!(agent_services::maintenance)).with(takes::MAINTENANCE)],
    ),
    (
        "/v1/agent/service/register",
        &[put(To(Service, Write), run!(agent_services::register)).with(takes::REGISTER_SERVICE).body()],
    ),
    ("/v1/agent/services", &[get(Sees(Service), run!(agent_services::list)).with(takes::INSTANCE_FILTER)]),
];

const MESH: &[Entry] = &[
    (
        "/v1/agent/connect/authorize",
        &[post(To(Service, Write), run!(authorize::authorize)).with(takes::ANY_DATACENTER).body()],
    ),
    ("/v1/agent/connect/ca/leaf/", &[get(To(Service, Write), service_ca::LEAF).sharing(&[Datacenter, Blocking])]),
    ("/v1/agent/connect/ca/roots", &[get(Nothing, service_ca::AGENT_ROOTS).sharing(&[Datacenter, Blocking])]),
    ("/v1/catalog/connect/", &[get(Nothing, catalog::CONNECT).discovering().with(takes::INSTANCES)]),
    ("/v1/catalog/gateway-services/", &[get(To(Service, Read), Ask(mesh::ask_gateway_services)).discovering()]),
    // For `service-defaults`. The permission depends on the kind.
    ("/v1/config", &[put(To(Service, Write), run!(config::put)).in_datacenter().with(takes::WRITE_ENTRY).body()]),
    (
        "/v1/config/",
        &[
            get(To(Service, Read), Ask(config::get)).blocking().with(takes::ENTRIES),
            delete(To(Service, Write), run!(config::delete)).in_datacenter().with(takes::DELETE_ENTRY),
        ],
    ),
    (
        "/v1/connect/ca/configuration",
        &[
            get(To(Operator, Write), run!(service_ca::configuration)).reading(),
            put(To(Operator, Write), run!(service_ca::configure)).in_datacenter().body(),
        ],
    ),
    ("/v1/connect/ca/roots", &[get(Nothing, service_ca::ROOTS).blocking().with(takes::ROOTS)]),
    (
        "/v1/connect/intentions",
        &[
            get(Sees(Intention), Ask(intentions::list)).blocking().with(takes::INTENTIONS),
            post(To(Intention, Write), run!(intentions::create)).in_datacenter().body(),
        ],
    ),
    (
        "/v1/connect/intentions/",
        &[
            get(Sees(Intention), intentions::GET).blocking(),
            put(To(Intention, Write), run!(intentions::update)).in_datacenter().body(),
            delete(To(Intention, Write), intentions::DELETE).in_datacenter(),
        ],
    ),
    (
        "/v1/connect/intentions/check",
        &[get(To(Service, Read), run!(intentions::check)).reading().with(takes::CHECK_INTENTION)],
    ),
    (
        "/v1/connect/intentions/exact",
        &[
            get(Sees(Intention), intentions::GET_EXACT).blocking().with(takes::ENDS),
            put(To(Intention, Write), run!(intentions::upsert)).in_datacenter().with(takes::ENDS).body(),
            delete(To(Intention, Write), intentions::DELETE_EXACT).in_datacenter().with(takes::ENDS),
        ],
    ),
    (
        "/v1/connect/intentions/match",
        &[get(To(Intention, Read), Ask(intentions::matching)).blocking().with(takes::MATCH_INTENTIONS)],
    ),
    (
        "/v1/discovery-chain/",
        &[
            get(To(Service, Read), run!(config::chain)).blocking().with(takes::CHAIN),
            post(To(Service, Read), run!(config::chain)).blocking().with(takes::CHAIN).body(),
        ],
    ),
    ("/v1/health/connect/", &[get(Nothing, health::IN_MESH).discovering().with(takes::HEALTH)]),
    (
        "/v1/health/ingress/",
        &[get(Nothing, health::INGRESS).discovering().with(takes::INGRESS).refusing(&["merge-central-config"])],
    ),
    ("/v1/peering/", &[get(Nothing, NO_PEERING), delete(Nothing, NO_PEERING)]),
    ("/v1/peering/establish", &[post(Nothing, NO_PEERING)]),
    ("/v1/peering/token", &[post(Nothing, NO_PEERING)]),
    ("/v1/peerings", &[get(Nothing, NO_PEERING)]),
    // Newer than 1.13.
    ("/v1/exported-services", &[get(Cluster(Mesh, Read), mesh::SHARED_SERVICES).blocking()]),
    ("/v1/imported-services", &[get(Cluster(Mesh, Read), mesh::SHARED_SERVICES).blocking()]),
    ("/v1/internal/service-virtual-ip", &[put(To(Mesh, Write), run!(mesh::set_virtual_ips)).in_datacenter().body()]),
];

const INTERNAL: &[Entry] = &[
    (
        "/v1/internal/federation-state/",
        &[get(To(Operator, Read), Ask(summary::ask_federation_state)).sharing(&[Consistency, Blocking])],
    ),
    ("/v1/internal/federation-states", &[get(To(Operator, Read), summary::FEDERATION_STATES).blocking()]),
    ("/v1/internal/federation-states/mesh-gateways", &[get(Nothing, summary::MESH_GATEWAYS).blocking()]),
    ("/v1/internal/ui/catalog-overview", &[get(To(Operator, Read), summary::OVERVIEW).blocking()]),
    (
        "/v1/internal/ui/exported-services",
        &[get(Nothing, Ask(summary::ask_exported_services)).blocking().with(takes::EXPORTED)],
    ),
    ("/v1/internal/ui/gateway-intentions/", &[get(To(Service, Read), run!(summary::of_gateway)).blocking()]),
    ("/v1/internal/ui/gateway-services-nodes/", &[get(To(Service, Read), run!(summary::of_gateway)).blocking()]),
    ("/v1/internal/ui/metrics-proxy/", &[get(Nothing, summary::METRICS_PROXY)]),
    ("/v1/internal/ui/node/", &[get(Sees(Node), Ask(summary::ask_node)).blocking().with(takes::SUMMARY_OF_NODE)]),
    ("/v1/internal/ui/nodes", &[get(Sees(Node), Ask(summary::ask_nodes)).blocking().with(takes::SUMMARY_OF_NODES)]),
    (
        "/v1/internal/ui/service-topology/",
        &[get(To(Service, Read), run!(summary::topology)).blocking().with(takes::TOPOLOGY)],
    ),
    (
        "/v1/internal/ui/services",
        &[get(Sees(Service), Ask(summary::ask_services)).blocking().with(takes::SUMMARY_OF_SERVICES)],
    ),
];

/// Our own.
const FAILOVER: &[Entry] = &[
    (
        "/v1/failover/acknowledge/",
        &[post(To(Operator, Write), failover::ACKNOWLEDGE).in_datacenter().with(takes::ACKNOWLEDGE)],
    ),
    ("/v1/failover/cluster/", &[get(To(Operator, Read), failover::CLUSTER).in_datacenter()]),
    ("/v1/failover/clusters", &[get(To(Operator, Read), failover::CLUSTERS).in_datacenter()]),
    (
        "/v1/failover/move",
        &[
            get(To(Operator, Read), failover::PLAN_MOVE).in_datacenter().with(takes::PLAN_MOVE),
            post(To(Operator, Write), failover::MOVE).in_datacenter().with(takes::MOVE),
        ],
    ),
    ("/v1/failover/operation/", &[get(To(Operator, Read), failover::OPERATION).in_datacenter()]),
    (
        "/v1/failover/recoveries",
        &[get(To(Operator, Read), failover::RECOVERIES).in_datacenter().with(takes::RECOVERIES)],
    ),
    ("/v1/failover/recovery/", &[get(To(Operator, Read), failover::RECOVERY).in_datacenter()]),
    (
        "/v1/failover/takeover",
        &[
            get(To(Operator, Read), failover::PLAN_TAKEOVER).in_datacenter().with(takes::PLAN_TAKEOVER),
            post(To(Operator, Write), failover::TAKEOVER).in_datacenter().with(takes::TAKEOVER),
        ],
    ),
];
