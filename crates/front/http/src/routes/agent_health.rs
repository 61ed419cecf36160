//! The health of this agent's instances, for load balancers: `/v1/agent/health/service/id/ID` and `.../name/NAME`.
//!
//! The status code says it: 200 passing, 429 warning, 503 critical or in maintenance, 404 unknown. An instance is as
//! healthy as the worst of its own checks and its node's; a name, as the worst of its instances.

use bytes::Bytes;
use hyper::StatusCode;
use hyper::header::{CONTENT_TYPE, HeaderValue};
use quorate_agent::Check;
use quorate_agent::machine::{CheckEntry, Entries, Machine, ServiceEntry};
use quorate_api as api;
use quorate_protocol::{Access, Resource};
use quorate_state::CheckStatus;

use super::agent_checks::text_bytes;
use super::agent_services::agent;
use super::filtering::{is_long, produce};
use crate::call::Call;
use crate::encode;
use crate::reply::{self, Outcome, Refused};
use crate::shared::Shared;

/// The health of an instance, best first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, strum::IntoStaticStr)]
#[strum(serialize_all = "snake_case")]
enum Health {
    Passing,
    Warning,
    Critical,
    Maintenance,
}

impl Health {
    fn word(self) -> &'static str {
        self.into()
    }

    fn status(self) -> StatusCode {
        match self {
            Self::Passing => StatusCode::OK,
            Self::Warning => StatusCode::TOO_MANY_REQUESTS,
            Self::Critical | Self::Maintenance => StatusCode::SERVICE_UNAVAILABLE,
        }
    }

    fn of(check: &CheckEntry) -> Self {
        match (&check.definition.check, check.status) {
            (Check::Maintenance, _) => Self::Maintenance,
            (_, CheckStatus::Passing) => Self::Passing,
            (_, CheckStatus::Warning) => Self::Warning,
            (_, CheckStatus::Critical) => Self::Critical,
        }
    }
}

/// The checks that count for an instance: the node's, then its own.
fn checks_for<'a>(entries: &'a Entries, service: &ServiceEntry) -> impl Iterator<Item = &'a CheckEntry> {
    entries.checks_of("").chain(entries.checks_of(&service.service.id))
}

fn health_of<'a>(
    server: &'a Shared,
    entries: &'a Entries,
    entry: &'a ServiceEntry,
) -> (Health, api::AgentServiceHealth<'a>) {
    let service = &entry.service;
    let mut health = Health::Passing;
    let mut checks = Vec::new();
    for check in checks_for(entries, entry) {
        health = health.max(Health::of(check));
        let definition = &check.definition;
        let is_of_service = !definition.service_id.is_empty();
        checks.push(api::AgentHealthCheck {
            node: &server.settings.node_name,
            check_id: &definition.id,
            name: &definition.name,
            status: check.status.as_str(),
            notes: &definition.notes,
            output: &check.output,
            service_id: &definition.service_id,
            service_name: if is_of_service { &service.name } else { "" },
            service_tags: (is_of_service && !service.tags.is_empty()).then_some(&*service.tags),
            kind: "",
            exposed_port: 0,
            definition: api::local::no_definition(),
            create_index: 0,
            modify_index: 0,
        });
    }
    let shown = api::AgentServiceHealth {
        aggregated_status: health.word(),
        service: Some(crate::views::agent_service(service, server.node.datacenter())),
        checks: Some(checks),
    };
    (health, shown)
}

/// The answer: status, reason and JSON.
type Found = (StatusCode, String, Bytes);

/// The answer with its reason, as JSON or, on request, as the reason alone.
fn answer(call: &Call, (status, reason, json): Found) -> Outcome {
    let mut reply = if call.parameters.first("format") == "text" {
        let mut reply = reply::whole(status, Bytes::from(reason.clone()));
        reply.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static("text/plain"));
        reply
    } else {
        reply::json(json)
    };
    *reply.status_mut() = status;
    if let Ok(reason) = HeaderValue::from_str(&reason) {
        reply.headers_mut().insert(reply::REASON, reason);
    }
    Outcome::Ready(reply)
}

pub(super) async fn by_id(call: Call) -> Result<Outcome, Refused> {
    let id = call.rest_text().into_owned();
    if id.is_empty() {
        return Err(Refused::internal("Missing serviceID"));
    }
    let entries = agent(&call).await?.look(Machine::entries);
    if let Some(entry) = entries.services.get(&*id) {
        call.permissions().await?.require(Resource::Service, Access::Read, &entry.service.name)?;
    }
    let service = entries.services.get(&*id).into_iter();
    let is_long = is_long(service.flat_map(|service| checks_for(&entries, service)).map(text_bytes));
    let find = move |server: &Shared, pretty| match entries.services.get(&*id) {
        Some(entry) => {
            let (health, shown) = health_of(server, &entries, entry);
            let json = server.large.count(encode::json(&shown, pretty).into())?;
            Ok((health.status(), health.word().to_owned(), json))
        }
        None => {
            let none = api::AgentServiceHealth { aggregated_status: "critical", service: None, checks: None };
            let json = encode::json(&none, pretty).into();
            Ok((StatusCode::NOT_FOUND, format!("ServiceId {id} not found"), json))
        }
    };
    Ok(answer(&call, produce(&call, is_long, find).await?))
}

fn named<'a>(entries: &'a Entries, name: &str) -> impl Iterator<Item = &'a ServiceEntry> {
    entries.services.values().filter(move |entry| entry.service.name == name)
}

/// With more services than this, it takes about a millisecond to find those with a name.
const LONG_SERVICES: usize = 10_000;

pub(super) async fn by_name(call: Call) -> Result<Outcome, Refused> {
    let name = call.rest_text().into_owned();
    if name.is_empty() {
        return Err(Refused::internal("Missing service Name"));
    }
    call.permissions().await?.require(Resource::Service, Access::Read, &name)?;
    let entries = agent(&call).await?.look(Machine::entries);
    let is_long = {
        let checks = named(&entries, &name).flat_map(|service| checks_for(&entries, service));
        entries.services.len() > LONG_SERVICES || is_long(checks.map(text_bytes))
    };
    let only_passing = call.parameters.has("passing");
    let find = move |server: &Shared, pretty| {
        let all = named(&entries, &name).map(|entry| health_of(server, &entries, entry));
        let (healths, shown): (Vec<_>, Vec<_>) =
            all.filter(|(health, _)| !only_passing || *health == Health::Passing).unzip();
        let json = server.large.count(encode::json(&shown, pretty).into())?;
        Ok(match healths.into_iter().max() {
            Some(health) => (health.status(), health.word().to_owned(), json),
            None => (StatusCode::NOT_FOUND, format!("ServiceName {name} Not Found"), json),
        })
    };
    Ok(answer(&call, produce(&call, is_long, find).await?))
}
