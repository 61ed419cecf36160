//! What config entries mean to a gRPC program that has no proxy.
//!
//! Each function here takes one struct of an entry apart, field by field. It returns what gRPC can do with it, and notes
//! the rest as [`Gaps`]. The resources of xDS, the warnings of a write and `explain connection` all come from these
//! functions, and a new field doesn't compile until it is decided here. A28 and the like are gRPC's design documents, the gRFCs.
//!
//! **Invariant:** no route takes a call that its conditions exclude, and no call that an instance has seen is repeated
//! unless the route asks for that.

mod balancing;
mod defaults;
mod gaps;
mod routes;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_state::State;

pub use self::balancing::{Balancing, Hashed, Policy};
pub use self::defaults::{Ejection, Protection};
pub use self::gaps::Gaps;
pub use self::routes::{Condition, Header, Retries};
use crate::chain::CONNECT_TIMEOUT;
use crate::entry::Entry;
use crate::kinds::Kind;
use crate::lookup::Lookup;
use crate::model::{
    Action, Chain, Node, Protocol, Resolver, ResolverNode, Route, Router, ServiceDefaults, ServiceIntentions, Splitter,
};

const MILLION: u64 = 1_000_000;

/// A discovery chain, as far as gRPC can follow it.
pub struct Translation<'a> {
    /// The first that matches takes a call.
    pub routes: Vec<CallRoute<'a>>,
    /// One for each resolver, by its target.
    pub clusters: BTreeMap<&'a str, (&'a ResolverNode, Balancing)>,
    /// It applies to each cluster.
    pub protection: Protection,
    /// What is lost.
    pub gaps: Gaps,
}

/// Where some calls go.
pub struct CallRoute<'a> {
    /// The calls that it matches.
    pub condition: Condition,
    /// How many of a million matching calls it takes, unless it takes all.
    pub per_million: Option<u64>,
    /// The weight of each cluster, by its target.
    pub weights: BTreeMap<&'a str, u32>,
    /// The limit on a whole call, with its retries.
    pub timeout: Option<Duration>,
    /// When a call is repeated.
    pub retries: Option<Retries>,
    /// What its clusters hash.
    pub hashed: Vec<Hashed>,
}

impl<'a> Translation<'a> {
    /// Translates a chain for the programs of the service with these defaults.
    pub fn new(chain: &'a Chain, caller: &ServiceDefaults) -> Self {
        let mut gaps = Gaps::default();
        let upstream = crate::defaults::central_upstream(caller, &chain.service_name);
        let protection = defaults::upstream(&upstream, &mut gaps.of(Kind::ServiceDefaults, &caller.name));
        let mut translation = Self { routes: Vec::new(), clusters: BTreeMap::new(), protection, gaps };
        translation.add_clusters(chain);
        let start = chain.start();
        for (number, edge) in start.routes.iter().enumerate() {
            translation.add_route(chain, number, &edge.definition, chain.node(&edge.next_node));
        }
        if start.routes.is_empty() {
            translation.add_route(chain, 0, &Route::default(), start);
        }
        translation
    }

    fn add_clusters(&mut self, chain: &'a Chain) {
        for node in chain.nodes.values() {
            let service = node.name.strip_suffix(".default.default").unwrap_or(&node.name);
            for edge in &node.splits {
                routes::split(&edge.definition, &mut self.gaps.of(Kind::Splitter, service));
            }
        }
        for (resolver, balancer) in chain.resolvers() {
            let gaps = &mut self.gaps.of(Kind::Resolver, &chain.target(&resolver.target).service);
            // A chain doesn't say whether the timeout was set.
            let connect_timeout = Some(resolver.connect_timeout).filter(|timeout| *timeout != CONNECT_TIMEOUT);
            let balancing = balancing::of(balancer, connect_timeout.unwrap_or_default(), gaps);
            self.clusters.insert(&resolver.target, (resolver, balancing));
        }
        for target in chain.targets.values().filter(|target| target.datacenter != chain.datacenter) {
            defaults::gateway(&target.mesh_gateway, &mut self.gaps.of(Kind::ServiceDefaults, &target.service));
        }
    }

    /// A timeout and a hash belong to a route in gRPC, but to each resolver here. So splits that differ in them get a
    /// route each, which takes its share of the calls and leaves the rest to the next (A28).
    fn add_route(&mut self, chain: &'a Chain, number: usize, route: &Route, next: &'a Node) {
        let gaps = &mut self.gaps.of(Kind::Router, &chain.service_name).at(format!("Routes[{number}]"));
        let Some((condition, own_timeout, retries)) = routes::route(route, gaps) else { return };
        let splits = next.splits.iter().map(|edge| (chain.node(&edge.next_node), edge.weight.hundredths));
        let mut groups = BTreeMap::<_, BTreeMap<&str, u32>>::new();
        let mut rest = 0;
        for (node, weight) in splits.chain([(next, 1)]).filter(|(_, weight)| *weight > 0) {
            let Some(resolver) = &node.resolver else { continue };
            let timeout = Some(own_timeout.unwrap_or(resolver.request_timeout)).filter(|it| !it.is_zero());
            let hashed = self.clusters.get(&*resolver.target).map(|(_, it)| it.hashed.clone()).unwrap_or_default();
            *groups.entry((timeout, hashed)).or_default().entry(&resolver.target).or_default() += weight;
            rest += u64::from(weight);
        }
        for ((timeout, hashed), weights) in groups {
            let share: u64 = weights.values().copied().map(u64::from).sum();
            let per_million = (share < rest).then(|| share * MILLION / rest);
            rest -= share;
            let condition = condition.clone();
            self.routes.push(CallRoute { condition, per_million, weights, timeout, retries: retries.clone(), hashed });
        }
    }

    /// Adds what programs lose of the defaults of a service that they call.
    pub fn add_called(&mut self, called: &ServiceDefaults) {
        defaults::service(called, &mut self.gaps.of(Kind::ServiceDefaults, &called.name));
    }
}

/// The gaps of an entry that is written, if its service may speak gRPC. Those of `service-defaults` include the service's
/// other entries, since it may be what sets the protocol.
pub(crate) fn warnings(state: &State, entry: &Entry) -> Vec<String> {
    let name = entry.name();
    let mut entries = Lookup::assuming(state, entry.kind, name, &entry.tree);
    let mut gaps = Gaps::default();
    match entry.kind {
        Kind::Router if entries.protocol(name).is_http2() => router(&entry.view(), &mut gaps),
        Kind::Splitter if entries.protocol(name).is_http2() => splitter(&entry.view(), &mut gaps),
        Kind::Resolver if entries.protocol(name).is_http2() => resolver(&entry.view(), &mut gaps),
        Kind::ProxyDefaults if entries.global_protocol().is_http2() => {
            defaults::global(&entry.view(), &mut gaps.of(entry.kind, name));
        }
        Kind::Intentions if entries.protocol(name) == Protocol::Grpc => {
            let sources = entry.view::<ServiceIntentions>().sources;
            let denies = sources.iter().any(|source| source.action == Action::Deny || !source.permissions.is_empty());
            gaps.of(entry.kind, name).add_if(denies, "nothing enforces a denial; only a sidecar of the service does");
        }
        Kind::ServiceDefaults => service_defaults(&entry.view(), &mut entries, &mut gaps),
        _ => {}
    }
    gaps.sentences()
}

fn service_defaults(own: &ServiceDefaults, entries: &mut Lookup<'_>, gaps: &mut Gaps) {
    let name = &own.name;
    if entries.protocol(name).is_http2() {
        defaults::service(own, &mut gaps.of(Kind::ServiceDefaults, name));
        defaults::gateway(&own.mesh_gateway, &mut gaps.of(Kind::ServiceDefaults, name));
        router(&entries.get_or_default(name), gaps);
        splitter(&entries.get_or_default(name), gaps);
        resolver(&entries.get_or_default(name), gaps);
    }
    for upstream in own.upstreams.iter().flat_map(|it| it.overrides.iter().chain(&it.defaults)) {
        // The defaults name no upstream. A service that speaks gRPC is likely to call it too.
        let (place, called) =
            if upstream.name.is_empty() { ("Defaults", name) } else { (&*upstream.name, &upstream.name) };
        if entries.protocol(called).is_http2() || upstream.protocol.is_some_and(Protocol::is_http2) {
            defaults::upstream(upstream, &mut gaps.of(Kind::ServiceDefaults, name).at(place.to_owned()));
        }
    }
}

fn router(Router { name, routes, kind: _, meta: _ }: &Router, gaps: &mut Gaps) {
    for (number, route) in routes.iter().enumerate() {
        routes::route(route, &mut gaps.of(Kind::Router, name).at(format!("Routes[{number}]")));
    }
}

fn splitter(Splitter { name, splits, kind: _, meta: _ }: &Splitter, gaps: &mut Gaps) {
    for split in splits {
        routes::split(split, &mut gaps.of(Kind::Splitter, name));
    }
}

fn resolver(resolver: &Resolver, gaps: &mut Gaps) {
    let Resolver {
        name,
        connect_timeout,
        load_balancer,
        // These reach programs through the chain.
        request_timeout: _,
        default_subset: _,
        subsets: _,
        redirect: _,
        failover: _,
        // Nobody is served by locality.
        prioritize_by_locality: _,
        kind: _,
        meta: _,
    } = resolver;
    balancing::of(load_balancer.as_ref(), *connect_timeout, &mut gaps.of(Kind::Resolver, name));
}
