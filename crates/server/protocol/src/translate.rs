//! `translate_wan_addrs`: nodes and services as a different datacenter reaches them.

use std::sync::Arc;

use quorate_state::{Node, Service};

use crate::query::{Answer, Execution, Instance, NodeServices};

/// The tags of WAN addresses, in Consul's order of preference.
const TAGS: [&str; 3] = ["wan_ipv6", "wan_ipv4", "wan"];

/// A node at its WAN address.
pub fn node(node: &Arc<Node>) -> Arc<Node> {
    match address(&node.address, |tag| node.tagged_addresses.get(tag)) {
        Some(address) => Arc::new(Node { address, ..Node::clone(node) }),
        None => node.clone(),
    }
}

/// A service at its WAN address and port.
pub fn service(service: &Arc<Service>) -> Arc<Service> {
    let tagged = &service.tagged_addresses;
    let port = tagged.get("wan").map(|wan| wan.port).filter(|port| *port != 0).unwrap_or(service.port);
    let address = address(&service.address, |tag| Some(&tagged.get(tag)?.address))
        .unwrap_or_else(|| tagged.get("wan").map_or(&service.address, |wan| &wan.address).clone());
    Arc::new(Service { address, port, ..Service::clone(service) })
}

/// Agents fill in `wan_ipv4` with the LAN address, which must not hide a `wan` that somebody has set.
fn address<'a>(lan: &str, tagged: impl Fn(&str) -> Option<&'a String>) -> Option<String> {
    TAGS.into_iter().filter_map(tagged).find(|address| !address.is_empty() && *address != lan).cloned()
}

/// An answer with WAN addresses; `None` if it is of a kind that is not translated.
pub fn answer(answer: &Answer) -> Option<Answer> {
    let instances = |all: &[Instance]| {
        all.iter()
            .map(|it| Instance { node: node(&it.node), service: service(&it.service), checks: it.checks.clone() })
            .collect()
    };
    Some(match answer {
        Answer::Nodes(nodes) => Answer::Nodes(nodes.iter().map(node).collect()),
        Answer::Instances(all) => Answer::Instances(all.iter().map(|it| (node(&it.0), service(&it.1))).collect()),
        Answer::NodeServices(Some(found)) => Answer::NodeServices(Some(NodeServices {
            node: node(&found.node),
            services: found.services.iter().map(service).collect(),
            ..*found
        })),
        Answer::Health(all) => Answer::Health(instances(all)),
        Answer::Execution(Some(found)) => Answer::Execution(Some(Arc::new(Execution {
            instances: instances(&found.instances),
            ..Execution::clone(found)
        }))),
        _ => return None,
    })
}
