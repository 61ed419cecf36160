//! The gateways of a service, and virtual IPs.
//!
//! A gateway's instances are not indexed under its services, and a change to them marks none of those. So a gateway
//! with thousands of services costs a command no more than any other instance, and queries wait for more topics instead.

use std::sync::Arc;

use crate::{
    ALL_SERVICES, INGRESS_GATEWAY, Index, OnNode, Reach, SERVER_SERVICE, State, TERMINATING_GATEWAY, Topic, VirtualIp,
};

const SERVICE_DEFAULTS: &str = "service-defaults";

impl Reach {
    /// The kind of the gateways through which a service is reached.
    pub fn gateway_kind(self) -> Option<&'static str> {
        match self {
            Self::Direct => None,
            Self::Mesh => Some(TERMINATING_GATEWAY),
            Self::Ingress => Some(INGRESS_GATEWAY),
        }
    }
}

impl State {
    /// Whether a gateway's wildcard includes a service. One into the mesh has those that are in it. One out of the mesh
    /// has those with a plain instance, and destinations.
    pub fn is_in_wildcard(&self, reach: Reach, service: &str) -> bool {
        match reach {
            Reach::Direct => false,
            _ if service == SERVER_SERVICE => false,
            Reach::Ingress => self.catalog.instance_keys(Reach::Mesh, service).next().is_some(),
            Reach::Mesh => {
                self.is_destination(service)
                    || self.instances(service).any(|(_, it)| it.kind.is_empty() && !it.is_native())
            }
        }
    }

    /// Whether a name stands for addresses outside the catalog, which a terminating gateway connects to.
    pub fn is_destination(&self, name: &str) -> bool {
        self.config.get(SERVICE_DEFAULTS, name).is_some_and(|entry| entry.links.is_destination)
    }

    /// Whether a terminating gateway has a service by its name, and not only through a wildcard.
    pub fn is_named_by_terminating_gateway(&self, service: &str) -> bool {
        self.config.gateways(TERMINATING_GATEWAY, service).next().is_some()
    }

    /// The folded names of a service's gateways. One may come twice.
    pub fn gateways(&self, reach: Reach, service: &str) -> Vec<&str> {
        let Some(kind) = reach.gateway_kind() else { return Vec::new() };
        let mut gateways = Vec::from_iter(self.config.gateways(kind, ALL_SERVICES));
        if !gateways.is_empty() && !self.is_in_wildcard(reach, service) {
            gateways.clear();
        }
        gateways.extend(self.config.gateways(kind, service));
        gateways
    }

    /// The instances of a service's gateways, in no particular order. One may come twice.
    pub(super) fn gateway_instances(&self, reach: Reach, service: &str) -> Vec<OnNode<'_>> {
        let instances = self.gateways(reach, service).into_iter().flat_map(|gateway| self.instances(gateway));
        instances.filter(|(_, instance)| Some(&*instance.kind) == reach.gateway_kind()).collect()
    }

    /// What decides about the gateways of a service, and `of_gateway` for each of them.
    pub fn gateway_topics(&self, reach: Reach, service: &str, of_gateway: fn(&str) -> Topic) -> Vec<Topic> {
        let Some(kind) = reach.gateway_kind() else { return Vec::new() };
        let mut topics = vec![Topic::config_kind(kind)];
        if self.config.gateways(kind, ALL_SERVICES).next().is_some() {
            topics.extend(match reach {
                Reach::Ingress => vec![Topic::mesh_service(service)],
                _ => vec![Topic::service(service), Topic::config_entry(SERVICE_DEFAULTS, service)],
            });
        }
        topics.extend(self.gateways(reach, service).into_iter().map(of_gateway));
        topics
    }

    /// The index of the last change to a service's gateways or to their health; 0 for [`Reach::Direct`].
    pub fn gateways_changed(&self, reach: Reach, service: &str) -> Index {
        let topics = self.gateway_topics(reach, service, Topic::health);
        topics.iter().map(|topic| self.last_change(topic)).max().unwrap_or(0)
    }

    /// The virtual IP of a service.
    pub fn virtual_ip(&self, service: &str) -> Option<&Arc<VirtualIp>> {
        self.virtual_ips.of(service)
    }

    /// All virtual IPs, by service.
    pub fn virtual_ips(&self) -> impl Iterator<Item = &Arc<VirtualIp>> + use<'_> {
        self.virtual_ips.iter()
    }
}
