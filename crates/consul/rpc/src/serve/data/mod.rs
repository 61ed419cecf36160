//! The methods for keys, sessions, the catalog, prepared queries, the gossip pools and the servers themselves.

mod autopilot;
mod catalog;
mod coordinates;
mod dumps;
mod health;
mod keys;
mod pool;
mod prepared;
mod raft;
mod registration;
mod results;
mod sessions;
mod txn;

use quorate_archive::structs::Struct as _;
use quorate_state::{Node, NodeCoordinate};

use self::catalog::Lookup;
use self::pool::Keyring;
use self::prepared::Execution;
use self::registration::Entries;
use crate::serve::method::{Method, methods};

pub(super) const METHODS: &[Method] = methods! {
    "Catalog.Deregister" ["Node", "ServiceID", "CheckID"] => registration::deregister,
    "Catalog.ListDatacenters" [] => catalog::datacenters,
    "Catalog.ListNodes" ["NodeMetaFilters", "Filter"] => catalog::nodes,
    "Catalog.ListServices" ["NodeMetaFilters", "Filter"] => catalog::services,
    "Catalog.NodeServiceList" ["Node", "Filter", "MergeCentralConfig"] => catalog::node_service_list,
    "Catalog.NodeServices" ["Node", "Filter"] => catalog::node_services,
    "Catalog.Register" [Node, Entries] => registration::register,
    "Catalog.ServiceList" ["Filter"] => catalog::service_names,
    "Catalog.ServiceNodes" [Lookup, "ServiceAddress"] => catalog::instances,
    "Coordinate.ListDatacenters" [] => coordinates::of_servers,
    "Coordinate.ListNodes" [] => coordinates::all,
    "Coordinate.Node" ["Node"] => coordinates::of_node,
    "Coordinate.Update" [whole] and [NodeCoordinate] => coordinates::update,
    "Health.ChecksInState" ["State", "NodeMetaFilters", "Filter"] => health::checks_in,
    "Health.NodeChecks" ["Node", "Filter"] => health::node_checks,
    "Health.ServiceChecks" ["ServiceName", "NodeMetaFilters", "Filter"] => health::service_checks,
    "Health.ServiceNodes" [Lookup, "Ingress", "PeerName"] and ["ServiceKind"] => health::instances,
    "Internal.CatalogOverview" [] => dumps::overview,
    "Internal.EventFire" ["Name", "Payload"] => pool::fire,
    "Internal.KeyringOperation" [Keyring] => pool::keyring,
    "Internal.NodeDump" ["Filter"] => dumps::nodes,
    "Internal.NodeInfo" ["Node", "PeerName"] => dumps::node,
    "Internal.ServiceDump" ["ServiceKind", "UseServiceKind", "PeerName", "Filter"] => dumps::instances,
    "Internal.ServiceGateways" ["ServiceName", "ServiceKind"] => health::gateways,
    "KVS.Apply" ["Op", "DirEnt"] => keys::apply,
    "KVS.Get" ["Key"] => keys::get,
    "KVS.List" ["Key"] => keys::under,
    // That is Consul's spelling.
    "KVS.ListKeys" ["Prefix", "Seperator"] => keys::names,
    "Operator.AutopilotGetConfiguration" [] => autopilot::configuration,
    "Operator.AutopilotSetConfiguration" ["Config", "CAS"] => autopilot::configure,
    "Operator.AutopilotState" [] => autopilot::state,
    "Operator.RaftGetConfiguration" [] => raft::configuration,
    "Operator.RaftRemovePeerByAddress" ["Address"] => raft::remove_by_address,
    "Operator.RaftRemovePeerByID" ["ID"] => raft::remove_by_id,
    "Operator.ServerHealth" [] => autopilot::health,
    "PreparedQuery.Apply" ["Op", "Query"] => prepared::apply,
    "PreparedQuery.Execute" [Execution] => prepared::execute,
    "PreparedQuery.ExecuteRemote" ["Query", "Limit", "Connect"] => prepared::execute_remote,
    "PreparedQuery.Explain" ["QueryIDOrName"] and ["Limit", "Agent"] => prepared::explain,
    "PreparedQuery.Get" ["QueryID"] => prepared::get,
    "PreparedQuery.List" [] => prepared::all,
    "Session.Apply" ["Op", "Session"] => sessions::apply,
    "Session.Get" ["SessionID", "Session"] => sessions::get,
    "Session.List" [] => sessions::all,
    "Session.NodeSessions" ["Node"] => sessions::on_node,
    "Session.Renew" ["SessionID", "Session"] => sessions::renew,
    "Status.Leader" [] => raft::leader,
    "Status.Peers" [] => raft::peers,
    "Status.Ping" [] => raft::ping,
    "Txn.Apply" ["Ops"] => txn::apply,
    "Txn.Read" ["Ops"] => txn::read,
};
