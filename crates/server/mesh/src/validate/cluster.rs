//! Checks the entries that are about the whole cluster.

use std::collections::BTreeSet;

use serde_json::Value;

use super::parts::{each, one_of, tls};
use crate::context::{Checked, ensure};
use crate::model::{Mesh, MeshTls, TlsVersions};
use crate::tree::{DEFAULT, Tree, WILDCARD};

pub(super) fn mesh(mesh: &Mesh) -> Checked {
    let MeshTls { incoming, outgoing } = mesh.tls.clone().unwrap_or_default();
    for (direction, settings) in [("incoming", incoming), ("outgoing", outgoing)] {
        let TlsVersions { min_version, max_version, cipher_suites } = settings.unwrap_or_default();
        tls(&min_version, &max_version, &cipher_suites)
            .map_err(|error| format!("error in {direction} TLS configuration: {error}"))?;
    }
    Ok(())
}

pub(super) fn exported_services(tree: &Value) -> Checked {
    ensure!(tree.text("Name") == DEFAULT, "exported-services Name must be {DEFAULT:?}");
    each(tree.items("Services"), "Services[#]", &|service| {
        ensure!(service.has("Name"), ": service name cannot be empty");
        ensure!(service.has("Consumers"), ": must have at least one consumer");
        each(service.items("Consumers"), ".Consumers[#]: ", &|consumer| {
            ensure!(consumer.pairs().count() <= 1, "must define at most one of Peer, Partition, or SamenessGroup");
            for (name, word) in [("Partition", "partitions"), ("Peer", "peers")] {
                ensure!(consumer.text(name) != WILDCARD, "exporting to all {word} (wildcard) is not supported");
            }
            Ok(())
        })
    })
}

pub(super) fn sameness_group(tree: &Value) -> Checked {
    ensure!(tree.has("Members") || tree.has("IncludeLocal"), "a sameness group needs at least one member");
    let mut seen = BTreeSet::new();
    for (at, member) in tree.items("Members").iter().enumerate() {
        ensure!(member.pairs().count() == 1, "Members[{at}] must have either a Partition or a Peer");
        ensure!(seen.insert(member.to_string()), "Members[{at}] is listed twice");
    }
    Ok(())
}

pub(super) fn request_limit(tree: &Value) -> Checked {
    one_of(tree, "Mode", &["permissive", "enforcing", "disabled"])
}
