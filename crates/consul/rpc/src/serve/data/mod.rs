//! The methods for keys, sessions, the catalog, prepared queries, the gossip pools and the servers themselves.

mod arguments;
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

use crate::serve::method::{Method, methods};

pub(super) const METHODS: &[Method] = methods! {
    "Catalog.Deregister" ["Node", "ServiceID", "CheckID"] => registration::deregister,
    "Catalog.ListDatacenters" [] => catalog::datacenters,
    "Catalog.ListNodes" ["NodeMetaFilters"] => catalog::nodes,
    "Catalog.ListServices" ["NodeMetaFilters"] => catalog::services,
    "Catalog.NodeServiceList" ["Node", "MergeCentralConfig"] => catalog::node_service_list,
    "Catalog.NodeServices" ["Node"] => catalog::node_services,
    "Catalog.Register" [
        "ID", "Node", "Address", "TaggedAddresses", "NodeMeta", "Service", "Check", "Checks", "SkipNodeUpdate",
        "PeerName", "CreateIndex", "ModifyIndex"
    ] => registration::register,
    "Catalog.ServiceList" [] => catalog::service_names,
    "Catalog.ServiceNodes" [
        "ServiceName", "ServiceAddress", "TagFilter", "ServiceTag", "ServiceTags", "NodeMetaFilters", "Connect",
        "MergeCentralConfig"
    ] => catalog::instances,
    "Coordinate.ListDatacenters" [] => coordinates::of_servers,
    "Coordinate.ListNodes" [] => coordinates::all,
    "Coordinate.Node" ["Node"] => coordinates::of_node,
    "Coordinate.Update" ["Node", "Segment", "Coord"] => coordinates::update,
    "Health.ChecksInState" ["State", "NodeMetaFilters"] => health::checks_in,
    "Health.NodeChecks" ["Node"] => health::node_checks,
    "Health.ServiceChecks" ["ServiceName", "NodeMetaFilters"] => health::service_checks,
    "Health.ServiceNodes" [
        "ServiceName", "ServiceKind", "TagFilter", "ServiceTag", "ServiceTags", "NodeMetaFilters", "Connect", "Ingress",
        "PeerName", "MergeCentralConfig"
    ] => health::instances,
    "Internal.CatalogOverview" [] => dumps::overview,
    "Internal.EventFire" ["Name", "Payload"] => pool::fire,
    "Internal.KeyringOperation" ["Operation", "Key", "RelayFactor", "Forwarded", "LocalOnly"] => pool::keyring,
    "Internal.NodeDump" [] => dumps::nodes,
    "Internal.NodeInfo" ["Node", "PeerName"] => dumps::node,
    "Internal.ServiceDump" ["ServiceKind", "UseServiceKind", "PeerName"] => dumps::instances,
    "Internal.ServiceGateways" ["ServiceName", "ServiceKind"] => health::gateways,
    "KVS.Apply" ["Op", "DirEnt"] => keys::apply,
    "KVS.Get" ["Key"] => keys::get,
    "KVS.List" ["Key"] => keys::under,
    "KVS.ListKeys" ["Prefix", "Seperator"] => keys::names,
    "Operator.AutopilotGetConfiguration" [] => autopilot::configuration,
    "Operator.AutopilotSetConfiguration" ["Config", "CAS"] => autopilot::configure,
    "Operator.AutopilotState" [] => autopilot::state,
    "Operator.RaftGetConfiguration" [] => raft::configuration,
    "Operator.RaftRemovePeerByAddress" ["Address"] => raft::remove_by_address,
    "Operator.RaftRemovePeerByID" ["ID"] => raft::remove_by_id,
    "Operator.ServerHealth" [] => autopilot::health,
    "PreparedQuery.Apply" ["Op", "Query"] => prepared::apply,
    "PreparedQuery.Execute" ["QueryIDOrName", "Limit", "Connect", "Agent"] => prepared::execute,
    "PreparedQuery.ExecuteRemote" ["Query", "Limit", "Connect"] => prepared::execute_remote,
    "PreparedQuery.Explain" ["QueryIDOrName", "Limit", "Agent"] => prepared::explain,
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
