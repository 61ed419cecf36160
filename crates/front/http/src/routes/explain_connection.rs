//! `/v1/explain/connection`: follows a connection through the mesh, from the source's proxy to the destination's.

mod programs;

use std::collections::BTreeSet;

use quorate_filter::Budget;
use quorate_mesh::model::{Chain, ChainOverrides, Target};
use quorate_mesh::{ConfigQuery, HttpRequest, Outcome as Answer, Rules, Tree as _, Verdict, subset_filter};
use quorate_protocol::{Access, Consistency, FilterText, HealthQuery, Instance, Query, Resource, calls};
use quorate_state::{CheckStatus, INGRESS_GATEWAY, Reach, TERMINATING_GATEWAY, fold};
use serde_json::{Value, json};

use super::envoys;
use crate::call::Call;
use crate::reply::{Outcome, Refused};

/// How many targets of a discovery chain are looked at. Each takes two queries.
const TARGETS_MAX: usize = 32;

struct Explanation<'a> {
    call: &'a Call,
    source: &'a str,
    /// Each with whether it is in the way.
    steps: Vec<(bool, String)>,
    /// The proxies on the way, by node and id.
    proxies: BTreeSet<(String, String)>,
}

pub(super) async fn explain(call: Call) -> Result<Outcome, Refused> {
    let [source, destination] = ["source", "destination"].map(|name| call.parameters.first(name));
    if source.is_empty() || destination.is_empty() {
        return Err(Refused::bad_request("source and destination must be given"));
    }
    if call.remote_datacenter().is_some() {
        return Err(Refused::bad_request("ask an agent in the source's datacenter"));
    }
    let request = request(&call)?;
    let mut explanation = Explanation { call: &call, source: &source, steps: Vec::new(), proxies: BTreeSet::new() };
    let has_mesh = explanation.has_mesh().await;
    let is_program = !has_mesh || envoys::has_program(&call, &source).await?;
    if is_program {
        explanation.program(&destination).await?;
    }
    // Some instances of a service may have a proxy, and others not.
    let is_in_mesh = has_mesh && !explanation.instances(Reach::Mesh, &source, "", "").await?.is_empty();
    if is_in_mesh || !is_program {
        let chain = explanation.mesh(&destination, request.as_ref()).await?;
        // The source may have programs on other nodes.
        if !is_program && (chain.protocol.is_http2() || !is_in_mesh && chain.protocol.is_http()) {
            explanation.gaps(&chain).await.into_iter().for_each(|gap| explanation.note(gap));
        }
    }
    let steps = explanation.steps;
    let shown = Value::from_iter(steps.iter().map(|(is_problem, text)| json!({"Problem": is_problem, "Text": text})));
    let problems = steps.iter().filter(|(is_problem, _)| *is_problem).count();
    Ok(Outcome::Ready(call.json(&json!({"Problems": problems, "Steps": shown}))))
}

fn request(call: &Call) -> Result<Option<HttpRequest>, Refused> {
    let [method, path] = ["method", "path"].map(|name| call.parameters.first(name));
    let header = |line: &str| line.split_once(':').map(|(name, value)| (name.to_owned(), value.trim().to_owned()));
    let headers: Option<Vec<_>> = call.parameters.all("header").map(|line| header(&line)).collect();
    let headers = headers.ok_or_else(|| Refused::bad_request("a header must be NAME: VALUE"))?;
    if path.is_empty() && method.is_empty() && headers.is_empty() {
        return Ok(None);
    }
    if !path.starts_with('/') {
        return Err(Refused::bad_request("a request needs a path that starts with /"));
    }
    Ok(Some(HttpRequest::new(if method.is_empty() { "GET" } else { &method }, &path, headers)))
}

impl Explanation<'_> {
    fn note(&mut self, text: String) {
        self.steps.push((false, text));
    }

    fn problem(&mut self, text: String) {
        self.steps.push((true, text));
    }

    /// Follows the connection from proxy to proxy. Returns the destination's chain.
    async fn mesh(&mut self, destination: &str, request: Option<&HttpRequest>) -> Result<Chain, Refused> {
        let datacenter = self.upstream(destination).await?;
        let query = ConfigQuery::chain(destination, &datacenter, &ChainOverrides::default());
        let chain = Chain::from_answer(&self.config(query).await?);
        self.targets(Reach::Mesh, &chain).await;
        for service in services(&chain) {
            self.intentions(service, request).await?;
        }
        self.envoys().await?;
        Ok(chain)
    }

    async fn instances(
        &self,
        reach: Reach,
        service: &str,
        datacenter: &str,
        filter: &str,
    ) -> Result<Vec<Instance>, Refused> {
        let filter = if reach == Reach::Mesh { &subset_filter(filter) } else { filter };
        let filter = FilterText::new(filter.as_bytes());
        let query = HealthQuery { service: service.into(), filter, ..Default::default() };
        let read = calls::read(Query::health(reach, query), Consistency::Default);
        Ok(self.call.ask_in(datacenter, read).await?.content().health()?.to_vec())
    }

    async fn config(&self, query: ConfigQuery) -> Result<Value, Refused> {
        match Answer::of(self.call.read(query.into()).await?.content().json()?) {
            Answer::Found(json) => Ok(quorate_json::value(json).unwrap_or_default()),
            Answer::Failed(reason) => Err(Refused::internal(reason)),
            Answer::Missing | Answer::Denied => Err(Refused::forbidden("Permission denied")),
        }
    }

    fn add_proxies<'i>(&mut self, instances: impl IntoIterator<Item = &'i Instance>) {
        let proxies = instances.into_iter().filter(|it| !it.service.kind.is_empty());
        self.proxies.extend(proxies.map(|it| (it.node.name.clone(), it.service.id.clone())));
    }

    /// Whether the source is an ingress gateway. If so, this looks at its listeners and its instances.
    async fn is_ingress(&mut self, destination: &str) -> Result<bool, Refused> {
        let source = self.source;
        let links = self.config(ConfigQuery::GatewayServices(source.into())).await.unwrap_or_default();
        if links[0].text("GatewayKind") != INGRESS_GATEWAY {
            return Ok(false);
        }
        match links.as_array().into_iter().flatten().find(|link| link["Service"].text("Name") == destination) {
            Some(link) => self.note(format!("The gateway {source:?} has {destination:?} on port {}.", link["Port"])),
            None => self.problem(format!("No listener of the gateway {source:?} has {destination:?}.")),
        }
        let query = HealthQuery { service: source.into(), ..HealthQuery::default() };
        let answered = self.call.read(Query::Health(query.into())).await?;
        let instances = answered.content().health()?;
        if instances.is_empty() {
            self.problem(format!("The gateway {source:?} has no instance that you may read."));
        }
        self.add_proxies(instances);
        Ok(true)
    }

    /// Looks at the source's proxies. Returns the datacenter in which they call the destination.
    async fn upstream(&mut self, destination: &str) -> Result<String, Refused> {
        let source = self.source;
        if self.is_ingress(destination).await? {
            return Ok(String::new());
        }
        let mut instances = self.instances(Reach::Mesh, source, "", "").await?;
        instances.retain(|it| it.service.kind != TERMINATING_GATEWAY);
        self.spelling(source, &instances).await;
        self.add_proxies(&instances);
        let proxies = instances.iter().filter(|it| !it.service.is_native());
        let upstreams = Vec::from_iter(proxies.map(|it| {
            let proxy = quorate_json::value(it.service.proxy.json()).unwrap_or_default();
            let listed = proxy.items("Upstreams").iter().find(|it| it.text("DestinationName") == destination);
            // A transparent proxy has all upstreams that the intentions allow.
            listed.cloned().or((proxy.text("Mode") == "transparent").then_some(Value::Null))
        }));
        let lacking = upstreams.iter().filter(|upstream| upstream.is_none()).count();
        match (instances.len(), upstreams.len()) {
            (0, _) => self.problem(format!("{source:?} has no proxy and no native instance that you may read.")),
            (_, 0) => self.note(format!("{source:?} is native, and needs no upstream.")),
            (_, all) if lacking > 0 => {
                self.problem(format!("{lacking} of {all} proxies of {source:?} lack the upstream {destination:?}."))
            }
            _ => self.note(format!("Each proxy of {source:?} has the upstream {destination:?}.")),
        }
        Ok(upstreams.iter().flatten().next().map(|it| it.text("Datacenter").to_owned()).unwrap_or_default())
    }

    /// Looks at the instances that a discovery chain leads to.
    async fn targets(&mut self, reach: Reach, chain: &Chain) {
        let mut healthy = BTreeSet::new();
        for Target { id, service, datacenter, subset, .. } in targets(chain) {
            let mut all = match self.instances(reach, service, datacenter, &subset.filter).await {
                Ok(all) => all,
                Err(refused) => {
                    self.note(format!("{id}: {}", refused.text));
                    continue;
                }
            };
            let is_remote = self.call.server.node.is_remote(datacenter);
            let which = if reach == Reach::Mesh {
                self.spelling(service, &all).await;
                self.add_proxies(all.iter().filter(|_| !is_remote));
                "instances in the mesh"
            } else {
                self.drop_unaddressable(id, &mut all, is_remote);
                "instances"
            };
            let worst = if subset.only_passing { CheckStatus::Passing } else { CheckStatus::Warning };
            let count = all.iter().filter(|it| it.checks.iter().all(|check| check.status <= worst)).count();
            self.note(format!("{id}: {count} of {} {which} are healthy.", all.len()));
            healthy.extend((count > 0).then_some(id));
        }
        if chain.targets.len() > TARGETS_MAX {
            return self.note(format!("Only the first {TARGETS_MAX} targets were looked at."));
        }
        for (resolver, _) in chain.resolvers() {
            if !chain.targets_of(resolver).iter().any(|target| healthy.contains(&target.id)) {
                self.problem(format!("Traffic to {} has nowhere to go.", resolver.target));
            }
        }
    }

    /// The catalog ignores the case of a name, but certificates and gateways don't.
    async fn spelling(&mut self, service: &str, instances: &[Instance]) {
        let mut names = BTreeSet::new();
        let mut gateways = BTreeSet::new();
        for Instance { service: instance, .. } in instances {
            match instance.proxy_destination() {
                _ if instance.kind == TERMINATING_GATEWAY => gateways.insert(&instance.name),
                Some(destination) => names.insert(destination.to_owned()),
                None => names.insert(instance.name.clone()),
            };
        }
        for gateway in gateways.into_iter().take(TARGETS_MAX) {
            let links = self.config(ConfigQuery::GatewayServices(gateway.clone())).await.unwrap_or_default();
            names.extend(links.as_array().into_iter().flatten().map(|link| link["Service"].text("Name").to_owned()));
        }
        for name in names.iter().filter(|name| *name != service && fold(name) == fold(service)) {
            self.problem(format!("The mesh knows {service:?} as {name:?}. The case must match."));
        }
    }

    async fn intentions(&mut self, service: &str, request: Option<&HttpRequest>) -> Result<(), Refused> {
        let source = self.source;
        let pair = format!("{source:?} to {service:?}");
        if !self.call.permissions().await?.allows(Resource::Service, Access::Write, service) {
            let check = self.config(ConfigQuery::Check { source: source.into(), destination: service.into() }).await?;
            match check.has("Allowed") {
                true => self.note(format!("Intentions allow {pair}.")),
                false => self.problem(format!(
                    "Intentions deny {pair}, or allow only some requests. To see which, you need service:write."
                )),
            }
            return Ok(());
        }
        let rules = self.config(ConfigQuery::Rules(service.into())).await?;
        let asked = (source.to_owned(), request.cloned());
        let (is_problem, verdict, reason) = self
            .call
            .server
            .node
            .workers()
            .run(move || {
                let (source, request) = asked;
                let rules = Rules::from_json(&rules.to_string());
                let (is_problem, verdict) = judge(rules.for_requests(&source), request.as_ref());
                (is_problem, verdict, rules.for_service(&source).reason.clone())
            })
            .await?;
        self.steps.push((is_problem, format!("From {pair}, {verdict}. {reason}.")));
        Ok(())
    }

    /// Only an Envoy's own agent knows how it is doing.
    async fn envoys(&mut self) -> Result<(), Refused> {
        let connected = envoys::connected(self.call).await?;
        let is_own = |(node, _): &(String, String)| node.eq_ignore_ascii_case(self.call.server.node.name());
        let (own, others): (Vec<_>, Vec<_>) = std::mem::take(&mut self.proxies).into_iter().partition(is_own);
        for (_, id) in own {
            let Some(envoy) = connected.iter().flatten().rfind(|envoy| envoy.id == id) else {
                let why = if connected.is_some() { "" } else { ": this agent has no gRPC port" };
                self.note(format!("No Envoy is connected as {id:?}{why}. The built-in proxy needs none."));
                continue;
            };
            envoy.rejections.iter().for_each(|it| self.problem(format!("The Envoy {id:?} has rejected {it}")));
            envoy.problems.iter().for_each(|it| self.problem(format!("The Envoy {id:?} lacks something: {it}")));
            self.note(format!(
                "The Envoy {id:?} is {}.",
                if envoy.is_current { "up to date" } else { "still loading its configuration" }
            ));
        }
        if let Some((node, _)) = others.first() {
            self.note(format!(
                "{} proxies are on other nodes, such as {node:?}. Ask there about their Envoys.",
                others.len()
            ));
        }
        Ok(())
    }
}

/// The targets that are looked at.
fn targets(chain: &Chain) -> impl Iterator<Item = &Target> {
    chain.targets.values().filter(|target| target.peer.is_empty()).take(TARGETS_MAX)
}

fn services(chain: &Chain) -> BTreeSet<&str> {
    targets(chain).map(|target| &*target.service).collect()
}

/// Whether a verdict is in the way, and what it says.
fn judge(verdict: Verdict, request: Option<&HttpRequest>) -> (bool, String) {
    let (is_problem, text) = match (verdict, request) {
        (Verdict::Allow, _) => (false, "everything is allowed"),
        (Verdict::Deny, _) => (true, "everything is denied"),
        (Verdict::Unenforceable(why), _) => {
            return (true, format!("everything is denied, because the permissions are invalid: {why}"));
        }
        (Verdict::AllowIf(_), None) => (false, "it depends on the HTTP request; name one to find out"),
        (Verdict::AllowIf(condition), Some(request)) => match condition.holds(request, &mut Budget::default()) {
            Ok(true) => (false, "this request is allowed"),
            Ok(false) => (true, "this request is denied"),
            Err(error) => return (true, format!("this request can't be evaluated here: {error}")),
        },
    };
    (is_problem, text.to_owned())
}
