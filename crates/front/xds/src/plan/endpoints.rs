//! The endpoints of a cluster. They change far more often than the rest of a plan, so the plan only says where they are.

use std::sync::Arc;

use quorate_mesh::Tree as _;
use quorate_state::{CheckStatus, Reach};
use serde_json::{Value, json};

use super::tcp_address;
use crate::inputs::{Data, Endpoint, Input, Instances, Known, Source};
use crate::resources::Version;

/// With this, in percent, one healthy instance in a thousand keeps all traffic from failing over.
const OVERPROVISIONING: u32 = 100_000;

pub(crate) struct Assignment {
    pub(crate) cluster: String,
    /// The first that has a healthy instance gets the traffic.
    pub(super) groups: Vec<Group>,
}

/// The instances of one target.
pub(super) struct Group {
    pub(super) instances: Input,
    pub(super) only_passing: bool,
    /// The datacenter whose mesh gateways are called in their place.
    pub(super) gateways: Option<String>,
}

/// The instances of a group, and its gateways.
type Found = (Option<Arc<Data>>, Vec<Arc<Data>>);

/// An assignment with the instances as they are now.
pub(crate) struct Endpoints<'a> {
    assignment: &'a Assignment,
    found: Vec<Found>,
    /// Whether nothing healthy was found, and something could not be read.
    pub(crate) is_provisional: bool,
}

impl Group {
    pub(super) fn of(reach: Reach, target: &Value) -> Self {
        let instances = Input::Instances {
            reach,
            datacenter: target.text("Datacenter").into(),
            service: target.text("Service").into(),
            filter: target["Subset"].text("Filter").into(),
        };
        Self { instances, only_passing: target["Subset"].has("OnlyPassing"), gateways: None }
    }

    fn takes(&self, endpoint: &Endpoint) -> bool {
        endpoint.status <= if self.only_passing { CheckStatus::Passing } else { CheckStatus::Warning }
    }
}

impl Assignment {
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
            let instances = read(&group.instances);
            let gateways = group.gateways.as_ref().map(|datacenter| gateways(datacenter, &mut read));
            endpoints.found.push((instances, gateways.unwrap_or_default()));
        }
        let is_healthy = |(group, (own, gateways)): (&Group, &Found)| {
            let own = own.as_deref().and_then(instances);
            own.is_some_and(|it| it.endpoints.iter().any(|it| group.takes(it)))
                && (group.gateways.is_none() || !gateways.is_empty())
        };
        endpoints.is_provisional =
            endpoints.is_provisional && !self.groups.iter().zip(&endpoints.found).any(is_healthy);
        (!is_pending).then_some(endpoints)
    }
}

fn gateways(datacenter: &str, read: &mut dyn FnMut(&Input) -> Option<Arc<Data>>) -> Vec<Arc<Data>> {
    let found = read(&Input::Gateways(datacenter.into()));
    let Some(Data::Names(names)) = found.as_deref() else { return Vec::new() };
    let input = |name: &String| Input::Instances {
        reach: Reach::Direct,
        datacenter: datacenter.into(),
        service: name.clone(),
        filter: r#"Service.Kind == "mesh-gateway""#.into(),
    };
    names.iter().filter_map(|name| read(&input(name))).collect()
}

fn instances(data: &Data) -> Option<&Instances> {
    if let Data::Instances(instances) = data { Some(instances) } else { None }
}

impl Endpoints<'_> {
    /// Differs if the [JSON](Self::json) does, and takes no look at each instance.
    pub(crate) fn version(&self) -> Version {
        let mut bytes = self.assignment.cluster.clone().into_bytes();
        for (group, (own, gateways)) in self.assignment.groups.iter().zip(&self.found) {
            bytes.extend([0, group.only_passing.into(), group.gateways.is_some().into(), own.is_some().into()]);
            bytes.extend(
                own.iter().chain(gateways).filter_map(|it| instances(it)).flat_map(|it| it.version.0.to_le_bytes()),
            );
        }
        Version::of(&bytes)
    }

    pub(crate) fn json(&self) -> Value {
        let mut seen = std::collections::BTreeSet::new();
        let groups =
            self.assignment.groups.iter().zip(&self.found).enumerate().map(|(priority, (group, (own, gateways)))| {
                let each = |data| instances(data).into_iter().flat_map(|it| &it.endpoints);
                let own = own.as_deref().into_iter().flat_map(each);
                let listed: Vec<_> = match group.gateways {
                    None => own.map(|it| (it, group.takes(it))).collect(),
                    Some(_) => {
                        let is_up = own.into_iter().any(|it| group.takes(it));
                        gateways
                            .iter()
                            .flat_map(|it| each(it))
                            .map(|it| (it, is_up && it.status != CheckStatus::Critical))
                            .collect()
                    }
                };
                // An address may stand only once, even if it is in a subset and in the service that this fails over to.
                let is_last = priority + 1 == self.found.len();
                let listed =
                    listed.into_iter().filter(|(it, is_healthy)| (*is_healthy || is_last) && seen.insert(it.address));
                json!({
                    "priority": priority, "locality": {}, "load_balancing_weight": 1,
                    "lb_endpoints": Value::from_iter(listed.map(|(it, is_healthy)| endpoint(it, is_healthy))),
                })
            });
        let mut json = json!({"cluster_name": self.assignment.cluster, "endpoints": Value::from_iter(groups)});
        if self.found.len() > 1 {
            json["policy"] = json!({"overprovisioning_factor": OVERPROVISIONING});
        }
        json
    }
}

fn endpoint(endpoint: &Endpoint, is_healthy: bool) -> Value {
    json!({
        "endpoint": {"address": tcp_address(&endpoint.address.ip().to_string(), endpoint.address.port().into())},
        "health_status": if is_healthy { "HEALTHY" } else { "UNHEALTHY" },
        "load_balancing_weight": endpoint.weight,
    })
}
