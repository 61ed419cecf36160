//! Names in other datacenters: what the core needs to know about one, and what the shell has found out.

use std::collections::BTreeMap;
use std::sync::Arc;

use quorate_protocol::{Execution, translate};
use quorate_state::{Node, ServiceAddress};

/// The label that stands for all datacenters.
pub(crate) const ALL: &str = "all-dcs";

/// Something in a different datacenter, or in all of them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RemoteName {
    /// The datacenter's label.
    pub datacenter: Box<str>,
    /// What is looked up there.
    pub subject: RemoteSubject,
}

/// What is looked up in a different datacenter.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RemoteSubject {
    /// Only whether it exists.
    Datacenter,
    Node(Box<str>),
    /// The instances of a service, optionally with a tag.
    Service(Box<str>, Option<Box<str>>),
    /// The proxies and the native instances of a service.
    Mesh(Box<str>),
    /// The ingress gateways of a service.
    Ingress(Box<str>),
    /// A prepared query that is stored there.
    Query(Box<str>),
}

/// What other datacenters have said about a name. The default says that it doesn't exist.
#[derive(Clone, Debug, Default)]
pub struct Fetched {
    /// Whether the datacenter exists, if that was asked.
    pub exists: bool,
    pub node: Option<Arc<Node>>,
    /// The instances of each datacenter that answered.
    pub found: Vec<Execution>,
    /// The datacenters that did not answer.
    pub missing: Vec<Box<str>>,
}

/// Puts the WAN addresses of a node where answers look for addresses.
pub(crate) fn translate_node(node: &mut Arc<Node>) {
    let own = Arc::make_mut(node);
    use_wan(&mut own.address, &mut own.tagged_addresses, |address| address);
}

/// Puts the WAN addresses of instances where answers look for addresses.
pub(crate) fn translate_instances(found: &mut Execution) {
    for instance in &mut found.instances {
        let is_node_moved = translate::node(&instance.node).address != instance.node.address;
        let port = translate::service(&instance.service).port;
        translate_node(&mut instance.node);
        let service = Arc::make_mut(&mut instance.service);
        service.port = port;
        use_wan(&mut service.address, &mut service.tagged_addresses, |tagged| &tagged.address);
        service.tagged_addresses.retain(|tag, _| tag.starts_with("lan_"));
        // An instance with addresses of its own gets an SRV target that any agent resolves to the same one.
        if is_node_moved && service.tagged_addresses.is_empty() {
            service
                .tagged_addresses
                .insert("wan".to_owned(), ServiceAddress { address: instance.node.address.clone(), port });
        }
    }
}

fn use_wan<T>(address: &mut String, tagged: &mut BTreeMap<String, T>, text: impl Fn(&T) -> &String) {
    let wan = tagged.get("wan").map(&text).filter(|wan| *wan != address).cloned();
    for (lan_tag, wan_tag) in [("lan_ipv4", "wan_ipv4"), ("lan_ipv6", "wan_ipv6")] {
        match tagged.remove(wan_tag).filter(|it| text(it) != address) {
            Some(of_family) => drop(tagged.insert(lan_tag.to_owned(), of_family)),
            None if wan.is_some() => drop(tagged.remove(lan_tag)),
            None => {}
        }
    }
    if let Some(wan) = wan {
        *address = wan;
    }
}
