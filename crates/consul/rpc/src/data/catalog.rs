//! Queries about nodes and services.

use std::net::IpAddr;

use quorate_archive::structs::{field, given};
use quorate_protocol::{Answer, FilterText, NodeServices, Tags};
use quorate_state::{Reach, fold};

use super::entries::{self, flat_instance, has_tags, list};
use super::read::Read;
use crate::message::QueryMeta;

pub(super) fn nodes() -> Read {
    Read::new("Catalog.ListNodes", |result| Ok(Answer::Nodes(list(result, "Nodes").map(entries::node).collect())))
}

pub(super) fn services() -> Read {
    Read::new("Catalog.ListServices", |result| {
        let services = field(result, "Services").fields().map(|(name, tags)| {
            (String::from_utf8_lossy(name).into(), tags.texts().into_iter().map(Box::from).collect())
        });
        Ok(Answer::Services(services.collect()))
    })
}

pub(super) fn instances(reach: Reach, service: &str, tags: &Tags) -> Read {
    let wanted = tags.clone();
    let read = Read::new("Catalog.ServiceNodes", move |result| {
        let all = list(result, "ServiceNodes").map(flat_instance);
        Ok(Answer::Instances(all.filter(|(_, service)| has_tags(service, &wanted)).collect()))
    });
    read.with("ServiceName", service).with("Connect", reach == Reach::Mesh).tags(tags)
}

/// This doesn't use the newer `Catalog.NodeServiceList`: if the node is removed during a wait, that returns it once
/// more under the new index, so a view would keep it.
pub(super) fn node_services(node: &str, filter: &FilterText) -> Read {
    let has_filter = !filter.is_empty();
    let read = Read::new("Catalog.NodeServices", move |result| {
        Ok(Answer::NodeServices(given(result, "NodeServices").map(|found| {
            let node = entries::node(field(found, "Node"));
            let mut services =
                Vec::from_iter(field(found, "Services").fields().map(|it| entries::service(&node, it.1)));
            services.sort_by_cached_key(|service| fold(&service.id).into_owned());
            let has_services = !services.is_empty() || has_filter || QueryMeta::of(result).is_filtered_by_acls;
            NodeServices { node, has_services, services }
        })))
    });
    read.with("Node", node).filter(filter)
}

pub(super) fn nodes_at(address: IpAddr) -> Read {
    let read = Read::new("Catalog.ListNodes", move |result| {
        let all = list(result, "Nodes").map(entries::node);
        Ok(Answer::Nodes(all.filter(|node| is_address(&node.address, address)).collect()))
    });
    match address.to_canonical() {
        IpAddr::V4(address) => {
            read.with("Filter", format!(r#"Address == "{address}" or Address == "::ffff:{address}""#))
        }
        // It has too many spellings for a filter.
        IpAddr::V6(_) => read,
    }
}

pub(super) fn instances_at(address: IpAddr) -> Read {
    let read = Read::new("Catalog.ServiceNodes", move |result| {
        // Consul also matches tagged addresses.
        let all = list(result, "ServiceNodes").map(flat_instance);
        Ok(Answer::Instances(all.filter(|(_, service)| is_address(&service.address, address)).collect()))
    });
    read.with("ServiceAddress", address.to_canonical().to_string())
}

fn is_address(text: &str, address: IpAddr) -> bool {
    text.parse::<IpAddr>().is_ok_and(|parsed| parsed.to_canonical() == address.to_canonical())
}
