//! From a proxy's inputs to its resources, in the JSON of Envoy's documentation. Pure.
//!
//! Resources and statistics have Consul's names, because dashboards and alerts use them.

mod chain;
mod clusters;
mod endpoints;
mod gateway;
mod guard;
mod headers;
mod inbound;
mod intentions;
mod listeners;
mod program;
mod routes;
mod settings;
#[cfg(test)]
mod tests;
mod tls;
mod transparent;
mod upstreams;

use std::collections::BTreeMap;
use std::fmt::Display;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use quorate_agent::ExposedCheck;
use quorate_mesh::model::{
    self, Extension, ExternalDestination, Mesh, MutualTlsMode, ProxyConfig, ProxyMode, ServiceDefaults, View,
};
use quorate_mesh::{ConfigQuery, Tree as _, merge_defaults};
use quorate_state::{INGRESS_GATEWAY, MESH_GATEWAY, Service, TERMINATING_GATEWAY};
use serde_json::{Value, json};

pub(crate) use self::endpoints::{Assignment, Endpoints};
pub(crate) use self::intentions::denying_filter;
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
    /// How many inputs were unavailable so far.
    missing: usize,
    /// Why each cluster of an upstream has its name.
    claims: BTreeMap<String, upstreams::Claim>,
}

/// A user's JSON that can't be read. Ours doesn't stand in for it, since theirs may be what protects the service.
struct Invalid;

/// The central defaults of a service that has no sidecar.
struct Defaults {
    extensions: Vec<Extension>,
    /// What a sidecar would have as `Config`.
    config: ProxyConfig,
    destination: Option<ExternalDestination>,
}

/// What proxies need to know of their agent.
pub struct Site {
    pub datacenter: String,
    /// Its DNS domain and then any other, for the certificates of ingress gateways.
    pub domains: Vec<String>,
    /// Its address, which its health checks come from.
    pub address: IpAddr,
}

/// A proxy, as its agent has it.
#[derive(Clone, PartialEq)]
pub(crate) struct Registration {
    pub(crate) service: Service,
    pub(crate) checks: Vec<ExposedCheck>,
}

impl Registration {
    /// The service that it acts as, unless it is neither a sidecar nor a gateway that is served.
    pub(crate) fn identity(&self) -> Option<String> {
        let is_gateway = [INGRESS_GATEWAY, TERMINATING_GATEWAY, MESH_GATEWAY].contains(&&*self.service.kind);
        if is_gateway { Some(self.service.name.clone()) } else { self.service.proxy_destination() }
    }
}

/// A sidecar or a gateway, and what all parts of its plan need.
struct Proxy<'a> {
    registration: &'a Service,
    /// Its `Proxy`, with the central defaults.
    own: &'a model::Proxy,
    /// The typed keys of its `Config`, and all of them.
    config: ProxyConfig,
    settings: Settings<'a>,
    /// The service that it acts as.
    service: &'a str,
    site: &'a Site,
    /// The config entry of that name.
    mesh: &'a Mesh,
    tls: MeshTls,
}

impl Proxy<'_> {
    /// The name by which callers ask for a service of this datacenter, or for a subset of it.
    fn server_name(&self, service: &str, subset: &str) -> String {
        let dot = if subset.is_empty() { "" } else { "." };
        format!("{subset}{dot}{service}.default.{}", self.suffix_of(&self.site.datacenter))
    }

    /// How the names of a datacenter's services end.
    fn suffix_of(&self, datacenter: &str) -> String {
        format!("{datacenter}.internal.{}", quorate_ca::trust_domain(&self.tls.cluster_id))
    }

    /// The addresses of a destination, each with the name by which callers ask for it.
    fn destination_names<'d>(
        &self,
        planner: &mut Planner<'_>,
        service: &str,
        destination: &'d ExternalDestination,
    ) -> BTreeMap<String, &'d str> {
        let mut names = BTreeMap::new();
        for address in destination.addresses.iter().map(String::as_str) {
            let name = format!("destination.{}", self.server_name(service, &address.replace([':', '.'], "-")));
            if !is_host_name(address) && address.parse::<IpAddr>().is_err() {
                planner
                    .report(format!("the address {address:?} of {service:?} is left out, because it is no host name"));
            } else if *names.entry(name.to_ascii_lowercase()).or_insert(address) != address {
                planner.report(format!(
                    "the address {address:?} of {service:?} is too similar to another; give it a destination of its own"
                ));
            }
        }
        names
    }

    /// How statistics name a service of this datacenter.
    fn label(&self, service: &str) -> String {
        format!("{service}.default.default.{}", self.site.datacenter)
    }
}

/// Whether a text has only the characters of host names. With any other, Envoy might reject more than what has it.
fn is_host_name(text: &str) -> bool {
    text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte))
}

/// The plan for an Envoy; `None` while an input has had no answer.
pub(crate) fn envoy(source: &mut dyn Source, registration: &Registration, site: &Site) -> Option<Plan> {
    let mut planner = Planner::new(source);
    let own = &model::Proxy::from_api(&quorate_json::value(registration.service.proxy.json()).unwrap_or_default());
    let service = &registration.identity().unwrap_or_default();
    // A sidecar's guard denies its callers instead, and its upstreams go on working.
    let is_gateway = [INGRESS_GATEWAY, TERMINATING_GATEWAY, MESH_GATEWAY].contains(&&*registration.service.kind);
    if is_gateway && any_is_required(&own.envoy_extensions) {
        planner.report("a required Envoy extension is not served, so this gateway has no listeners");
        return planner.finish();
    }
    let mesh = &Mesh::from_api(&planner.json("the config entry mesh", Input::Mesh).unwrap_or_default());
    planner.is_guessing = planner.plan.is_partial;
    let tls = MeshTls::plan(&mut planner, mesh);
    let settings = Settings(&own.config);
    let config = ProxyConfig::from_config(settings.0);
    let proxy = Proxy { registration: &registration.service, own, config, settings, service, site, mesh, tls };
    match &*registration.service.kind {
        INGRESS_GATEWAY => gateway::ingress::plan(&mut planner, &proxy),
        TERMINATING_GATEWAY => gateway::terminating::plan(&mut planner, &proxy),
        MESH_GATEWAY => gateway::mesh::plan(&mut planner, &proxy),
        _ => sidecar(&mut planner, &proxy, &registration.checks),
    }
    if !own.envoy_extensions.is_empty() {
        planner.report("Envoy extensions are not served");
    }
    planner.finish()
}

/// Such an extension may be what authorizes requests.
fn any_is_required(extensions: &[Extension]) -> bool {
    extensions.iter().any(|extension| extension.required)
}

fn sidecar(planner: &mut Planner<'_>, proxy: &Proxy<'_>, checks: &[ExposedCheck]) {
    tls::add_leaf(planner, proxy.service);
    inbound::plan(planner, proxy, checks);
    for upstream in proxy.own.upstreams.iter().filter(|upstream| !upstream.centrally_configured) {
        upstreams::plan(planner, proxy, upstream);
    }
    if proxy.own.mode == Some(ProxyMode::Transparent) {
        transparent::plan(planner, proxy);
    }
    if proxy.own.mutual_tls_mode == Some(MutualTlsMode::Permissive) {
        planner.report("permissive mutual TLS is not served; callers need a certificate");
    }
}

impl<'a> Planner<'a> {
    fn new(source: &'a mut dyn Source) -> Self {
        Self {
            source,
            plan: Plan::default(),
            is_pending: false,
            is_guessing: false,
            missing: 0,
            claims: BTreeMap::new(),
        }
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
            Known::Unavailable(_) => self.miss(),
            Known::Pending | Known::Refused(_) => {}
        }
        None
    }

    /// Notes that an input is unavailable.
    fn miss(&mut self) {
        self.plan.is_partial = true;
        self.missing += 1;
    }

    fn json(&mut self, what: impl Display, input: Input) -> Option<Value> {
        if let Data::Json(json) = &*self.read(what, input)? { Some(json.clone()) } else { None }
    }

    /// Nothing is set in it if there is no such entry.
    fn entry<T: View>(&mut self, kind: &str, name: &str) -> Option<T> {
        let query = ConfigQuery::Entry { kind: kind.into(), name: name.into() };
        self.json(format_args!("{kind}/{name}"), Input::Config(query)).as_ref().map(T::from_api)
    }

    fn defaults(&mut self, what: impl Display, service: &str) -> Option<Defaults> {
        let query = ConfigQuery::ProxyDefaults { service: service.into(), upstreams: Vec::new() };
        let answer = self.json(what, Input::Config(query))?;
        let proxy = quorate_json::value(merge_defaults(&answer.to_string(), "{}")).unwrap_or_default();
        let model::Proxy { envoy_extensions: extensions, config, .. } = model::Proxy::from_api(&proxy);
        let destination = ServiceDefaults::from_api(&answer["Service"]).destination;
        Some(Defaults { extensions, config: ProxyConfig::from_config(&config), destination })
    }

    fn list<T: View>(&mut self, what: impl Display, query: ConfigQuery) -> Option<Vec<T>> {
        Some(self.json(what, Input::Config(query))?.as_array()?.iter().map(T::from_api).collect())
    }

    /// Empty if they can't be read.
    fn names(&mut self, what: impl Display, input: Input) -> Vec<String> {
        if let Some(Data::Names(names)) = self.read(what, input).as_deref() { names.clone() } else { Vec::new() }
    }

    /// A resource that a user has written, to replace ours.
    fn custom(&mut self, key: &str, text: &str, message: &str) -> Result<Option<Value>, Invalid> {
        let text = Some(text).filter(|text| !text.is_empty());
        text.map(|text| crate::schema::canonical(message, text)).transpose().map_err(|error| {
            self.report(format!("{key} is invalid: {error}"));
            self.plan.is_partial = true;
            Invalid
        })
    }

    /// Such a resource in a proxy's own settings.
    fn custom_of(&mut self, proxy: &Proxy<'_>, key: &str, message: &str) -> Result<Option<Value>, Invalid> {
        self.custom(key, proxy.settings.text(key), message)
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
    // People write Go's longest duration for "never", and Envoy would reject it.
    const MAX: Duration = Duration::from_hours(100 * 365 * 24);
    let duration = duration.min(MAX);
    format!("{}.{:09}s", duration.as_secs(), duration.subsec_nanos()).into()
}

fn milliseconds(count: u32) -> Duration {
    Duration::from_millis(count.into())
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
