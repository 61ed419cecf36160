//! The names that a discovery chain has in xDS.

use quorate_mesh::model::Chain;

/// How statistics name its service.
pub(super) fn label(chain: &Chain) -> String {
    format!("{}.default.default.{}", chain.service_name, chain.datacenter)
}

/// The name of the cluster of the resolver with this target.
pub(super) fn cluster(chain: &Chain, target: &str) -> String {
    let target = chain.target(target);
    let name = if target.name.is_empty() { &target.id } else { &target.name };
    match &*chain.customization_hash {
        "" => name.clone(),
        hash => format!("{hash}~{name}"),
    }
}
