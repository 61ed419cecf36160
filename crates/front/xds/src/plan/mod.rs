//! From a proxy's inputs to its resources, in the JSON of Envoy's documentation. Pure.
//!
//! Resources and statistics have Consul's names, because dashboards and alerts use them.

mod chain;
mod clusters;
mod endpoints;
mod inbound;
mod intentions;
mod listeners;
mod program;
mod routes;
mod settings;
#[cfg(test)]
mod tests;
mod tls;
mod upstreams;

use std::collections::BTreeMap;
use std::fmt::Display;
use std::sync::Arc;
use std::time::Duration;

use quorate_mesh::Tree as _;
use quorate_state::Service;
use serde_json::{Value, json};

pub(crate) use self::endpoints::Assignment;
pub(crate) use self::program::program;
use self::settings::Settings;
use self::tls::MeshTls;
use crate::inputs::{Data, Input, Known, Source};
use crate::resources::Kind;
use crate::schema::TYPE_PREFIX;

/// All that a client should have.
#[derive(Default)]
pub(crate) struct Plan {
    pub(crate) drafts: BTreeMap<(Kind, String), Draft>,
    /// Where the endpoints of its clusters come from.
    pub(crate) assignments: Vec<Assignment>,
    /// What was left out, for people.
    pub(crate) problems: Vec<String>,
    /// Whether a resource is missing by accident, so that the client must keep those that it has.
    pub(crate) is_partial: bool,
    /// Why the client gets nothing: its intentions can't be read.
    pub(crate) refusal: Option<String>,
}

/// An [`Offer`](crate::resources::Offer) before it is encoded.
pub(crate) struct Draft {
    pub(crate) json: Value,
    pub(crate) fallback: Option<Value>,
    pub(crate) is_provisional: bool,
}

/// A plan while it is made.
struct Planner<'a> {
    source: &'a mut dyn Source,
    plan: Plan,
    is_pending: bool,
    /// Whether an input is missing that all clusters and listeners depend on.
    is_guessing: bool,
}

/// A user's JSON that can't be read. Ours doesn't stand in for it, since theirs may be what protects the service.
struct Invalid;

/// A sidecar, and what all parts of its plan need.
struct Sidecar<'a> {
    registration: &'a Service,
    /// Its `Proxy`, with the central defaults.
    proxy: &'a Value,
    settings: Settings<'a>,
    /// The service behind it.
    service: &'a str,
    datacenter: &'a str,
    /// The config entry of that name.
    mesh: &'a Value,
    tls: MeshTls<'a>,
}

/// The plan for a sidecar; `None` while an input has had no answer.
pub(crate) fn sidecar(source: &mut dyn Source, registration: &Service, datacenter: &str) -> Option<Plan> {
    let mut planner = Planner::new(source);
    let proxy = &quorate_json::value(registration.proxy.json()).unwrap_or_default();
    let service = proxy.text("DestinationServiceName");
    let mesh = &planner.json("the config entry mesh", Input::Mesh).unwrap_or_default();
    planner.is_guessing = planner.plan.is_partial;
    let tls = MeshTls::plan(&mut planner, service, &mesh["TLS"]);
    let sidecar = Sidecar { registration, proxy, settings: Settings(&proxy["Config"]), service, datacenter, mesh, tls };
    inbound::plan(&mut planner, &sidecar);
    for upstream in proxy.items("Upstreams").iter().filter(|upstream| !upstream.has("CentrallyConfigured")) {
        upstreams::plan(&mut planner, &sidecar, upstream);
    }
    let unserved = [
        (proxy.text("Mode") == "transparent", "transparent mode is not served; only the listed upstreams are"),
        (
            proxy.text("MutualTLSMode") == "permissive",
            "permissive mutual TLS is not served; callers need a certificate",
        ),
        (proxy["Expose"].has("Checks"), "Expose.Checks is not served; list the paths in Expose.Paths"),
        (proxy.has("EnvoyExtensions"), "Envoy extensions are not served"),
    ];
    unserved.iter().filter(|(is_asked_for, _)| *is_asked_for).for_each(|(_, problem)| planner.report(problem));
    planner.finish()
}

impl<'a> Planner<'a> {
    fn new(source: &'a mut dyn Source) -> Self {
        Self { source, plan: Plan::default(), is_pending: false, is_guessing: false }
    }

    /// Reads an input. Planning goes on without it, so that all inputs are asked for at the same time.
    fn look_up(&mut self, what: impl Display, input: &Input) -> Known {
        let known = self.source.get(input);
        match &known {
            Known::Pending => self.is_pending = true,
            Known::Unavailable(reason) | Known::Refused(reason) => self.report(format!("{what}: {reason}")),
            Known::Found(_) => {}
        }
        known
    }

    /// Reads an input that the plan is partial without, unless it is refused.
    fn read(&mut self, what: impl Display, input: Input) -> Option<Arc<Data>> {
        match self.look_up(what, &input) {
            Known::Found(data) => return Some(data),
            Known::Unavailable(_) => self.plan.is_partial = true,
            Known::Pending | Known::Refused(_) => {}
        }
        None
    }

    fn json(&mut self, what: impl Display, input: Input) -> Option<Value> {
        if let Data::Json(json) = &*self.read(what, input)? { Some(json.clone()) } else { None }
    }

    /// A resource that a user has written, to replace ours.
    fn custom(&mut self, settings: Settings<'_>, key: &str, message: &str) -> Result<Option<Value>, Invalid> {
        let text = Some(settings.text(key)).filter(|text| !text.is_empty());
        text.map(|text| crate::schema::canonical(message, text)).transpose().map_err(|error| {
            self.report(format!("{key} is invalid: {error}"));
            self.plan.is_partial = true;
            Invalid
        })
    }

    fn report(&mut self, problem: impl Display) {
        let problem = problem.to_string();
        if !self.plan.problems.contains(&problem) {
            self.plan.problems.push(problem);
        }
    }

    /// Of several resources with one name, the first counts. Upstreams may share a cluster.
    fn add(&mut self, kind: Kind, json: Value) -> &mut Draft {
        let key = (kind, json.text("name").to_owned());
        self.plan.drafts.entry(key).or_insert(Draft { json, fallback: None, is_provisional: false })
    }

    fn assign(&mut self, assignment: Assignment) {
        if self.plan.assignments.iter().all(|other| other.cluster != assignment.cluster) {
            self.plan.assignments.push(assignment);
        }
    }

    fn finish(mut self) -> Option<Plan> {
        if self.is_guessing {
            self.plan.is_partial = true;
            let guessed =
                self.plan.drafts.iter_mut().filter(|((kind, _), _)| !matches!(kind, Kind::Secret | Kind::Filter));
            guessed.for_each(|(_, draft)| draft.is_provisional = true);
        }
        (!self.is_pending).then_some(self.plan)
    }
}

/// A message in an `Any`.
fn typed(message: &str, mut fields: Value) -> Value {
    fields.set("@type", format!("{TYPE_PREFIX}{message}").into());
    fields
}

/// A filter or another plug-in, whose message is below `envoy.extensions`.
fn extension(name: &str, message: &str, fields: Value) -> Value {
    json!({"name": name, "typed_config": typed(&format!("envoy.extensions.{message}"), fields)})
}

/// Says that a resource comes over the same stream.
fn ads() -> Value {
    json!({"ads": {}, "resource_api_version": "V3"})
}

/// Like [`ads`], for what a listener or a cluster must not start without.
fn ads_without_timeout() -> Value {
    json!({"ads": {}, "resource_api_version": "V3", "initial_fetch_timeout": "0s"})
}

fn duration(duration: Duration) -> Value {
    format!("{}.{:09}s", duration.as_secs(), duration.subsec_nanos()).into()
}

fn tcp_address(host: &str, port: i64) -> Value {
    json!({"socket_address": {"address": host, "port_value": port}})
}

/// Sets the fields that are given. Unlike [`Tree::fill`](quorate_mesh::Tree::fill), it takes a zero for a value.
fn with<const N: usize>(mut message: Value, fields: [(&str, Option<Value>); N]) -> Value {
    for (name, value) in fields {
        value.into_iter().for_each(|value| message.set(name, value));
    }
    message
}
