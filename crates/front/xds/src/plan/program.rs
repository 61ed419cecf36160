//! What a gRPC program needs to call `xds:///NAME`. It connects to the instances themselves, without the mesh's TLS.

use quorate_mesh::Tree as _;
use quorate_state::Reach;
use serde_json::{Value, json};

use super::chain::Chain;
use super::endpoints::{Assignment, Group};
use super::listeners::{HTTP_MANAGER, router};
use super::{Plan, Planner, clusters, routes, typed};
use crate::inputs::Source;
use crate::resources::Kind;

/// The plan for a program that calls these services; `None` while an input has had no answer.
pub(crate) fn program(source: &mut dyn Source, services: &[String]) -> Option<Plan> {
    let mut planner = Planner::new(source);
    for service in services {
        let input = Chain::input(service, "", &json!({})).ok()?;
        let chain = Chain::new(planner.json(service, input).unwrap_or_else(|| plain_chain(service)));
        for resolver in chain.resolvers() {
            let name = chain.cluster(resolver);
            let mut cluster = clusters::discovered(&name);
            // gRPC rejects a cluster with a policy that it lacks.
            if resolver["LoadBalancer"].text("Policy") == "ring_hash" {
                cluster = clusters::balanced(cluster, &resolver["LoadBalancer"]);
            }
            planner.add(Kind::Cluster, cluster);
            let groups = chain.targets(resolver).into_iter().map(|target| Group::of(Reach::Direct, target)).collect();
            planner.assign(Assignment::new(&name, groups));
        }
        let routes = routes::table(service, routes::of_chain(&mut planner, &chain));
        let manager = json!({"route_config": routes, "http_filters": [router()]});
        let manager = typed(&format!("envoy.extensions.{HTTP_MANAGER}"), manager);
        planner.add(Kind::Listener, json!({"name": service, "api_listener": {"api_listener": manager}}));
    }
    planner.finish()
}

/// The chain of a service in a cluster without a mesh.
fn plain_chain(service: &str) -> Value {
    json!({"Chain": {
        "StartNode": service,
        "Nodes": {service: {"Resolver": {"Target": service}}},
        "Targets": {service: {"ID": service, "Service": service}},
    }})
}
