//! Gives services their virtual IPs, and shows them in the tagged addresses of instances, where Consul's agents look.
//!
//! A service has one while it has a proxy or a native instance, a terminating gateway names it, or a config entry routes
//! its traffic. After that it keeps the address as long as a tombstone lasts, so that a restart doesn't change it.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::Arc;

use crate::effects::Effects;
use crate::{
    Reach, Refusal, Response, Service, ServiceAddress, Stamp, State, TERMINATING_GATEWAY, Topic, VIRTUAL_IP_TAG,
    VIRTUAL_NETWORK, VirtualIp, is_virtual_ip_tag, upgrade,
};

/// The kinds of config entries that make a name a service, even without instances.
const ROUTING_KINDS: [&str; 3] = ["service-resolver", "service-router", "service-splitter"];
/// How many of its services a gateway's instance has a tagged address for. Every instance repeats them.
const TAGGED_LINKS_MAX: usize = 4_096;
/// How many manual addresses a service may have. One for each of its Kubernetes services is usual.
const MANUAL_IPS_MAX: usize = 64;

impl State {
    /// Without a CA there is no mesh that could use them.
    fn has_virtual_ips(&self) -> bool {
        self.follows(upgrade::VIRTUAL_IPS) && self.service_ca.is_some()
    }

    /// The address of a service, which gets one if it has none.
    fn assign_virtual_ip(&mut self, service: &str, effects: &mut Effects) -> IpAddr {
        if let Some(known) = self.virtual_ips.of(service) {
            return known.address;
        }
        let address = self.virtual_ips.next_address();
        let stamp = Stamp { created: effects.index, modified: effects.index };
        self.virtual_ips.put(Arc::new(VirtualIp { service: service.to_owned(), address, manual: Vec::new(), stamp }));
        effects.touch(Topic::VirtualIps);
        address
    }

    /// Sets the virtual IPs of an instance that is about to be written, whatever it was registered with.
    pub(super) fn tag_with_virtual_ips(&mut self, instance: &mut Service, effects: &mut Effects) {
        if !self.has_virtual_ips() || !is_tagged(instance) {
            return;
        }
        instance.tagged_addresses.retain(|tag, _| !is_virtual_ip_tag(tag));
        if let Some(service) = instance.mesh_name() {
            let address = self.assign_virtual_ip(&service, effects).to_string();
            let port = instance.port;
            instance.tagged_addresses.insert(VIRTUAL_IP_TAG.to_owned(), ServiceAddress { address, port });
        }
        let entry =
            self.config.get(&instance.kind, &instance.name).filter(|it| it.kind == TERMINATING_GATEWAY).cloned();
        for service in entry.iter().flat_map(|entry| &entry.links.services).take(TAGGED_LINKS_MAX) {
            let address = self.assign_virtual_ip(service, effects).to_string();
            instance
                .tagged_addresses
                .insert(format!("{VIRTUAL_IP_TAG}:{service}"), ServiceAddress { address, port: 0 });
        }
    }

    /// Follows the change of a config entry.
    pub(super) fn assign_virtual_ips_for(&mut self, kind: &str, name: &str, effects: &mut Effects) {
        if !self.has_virtual_ips() {
            return;
        }
        let entry = self.config.get(kind, name).cloned();
        if kind == TERMINATING_GATEWAY {
            for service in entry.iter().flat_map(|entry| &entry.links.services) {
                self.assign_virtual_ip(service, effects);
            }
            self.retag(self.instances(name).map(|(_, instance)| instance.clone()).collect(), effects);
        } else if let Some(entry) = entry.filter(|_| ROUTING_KINDS.contains(&kind)) {
            self.assign_virtual_ip(&entry.name, effects);
        }
    }

    /// Catches up with a state from before virtual IPs.
    pub(crate) fn assign_all_virtual_ips(&mut self, effects: &mut Effects) {
        if !self.has_virtual_ips() {
            return;
        }
        self.retag(self.services().filter(|instance| is_tagged(instance)).cloned().collect(), effects);
        for entry in self.config.clone().iter() {
            self.assign_virtual_ips_for(&entry.kind, &entry.name, effects);
        }
    }

    fn retag(&mut self, instances: Vec<Arc<Service>>, effects: &mut Effects) {
        for instance in instances {
            let mut tagged = Service::clone(&instance);
            self.tag_with_virtual_ips(&mut tagged, effects);
            if tagged != *instance {
                self.write_service(tagged, effects);
            }
        }
    }

    /// Releases the addresses of the services that were forgotten, unless an operator has given them more.
    pub(super) fn release_virtual_ips(&mut self, effects: &mut Effects) {
        for entry in self.virtual_ips.clone().iter() {
            if entry.manual.is_empty() && !self.needs_virtual_ip(&entry.service) {
                self.virtual_ips.remove(&entry.service);
                effects.touch(Topic::VirtualIps);
            }
        }
    }

    fn needs_virtual_ip(&self, service: &str) -> bool {
        self.catalog.instance_keys(Reach::Mesh, service).next().is_some()
            || self.marks.get(&Topic::mesh_service(service)).is_some()
            || self.is_named_by_terminating_gateway(service)
            || ROUTING_KINDS.iter().any(|kind| self.config.get(kind, service).is_some())
    }

    pub(super) fn set_manual_ips(&mut self, service: &str, addresses: Vec<IpAddr>, effects: &mut Effects) -> Response {
        let addresses = BTreeSet::from_iter(addresses.iter().map(IpAddr::to_canonical));
        if addresses.len() > MANUAL_IPS_MAX {
            let reason = format!("a service may have at most {MANUAL_IPS_MAX} manual virtual IPs");
            return Response::Refused(Refusal::Invalid(reason));
        }
        if let Some(address) = addresses.iter().find(|address| address.is_ipv4() && **address >= VIRTUAL_NETWORK) {
            let reason = format!("{address} is in {VIRTUAL_NETWORK}/4, which only the servers assign");
            return Response::Refused(Refusal::Invalid(reason));
        }
        let Some(own) = self.virtual_ips.of(service).cloned() else { return Response::Flag(false) };
        for address in &addresses {
            if let Some(other) = self.virtual_ips.at(*address).filter(|other| other.service != own.service).cloned() {
                let rest = other.manual.iter().copied().filter(|it| !addresses.contains(it)).collect();
                self.replace_manual_ips(&other, rest, effects);
            }
        }
        self.replace_manual_ips(&own, addresses.into_iter().collect(), effects);
        Response::Flag(true)
    }

    fn replace_manual_ips(&mut self, old: &VirtualIp, manual: Vec<IpAddr>, effects: &mut Effects) {
        if manual != old.manual {
            let stamp = Stamp { modified: effects.index, ..old.stamp };
            self.virtual_ips.put(Arc::new(VirtualIp { manual, stamp, ..old.clone() }));
            effects.touch(Topic::VirtualIps);
        }
    }
}

/// Whether an instance shows virtual IPs.
fn is_tagged(instance: &Service) -> bool {
    instance.kind == TERMINATING_GATEWAY || instance.mesh_name().is_some()
}
