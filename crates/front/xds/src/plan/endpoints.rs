//! The endpoints of a cluster. They change far more often than the rest of a plan, so the plan only says where they are.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use quorate_mesh::model::Target;
use quorate_mesh::subset_filter;
use quorate_state::{CheckStatus, Reach};
use serde_json::{Value, json};

use super::tcp_address;
use crate::inputs::{Data, Endpoint, Input, Instances, Known, Selection, Source};
use crate::resources::Version;

/// With this, in percent, one healthy instance in a thousand keeps all traffic from failing over.
const OVERPROVISIONING: u32 = 100_000;
/// Envoy's weights are from 1 to this, as with Consul.
const ENVOY_WEIGHT_MAX: u16 = 128;

pub(crate) struct Assignment {
    pub(crate) cluster: String,
    /// The first that has a healthy instance gets the traffic.
    pub(super) groups: Vec<Group>,
    /// Whether traffic may go on to other clusters, if none has.
    pub(super) has_failover: bool,
    pub(super) layout: Layout,
}

/// How the instances of a target are arranged, so that the client heeds their weights.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Layout {
    Envoy,
    /// gRPC takes turns within a locality, and weighs only localities. So each weight has a locality.
    LocalityPerWeight,
    /// gRPC's ring hash weighs instances itself.
    OneLocality,
}

/// The instances of one target.
pub(super) struct Group {
    /// `None` if only the gateways count.
    pub(super) instances: Option<Input>,
    pub(super) only_passing: bool,
    /// The datacenter whose mesh gateways are called in their place.
    pub(super) gateways: Option<String>,
    /// The datacenter whose mesh gateways come after those. If they are all critical, so are the instances.
    pub(super) second_hop: Option<String>,
}

/// The instances of a group, and its gateways.
type Found = (Option<Arc<Data>>, Vec<Arc<Data>>);

/// The endpoints of a group, each with whether it is healthy.
type Listed<'a> = Vec<(&'a Endpoint, bool)>;

/// An assignment with the instances as they are now.
pub(crate) struct Endpoints<'a> {
    assignment: &'a Assignment,
    found: Vec<Found>,
    /// Whether nothing healthy was found, and something could not be read.
    pub(crate) is_provisional: bool,
}

impl Group {
    pub(super) fn of(reach: Reach, target: &Target) -> Self {
        let filter = &target.subset.filter;
        let instances = Selection {
            reach,
            datacenter: target.datacenter.clone(),
            service: target.service.clone(),
            filter: if reach == Reach::Mesh { subset_filter(filter) } else { filter.clone() },
        };
        Self { only_passing: target.subset.only_passing, ..Self::all(Input::Instances(instances)) }
    }

    pub(super) fn all(instances: Input) -> Self {
        Self { instances: Some(instances), only_passing: false, gateways: None, second_hop: None }
    }

    /// The mesh gateways of a datacenter.
    pub(super) fn gateways(datacenter: &str) -> Self {
        Self { instances: None, only_passing: false, gateways: Some(datacenter.to_owned()), second_hop: None }
    }

    /// Whether any of its own instances is healthy, or it has none to look at.
    fn is_up(&self, own: Option<&Data>) -> bool {
        self.instances.is_none()
            || own.and_then(instances).is_some_and(|it| it.endpoints.iter().any(|it| self.takes(it)))
    }

    fn takes(&self, endpoint: &Endpoint) -> bool {
        endpoint.status <= if self.only_passing { CheckStatus::Passing } else { CheckStatus::Warning }
    }
}

impl Assignment {
    pub(super) fn new(cluster: &str, groups: Vec<Group>) -> Self {
        Self { cluster: cluster.to_owned(), has_failover: groups.len() > 1, groups, layout: Layout::Envoy }
    }

    /// Whether its endpoints may depend on an input.
    pub(crate) fn may_read(&self, input: &Input) -> bool {
        let has_gateways = |group: &Group| group.gateways.is_some() || group.second_hop.is_some();
        self.groups.iter().any(|group| has_gateways(group) || group.instances.as_ref() == Some(input))
    }

    /// `None` until the first group is known. A datacenter to fail over to may take long to answer, or never do.
    pub(crate) fn resolve(&self, source: &mut dyn Source, problems: &mut Vec<String>) -> Option<Endpoints<'_>> {
        let mut endpoints = Endpoints { assignment: self, found: Vec::new(), is_provisional: false };
        let mut is_pending = false;
        for (priority, group) in self.groups.iter().enumerate() {
            let mut read = |input: &Input| {
                let known = source.get(input);
                is_pending |= priority == 0 && matches!(known, Known::Pending);
                endpoints.is_provisional |= matches!(known, Known::Pending | Known::Unavailable(_));
                match known {
                    Known::Found(data) => return Some(data),
                    Known::Unavailable(reason) | Known::Refused(reason) => {
                        problems.push(format!("{}: {reason}", self.cluster));
                    }
                    Known::Pending => {}
                }
                None
            };
            let is_cut_off =
                group.second_hop.as_ref().is_some_and(|datacenter| are_down(&gateways(datacenter, &mut read)));
            let instances = group.instances.as_ref().and_then(&mut read).filter(|_| !is_cut_off);
            let gateways = group.gateways.as_ref().map(|datacenter| gateways(datacenter, &mut read));
            endpoints.found.push((instances, gateways.unwrap_or_default()));
        }
        let is_healthy = |(group, (own, gateways)): (&Group, &Found)| {
            group.is_up(own.as_deref()) && (group.gateways.is_none() || !gateways.is_empty())
        };
        endpoints.is_provisional =
            endpoints.is_provisional && !self.groups.iter().zip(&endpoints.found).any(is_healthy);
        (!is_pending).then_some(endpoints)
    }
}

/// What the endpoints of a priority after the first have in their metadata, to choose their cluster's transport socket.
pub(super) fn socket_match(priority: usize) -> Value {
    json!({"priority": priority.to_string()})
}

fn gateways(datacenter: &str, read: &mut dyn FnMut(&Input) -> Option<Arc<Data>>) -> Vec<Arc<Data>> {
    let found = read(&Input::Gateways(datacenter.into()));
    let Some(Data::Names(names)) = found.as_deref() else { return Vec::new() };
    names.iter().filter_map(|name| read(&Input::Instances(Selection::of_gateway(datacenter, name)))).collect()
}

/// Whether there are gateways, and all are critical. Those with host names, or that the token can't read, are not known.
fn are_down(gateways: &[Arc<Data>]) -> bool {
    let mut endpoints = gateways.iter().filter_map(|data| instances(data)).flat_map(|it| &it.endpoints).peekable();
    endpoints.peek().is_some() && endpoints.all(|it| it.status == CheckStatus::Critical)
}

fn instances(data: &Data) -> Option<&Instances> {
    if let Data::Instances(instances) = data { Some(instances) } else { None }
}

impl Endpoints<'_> {
    /// Differs if the [JSON](Self::json) does, and takes no look at each instance.
    pub(crate) fn version(&self) -> Version {
        let mut bytes = self.assignment.cluster.clone().into_bytes();
        bytes.push((self.assignment.layout as u8) << 1 | u8::from(self.assignment.has_failover));
        for (group, (own, gateways)) in self.assignment.groups.iter().zip(&self.found) {
            bytes.extend([0, group.only_passing.into(), group.gateways.is_some().into(), own.is_some().into()]);
            bytes.extend(
                own.iter().chain(gateways).filter_map(|it| instances(it)).flat_map(|it| it.version.0.to_le_bytes()),
            );
        }
        Version::of(&bytes)
    }

    pub(crate) fn json(&self) -> Value {
        let Assignment { cluster, has_failover, layout, .. } = self.assignment;
        let mut json = json!({"cluster_name": cluster});
        if *layout != Layout::Envoy {
            json["endpoints"] = for_grpc(self.listed(), *layout);
            return json;
        }
        json["endpoints"] = for_envoy(self.listed());
        if *has_failover {
            json["policy"] = json!({"overprovisioning_factor": OVERPROVISIONING});
        }
        json
    }

    fn listed(&self) -> Vec<Listed<'_>> {
        let mut seen = BTreeSet::new();
        let each = |data| instances(data).into_iter().flat_map(|it| &it.endpoints);
        let mut all = Vec::new();
        for (group, (own, gateways)) in self.assignment.groups.iter().zip(&self.found) {
            let mut listed: Listed<'_> = match group.gateways {
                None => own.as_deref().into_iter().flat_map(each).map(|it| (it, group.takes(it))).collect(),
                Some(_) => {
                    let is_up = group.is_up(own.as_deref());
                    let gateways = gateways.iter().flat_map(|it| each(it));
                    gateways.map(|it| (it, is_up && it.status != CheckStatus::Critical)).collect()
                }
            };
            // An address may stand only once, even if it is in a subset and in the service that this fails over to.
            let is_last = all.len() + 1 == self.found.len();
            listed.retain(|(it, is_healthy)| (*is_healthy || is_last) && seen.insert(it.address));
            all.push(listed);
        }
        all
    }
}

fn for_envoy(groups: Vec<Listed<'_>>) -> Value {
    let locality = |(priority, listed): (usize, Listed<'_>)| {
        let endpoints = listed.into_iter().map(|(it, is_healthy)| {
            let mut json = endpoint(it, is_healthy, it.weight.min(ENVOY_WEIGHT_MAX));
            if priority > 0 {
                json["metadata"] = json!({"filter_metadata": {"envoy.transport_socket_match": socket_match(priority)}});
            }
            json
        });
        json!({"priority": priority, "locality": {}, "load_balancing_weight": 1, "lb_endpoints": Value::from_iter(endpoints)})
    };
    groups.into_iter().enumerate().map(locality).collect()
}

/// Only the healthy instances. gRPC rejects a gap in the priorities, so a group without any gets none.
fn for_grpc(groups: Vec<Listed<'_>>, layout: Layout) -> Value {
    let mut localities = Vec::new();
    let mut priority = 0;
    for (number, listed) in groups.into_iter().enumerate() {
        let mut by_weight = BTreeMap::<u16, Vec<Value>>::new();
        for (it, _) in listed.into_iter().filter(|(_, is_healthy)| *is_healthy) {
            let weight = if layout == Layout::LocalityPerWeight { it.weight } else { 1 };
            by_weight.entry(weight).or_default().push(endpoint(it, true, it.weight));
        }
        for (weight, endpoints) in &by_weight {
            localities.push(json!({
                "priority": priority,
                "locality": {"zone": format!("target-{number}"), "sub_zone": format!("weight-{weight}")},
                "load_balancing_weight": usize::from(*weight) * endpoints.len(),
                "lb_endpoints": endpoints,
            }));
        }
        priority += usize::from(!by_weight.is_empty());
    }
    localities.into()
}

fn endpoint(endpoint: &Endpoint, is_healthy: bool, weight: u16) -> Value {
    json!({
        "endpoint": {"address": tcp_address(&endpoint.address.ip().to_string(), endpoint.address.port().into())},
        "health_status": if is_healthy { "HEALTHY" } else { "UNHEALTHY" },
        "load_balancing_weight": weight,
    })
}
