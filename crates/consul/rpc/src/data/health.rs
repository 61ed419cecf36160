//! Queries about checks and healthy instances.

use quorate_protocol::{Answer, HealthQuery, Instance, Refusal, Wanted};
use quorate_state::{CheckStatus, Reach};

use super::entries::{self, has_tags, list};
use super::read::Read;
use crate::error::Error;

pub(super) fn node_checks(node: &str) -> Read {
    checks("Health.NodeChecks").with("Node", node)
}

pub(super) fn service_checks(service: &str) -> Read {
    checks("Health.ServiceChecks").with("ServiceName", service)
}

pub(super) fn checks_in(status: Wanted) -> Read {
    let state = match status {
        Wanted::Any => "any",
        Wanted::In(status) => status.as_str(),
        Wanted::Unknown => "no such status",
    };
    checks("Health.ChecksInState").with("State", state)
}

fn checks(method: &'static str) -> Read {
    Read::new(method, |result| Ok(Answer::Checks(list(result, "HealthChecks").map(entries::check).collect())))
}

/// Failing instances are left out here, because servers before Consul 1.19 leave that to the agent.
pub(super) fn instances(reach: Reach, query: &HealthQuery) -> Result<Read, Error> {
    let HealthQuery { service, tags, only_passing, is_imported, meta, filter } = query;
    if *is_imported {
        return Err(not_served());
    }
    let wanted = tags.clone();
    let worst = if *only_passing { CheckStatus::Passing } else { CheckStatus::Critical };
    let is_wanted =
        move |it: &Instance| has_tags(&it.service, &wanted) && it.checks.iter().all(|check| check.status <= worst);
    let read = Read::new("Health.ServiceNodes", |result| {
        Ok(Answer::Health(list(result, "Nodes").map(entries::instance).filter(is_wanted).collect()))
    });
    Ok(read
        .with("ServiceName", &**service)
        .with("Connect", reach == Reach::Mesh)
        .with("Ingress", reach == Reach::Ingress)
        .tags(tags)
        .node_meta(meta)
        .filter(filter))
}

/// Quorate's servers answer with an empty list. For Consul's that may be wrong.
pub(super) fn not_served() -> Error {
    Refusal::NeedsOwnServers(
        "Quorate's agents don't serve peered clusters or summaries of gateways; ask a Consul agent or server"
            .to_owned(),
    )
    .into()
}
