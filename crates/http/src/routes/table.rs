//! All routes of Consul 1.13.9 and some newer ones: what answers each of them, and the right that a client needs. What
//! is refused to everybody needs no right.

use hyper::Method;
use quorate_node::Access::{Read, Write};
use quorate_node::Resource::{Agent, Mesh, Node, Operator, Service};
use quorate_node::Right::{self, Filtered, To};

use super::Needs::{self, AsRequested, Own};
use super::acl::DISABLED;
use super::mesh::{self, NO_MESH, NO_PEERING};
use super::not_yet::NOT_YET;
use super::{
    Action, Verb, agent, agent_checks, agent_control, agent_health, agent_host, agent_metrics, agent_services,
};
use super::{
    autopilot, catalog, coordinate, event, health, keyring, kv, pool, query, raft, session, snapshot, status, txn,
};

const NOTHING: Needs = Own(Right::Nothing);

type Entry = (&'static str, &'static [Verb]);

const fn get(needs: Needs, action: Action) -> Verb {
    Verb { method: Method::GET, needs, action }
}

const fn put(needs: Needs, action: Action) -> Verb {
    Verb { method: Method::PUT, needs, action }
}

const fn post(needs: Needs, action: Action) -> Verb {
    Verb { method: Method::POST, needs, action }
}

const fn delete(needs: Needs, action: Action) -> Verb {
    Verb { method: Method::DELETE, needs, action }
}

/// All routes, in no order.
pub(super) fn entries() -> impl Iterator<Item = Entry> {
    [SERVED, ACL, AGENT, MESH, INTERNAL_NOT_YET, OTHERS_NOT_YET].into_iter().flatten().copied()
}

const SERVED: &[Entry] = &[
    ("/v1/agent/members", &[get(AsRequested, pool::MEMBERS)]),
    ("/v1/agent/metrics", &[get(Own(To(Agent, Read)), agent_metrics::GET)]),
    ("/v1/agent/self", &[get(Own(To(Agent, Read)), agent::SELF)]),
    ("/v1/agent/version", &[get(Own(To(Agent, Read)), agent::VERSION)]),
    ("/v1/catalog/datacenters", &[get(AsRequested, catalog::DATACENTERS)]),
    ("/v1/catalog/deregister", &[put(AsRequested, catalog::DEREGISTER)]),
    ("/v1/catalog/node-services/", &[get(AsRequested, catalog::NODE_SERVICES)]),
    ("/v1/catalog/node/", &[get(AsRequested, catalog::NODE)]),
    ("/v1/catalog/nodes", &[get(AsRequested, catalog::NODES)]),
    ("/v1/catalog/register", &[put(AsRequested, catalog::REGISTER)]),
    ("/v1/catalog/service/", &[get(AsRequested, catalog::SERVICE)]),
    ("/v1/catalog/services", &[get(AsRequested, catalog::SERVICES)]),
    ("/v1/coordinate/datacenters", &[get(Own(Filtered(Node)), coordinate::DATACENTERS)]),
    ("/v1/coordinate/node/", &[get(AsRequested, coordinate::NODE)]),
    ("/v1/coordinate/nodes", &[get(AsRequested, coordinate::NODES)]),
    ("/v1/coordinate/update", &[put(AsRequested, coordinate::UPDATE)]),
    ("/v1/event/fire/", &[put(AsRequested, event::FIRE)]),
    ("/v1/event/list", &[get(AsRequested, event::LIST)]),
    ("/v1/health/checks/", &[get(AsRequested, health::CHECKS)]),
    ("/v1/health/node/", &[get(AsRequested, health::NODE)]),
    ("/v1/health/service/", &[get(AsRequested, health::SERVICE)]),
    ("/v1/health/state/", &[get(AsRequested, health::STATE)]),
    ("/v1/kv/", &[get(AsRequested, kv::GET), put(AsRequested, kv::PUT), delete(AsRequested, kv::DELETE)]),
    ("/v1/operator/autopilot/configuration", &[get(AsRequested, autopilot::GET), put(AsRequested, autopilot::PUT)]),
    ("/v1/operator/autopilot/health", &[get(AsRequested, autopilot::HEALTH)]),
    ("/v1/operator/autopilot/state", &[get(AsRequested, autopilot::STATE)]),
    (
        "/v1/operator/keyring",
        &[
            get(AsRequested, keyring::LIST),
            post(AsRequested, keyring::INSTALL),
            put(AsRequested, keyring::USE),
            delete(AsRequested, keyring::REMOVE),
        ],
    ),
    ("/v1/operator/raft/configuration", &[get(Own(To(Operator, Read)), raft::CONFIGURATION)]),
    ("/v1/operator/raft/peer", &[delete(AsRequested, raft::REMOVE)]),
    // Newer than 1.13.
    ("/v1/operator/raft/transfer-leader", &[post(AsRequested, raft::TRANSFER)]),
    ("/v1/query", &[get(AsRequested, query::LIST), post(AsRequested, query::CREATE)]),
    (
        "/v1/query/",
        &[get(AsRequested, query::GET), put(AsRequested, query::UPDATE), delete(AsRequested, query::DELETE)],
    ),
    ("/v1/query/*/execute", &[get(AsRequested, query::EXECUTE)]),
    ("/v1/query/*/explain", &[get(AsRequested, query::EXPLAIN)]),
    ("/v1/session/create", &[put(AsRequested, session::CREATE)]),
    ("/v1/session/destroy/", &[put(AsRequested, session::DESTROY)]),
    ("/v1/session/info/", &[get(AsRequested, session::INFO)]),
    ("/v1/session/list", &[get(AsRequested, session::LIST)]),
    ("/v1/session/node/", &[get(AsRequested, session::NODE)]),
    ("/v1/session/renew/", &[put(AsRequested, session::RENEW)]),
    ("/v1/snapshot", &[get(AsRequested, snapshot::GET), put(AsRequested, snapshot::PUT)]),
    ("/v1/status/leader", &[get(AsRequested, status::LEADER)]),
    // Our own, for proxies and orchestration.
    ("/v1/status/leader-check", &[get(NOTHING, status::LEADER_CHECK)]),
    ("/v1/status/leader-check/", &[get(NOTHING, status::LEADER_CHECK)]),
    ("/v1/status/peers", &[get(AsRequested, status::PEERS)]),
    ("/v1/status/raft-health", &[get(NOTHING, status::RAFT_HEALTH)]),
    ("/v1/txn", &[put(AsRequested, txn::PUT)]),
];

const ACL_ITEM: &[Verb] = &[get(NOTHING, DISABLED), put(NOTHING, DISABLED), delete(NOTHING, DISABLED)];

/// These include the routes of the ACL system before Consul 1.4. Consul removed them in 1.11 and says so in its
/// answers, but that would be wrong for Quorate, which never had them.
const ACL: &[Entry] = &[
    ("/v1/acl/auth-method", &[put(NOTHING, DISABLED)]),
    ("/v1/acl/auth-method/", ACL_ITEM),
    ("/v1/acl/auth-methods", &[get(NOTHING, DISABLED)]),
    ("/v1/acl/binding-rule", &[put(NOTHING, DISABLED)]),
    ("/v1/acl/binding-rule/", ACL_ITEM),
    ("/v1/acl/binding-rules", &[get(NOTHING, DISABLED)]),
    ("/v1/acl/bootstrap", &[put(NOTHING, DISABLED)]),
    ("/v1/acl/clone/", &[put(NOTHING, DISABLED)]),
    ("/v1/acl/create", &[put(NOTHING, DISABLED)]),
    ("/v1/acl/destroy/", &[put(NOTHING, DISABLED)]),
    ("/v1/acl/info/", &[get(NOTHING, DISABLED)]),
    ("/v1/acl/list", &[get(NOTHING, DISABLED)]),
    ("/v1/acl/login", &[post(NOTHING, DISABLED)]),
    ("/v1/acl/logout", &[post(NOTHING, DISABLED)]),
    ("/v1/acl/policies", &[get(NOTHING, DISABLED)]),
    ("/v1/acl/policy", &[put(NOTHING, DISABLED)]),
    ("/v1/acl/policy/", ACL_ITEM),
    ("/v1/acl/policy/name/", &[get(NOTHING, DISABLED)]),
    ("/v1/acl/replication", &[get(NOTHING, DISABLED)]),
    ("/v1/acl/role", &[put(NOTHING, DISABLED)]),
    ("/v1/acl/role/", ACL_ITEM),
    ("/v1/acl/role/name/", &[get(NOTHING, DISABLED)]),
    ("/v1/acl/roles", &[get(NOTHING, DISABLED)]),
    ("/v1/acl/rules/translate", &[post(NOTHING, DISABLED)]),
    ("/v1/acl/rules/translate/", &[get(NOTHING, DISABLED)]),
    // The two for templated policies are newer than 1.13.
    ("/v1/acl/templated-policies", &[get(NOTHING, DISABLED)]),
    ("/v1/acl/templated-policy/", &[get(NOTHING, DISABLED), post(NOTHING, DISABLED)]),
    ("/v1/acl/token", &[put(NOTHING, DISABLED)]),
    ("/v1/acl/token/", ACL_ITEM),
    ("/v1/acl/token/self", &[get(NOTHING, DISABLED)]),
    ("/v1/acl/tokens", &[get(NOTHING, DISABLED)]),
    ("/v1/acl/update", &[put(NOTHING, DISABLED)]),
];

const GET_NOT_YET: &[Verb] = &[get(NOTHING, NOT_YET)];

const AGENT: &[Entry] = &[
    ("/v1/agent/check/deregister/", &[put(Own(To(Service, Write)), agent_checks::DEREGISTER)]),
    ("/v1/agent/check/fail/", &[put(Own(To(Service, Write)), agent_checks::FAIL)]),
    ("/v1/agent/check/pass/", &[put(Own(To(Service, Write)), agent_checks::PASS)]),
    ("/v1/agent/check/register", &[put(Own(To(Service, Write)), agent_checks::REGISTER)]),
    ("/v1/agent/check/update/", &[put(Own(To(Service, Write)), agent_checks::UPDATE)]),
    ("/v1/agent/check/warn/", &[put(Own(To(Service, Write)), agent_checks::WARN)]),
    ("/v1/agent/checks", &[get(Own(Filtered(Service)), agent_checks::LIST)]),
    ("/v1/agent/force-leave/", &[put(AsRequested, pool::FORCE_LEAVE)]),
    ("/v1/agent/health/service/id/", &[get(Own(To(Service, Read)), agent_health::BY_ID)]),
    ("/v1/agent/health/service/name/", &[get(Own(To(Service, Read)), agent_health::BY_NAME)]),
    ("/v1/agent/host", &[get(Own(To(Operator, Read)), agent_host::GET)]),
    ("/v1/agent/join/", &[put(AsRequested, pool::JOIN)]),
    ("/v1/agent/leave", &[put(Own(To(Agent, Write)), agent_control::LEAVE)]),
    ("/v1/agent/maintenance", &[put(Own(To(Node, Write)), agent_services::NODE_MAINTENANCE)]),
    ("/v1/agent/metrics/stream", &[get(Own(To(Agent, Read)), agent_metrics::STREAM)]),
    ("/v1/agent/monitor", &[get(Own(To(Agent, Read)), agent_control::MONITOR)]),
    ("/v1/agent/reload", &[put(Own(To(Agent, Write)), agent_control::RELOAD)]),
    ("/v1/agent/service/", &[get(Own(To(Service, Read)), agent_services::ONE)]),
    ("/v1/agent/service/deregister/", &[put(Own(To(Service, Write)), agent_services::DEREGISTER)]),
    ("/v1/agent/service/maintenance/", &[put(Own(To(Service, Write)), agent_services::MAINTENANCE)]),
    ("/v1/agent/service/register", &[put(Own(To(Service, Write)), agent_services::REGISTER)]),
    ("/v1/agent/services", &[get(Own(Filtered(Service)), agent_services::LIST)]),
    ("/v1/agent/token/", &[put(NOTHING, DISABLED)]),
];

const INTENTION: &[Verb] = &[get(NOTHING, NO_MESH), put(NOTHING, NO_MESH), delete(NOTHING, NO_MESH)];

const MESH: &[Entry] = &[
    ("/v1/agent/connect/authorize", &[post(NOTHING, NO_MESH)]),
    ("/v1/agent/connect/ca/leaf/", &[get(NOTHING, NO_MESH)]),
    ("/v1/agent/connect/ca/roots", &[get(NOTHING, NO_MESH)]),
    ("/v1/catalog/connect/", &[get(AsRequested, catalog::CONNECT)]),
    ("/v1/catalog/gateway-services/", &[get(AsRequested, mesh::GATEWAY_SERVICES)]),
    ("/v1/config", &[put(NOTHING, NO_MESH)]),
    ("/v1/config/", &[get(AsRequested, mesh::CONFIG), delete(NOTHING, NO_MESH)]),
    ("/v1/connect/ca/configuration", &[get(NOTHING, NO_MESH), put(NOTHING, NO_MESH)]),
    ("/v1/connect/ca/roots", &[get(NOTHING, NO_MESH)]),
    ("/v1/connect/intentions", &[get(NOTHING, NO_MESH), post(NOTHING, NO_MESH)]),
    ("/v1/connect/intentions/", INTENTION),
    ("/v1/connect/intentions/check", &[get(NOTHING, NO_MESH)]),
    ("/v1/connect/intentions/exact", INTENTION),
    ("/v1/connect/intentions/match", &[get(NOTHING, NO_MESH)]),
    ("/v1/discovery-chain/", &[get(NOTHING, NO_MESH), post(NOTHING, NO_MESH)]),
    ("/v1/health/connect/", &[get(AsRequested, health::IN_MESH)]),
    ("/v1/health/ingress/", &[get(AsRequested, health::IN_MESH)]),
    ("/v1/peering/", &[get(NOTHING, NO_PEERING), delete(NOTHING, NO_PEERING)]),
    ("/v1/peering/establish", &[post(NOTHING, NO_PEERING)]),
    ("/v1/peering/token", &[post(NOTHING, NO_PEERING)]),
    ("/v1/peerings", &[get(NOTHING, NO_PEERING)]),
    // Newer than 1.13.
    ("/v1/exported-services", &[get(Own(To(Mesh, Read)), mesh::SHARED_SERVICES)]),
    ("/v1/imported-services", &[get(Own(To(Mesh, Read)), mesh::SHARED_SERVICES)]),
];

const INTERNAL_NOT_YET: &[Entry] = &[
    ("/v1/internal/acl/authorize", &[post(NOTHING, DISABLED)]),
    ("/v1/internal/federation-state/", GET_NOT_YET),
    ("/v1/internal/federation-states", GET_NOT_YET),
    ("/v1/internal/federation-states/mesh-gateways", GET_NOT_YET),
    ("/v1/internal/ui/catalog-overview", GET_NOT_YET),
    ("/v1/internal/ui/exported-services", GET_NOT_YET),
    ("/v1/internal/ui/gateway-intentions/", GET_NOT_YET),
    ("/v1/internal/ui/gateway-services-nodes/", GET_NOT_YET),
    ("/v1/internal/ui/metrics-proxy/", GET_NOT_YET),
    ("/v1/internal/ui/node/", GET_NOT_YET),
    ("/v1/internal/ui/nodes", GET_NOT_YET),
    ("/v1/internal/ui/service-topology/", GET_NOT_YET),
    ("/v1/internal/ui/services", GET_NOT_YET),
];

const OTHERS_NOT_YET: &[Entry] = &[
    // Newer than 1.13.
    ("/v1/operator/usage", GET_NOT_YET),
];
