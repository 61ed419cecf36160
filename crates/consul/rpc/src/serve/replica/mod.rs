//! The methods by which a secondary datacenter of Consul follows a primary of ours.
//!
//! Clients call the same lists. Those calls go on to `access`.

mod acls;
mod config;
mod federation_states;
mod intermediate;

use super::access::acl::TokenList;
use super::method::{Method, methods};

pub(super) const METHODS: &[Method] = methods! {
    "ACL.TokenList" [TokenList] => acls::list_tokens,
    "ACL.PolicyList" [] => acls::list_policies,
    "ACL.RoleList" ["Policy"] => acls::list_roles,
    "ACL.TokenBatchRead" ["AccessorIDs"] => acls::read_tokens,
    "ACL.PolicyBatchRead" ["PolicyIDs"] => acls::read_policies,
    "ACL.RoleBatchRead" ["RoleIDs"] => acls::read_roles,
    "ACL.ReplicationStatus" [] => acls::status,
    "ConfigEntry.ListAll" ["Kinds"] => config::entries,
    "Intention.List" ["Legacy", "Filter"] => config::intentions,
    "ConnectCA.SignIntermediate" ["CSR"] => intermediate::sign,
    "FederationState.Apply" ["Op", "State"] => federation_states::apply,
    "FederationState.Get" ["TargetDatacenter", "Datacenter"] => federation_states::get,
    "FederationState.List" [] => federation_states::list,
    "FederationState.ListMeshGateways" [] => federation_states::gateways,
};
