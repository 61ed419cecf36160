//! The instances of the service that the health and DNS benches query.

/// The number of instances.
pub(crate) const INSTANCES: usize = 10;

pub(crate) fn node_name(instance: usize) -> String {
    format!("quorate-bench-node-{instance}")
}
