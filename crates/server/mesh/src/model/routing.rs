//! Routers, splitters and resolvers.

use std::collections::BTreeMap;
use std::time::Duration;

use serde_json::Value;

use super::matching::HttpMatch;
use super::names::{datacenter, name, service, text};
use super::record::record;
use super::values::{Percent, Texts, Timeout};
use super::words::{BalancerPolicy, FailoverMode, HashField, LocalityMode, RetryOn};
use crate::flaw::Flaw;
use crate::shape::Shape;
use crate::tree::{DEFAULT, Tree};

pub(crate) const NO_PEERS: &str = "Quorate has no cluster peering or partitions";
const NO_LOCALITY: &str = "Quorate does not route by locality";
/// Envoy takes 1,000 in `Add` and `Set` together.
const ADDED_HEADERS_MAX: usize = 500;
/// Envoy's limit on the size of a hash ring.
const RING_SIZE_MAX: i64 = 1 << 23;

record! {
    /// A `service-router`.
    pub struct Router {
        kind: String = always("Kind"),
        name: String = always("Name").checked(service),
        routes: Vec<Route> = always("Routes"),
        meta: Texts = if_set("Meta"),
    }

    /// Where some requests go.
    pub struct Route {
        matches: Option<RouteMatch> = if_given("Match"),
        destination: Option<Destination> = if_given("Destination"),
    }

    /// The requests that a route takes.
    pub struct RouteMatch {
        http: Option<HttpMatch> = if_given("HTTP"),
    }

    /// Where a route leads, and how requests are sent there.
    pub struct Destination {
        request_timeout: Timeout = if_set("RequestTimeout"),
        idle_timeout: Timeout = if_set("IdleTimeout"),
        service: String = if_set("Service").checked(service),
        service_subset: String = if_set("ServiceSubset"),
        namespace: String = if_set("Namespace").checked(only_default),
        partition: String = if_set("Partition").checked(only_default),
        prefix_rewrite: String = if_set("PrefixRewrite").checked(text),
        num_retries: u32 = if_set("NumRetries"),
        retry_on_connect_failure: bool = if_set("RetryOnConnectFailure"),
        retry_on: Vec<RetryOn> = if_set("RetryOn"),
        retry_on_status_codes: Vec<u32> = if_set("RetryOnStatusCodes").between(100, 599),
        request_headers: Option<HeaderEdits> = if_given("RequestHeaders"),
        response_headers: Option<HeaderEdits> = if_given("ResponseHeaders"),
    }

    /// Changes to the headers of a request or a response.
    pub struct HeaderEdits {
        add: Texts = if_set("Add").checked(added_headers),
        set: Texts = if_set("Set").checked(added_headers),
        remove: Vec<String> = if_set("Remove").checked(editable_header),
    }

    /// A `service-splitter`.
    pub struct Splitter {
        kind: String = always("Kind"),
        name: String = always("Name").checked(service),
        splits: Vec<Split> = always("Splits"),
        meta: Texts = if_set("Meta"),
    }

    /// Where a share of the requests goes.
    pub struct Split {
        weight: Percent = always("Weight"),
        service: String = if_set("Service").checked(service),
        service_subset: String = if_set("ServiceSubset"),
        namespace: String = if_set("Namespace").checked(only_default),
        partition: String = if_set("Partition").checked(only_default),
        request_headers: Option<HeaderEdits> = if_given("RequestHeaders"),
        response_headers: Option<HeaderEdits> = if_given("ResponseHeaders"),
    }

    /// A `service-resolver`.
    pub struct Resolver {
        /// Zero if it is not set.
        connect_timeout: Duration = if_set("ConnectTimeout").stored_as(Shape::Duration),
        /// Zero if it is not set.
        request_timeout: Duration = if_set("RequestTimeout").stored_as(Shape::Duration),
        kind: String = always("Kind"),
        name: String = always("Name").checked(service),
        default_subset: String = if_set("DefaultSubset"),
        subsets: BTreeMap<String, Subset> = if_set("Subsets"),
        redirect: Option<Redirect> = if_given("Redirect"),
        /// By subset, or `*` for all.
        failover: BTreeMap<String, Failover> = if_set("Failover"),
        prioritize_by_locality: Option<Locality> = if_given("PrioritizeByLocality"),
        load_balancer: Option<LoadBalancer> = if_given("LoadBalancer"),
        meta: Texts = if_set("Meta"),
    }

    /// Some instances of a service.
    pub struct Subset {
        filter: String = if_set("Filter"),
        only_passing: bool = if_set("OnlyPassing"),
    }

    /// Where all traffic of a service goes instead.
    pub struct Redirect {
        service: String = if_set("Service").checked(service),
        service_subset: String = if_set("ServiceSubset"),
        namespace: String = if_set("Namespace").checked(only_default),
        partition: String = if_set("Partition").checked(only_default),
        datacenter: String = if_set("Datacenter").checked(datacenter),
        peer: String = if_set("Peer").unserved(NO_PEERS),
        sameness_group: String = if_set("SamenessGroup").unserved(NO_PEERS),
    }

    /// Where traffic goes while a subset has no healthy instance.
    pub struct Failover {
        service: String = if_set("Service").checked(service),
        service_subset: String = if_set("ServiceSubset"),
        namespace: String = if_set("Namespace").checked(only_default),
        datacenters: Vec<String> = if_set("Datacenters").checked(datacenter),
        targets: Vec<FailoverTarget> = if_set("Targets"),
        policy: Option<FailoverPolicy> = if_given("Policy"),
        sameness_group: String = if_set("SamenessGroup").unserved(NO_PEERS),
    }

    /// One place to fail over to.
    pub struct FailoverTarget {
        service: String = if_set("Service").checked(service),
        service_subset: String = if_set("ServiceSubset"),
        partition: String = if_set("Partition").checked(only_default),
        namespace: String = if_set("Namespace").checked(only_default),
        datacenter: String = if_set("Datacenter").checked(datacenter),
        peer: String = if_set("Peer").unserved(NO_PEERS),
    }

    /// The order in which failover targets are tried.
    pub struct FailoverPolicy {
        mode: Option<FailoverMode> = if_set("Mode").unserved_if("order-by-locality", NO_LOCALITY),
        regions: Vec<String> = if_set("Regions").unserved(NO_LOCALITY),
    }

    /// Whether near instances are preferred.
    pub struct Locality {
        mode: Option<LocalityMode> = if_set("Mode").unserved_if("failover", NO_LOCALITY),
    }

    /// How an instance is chosen for a request.
    pub struct LoadBalancer {
        policy: Option<BalancerPolicy> = if_set("Policy"),
        ring_hash: Option<RingHash> = if_given("RingHashConfig"),
        least_request: Option<LeastRequest> = if_given("LeastRequestConfig"),
        hash_policies: Vec<HashPolicy> = if_set("HashPolicies"),
    }

    /// The size of a hash ring. Zero leaves a bound to the proxy.
    pub struct RingHash {
        minimum_ring_size: u32 = if_set("MinimumRingSize").between(1, RING_SIZE_MAX),
        maximum_ring_size: u32 = if_set("MaximumRingSize").between(1, RING_SIZE_MAX),
    }

    /// How the least busy instance is found.
    pub struct LeastRequest {
        /// How many are compared. Zero leaves it to the proxy.
        choice_count: u32 = if_set("ChoiceCount").between(2, u32::MAX as i64),
    }

    /// One part of a request's hash.
    pub struct HashPolicy {
        field: Option<HashField> = if_set("Field"),
        field_value: String = if_set("FieldValue").checked(name),
        cookie: Option<Cookie> = if_given("CookieConfig"),
        source_ip: bool = if_set("SourceIP"),
        terminal: bool = if_set("Terminal"),
    }

    /// The cookie that a proxy sets if a request has none to hash.
    pub struct Cookie {
        session: bool = if_set("Session"),
        ttl: Duration = if_set("TTL"),
        path: String = if_set("Path").checked(text),
    }
}

impl Route {
    /// Its conditions, unless it takes all requests.
    pub fn http(&self) -> Option<&HttpMatch> {
        self.matches.as_ref()?.http.as_ref()
    }
}

impl Resolver {
    /// Where its redirect and its failover lead in this cluster.
    pub(crate) fn steps(&self) -> impl Iterator<Item = Step<'_>> {
        let targets = self.failover.values().flat_map(|rule| &rule.targets).filter(|target| target.peer.is_empty());
        let failover = self.failover.values().map(Failover::step).chain(targets.map(FailoverTarget::step));
        self.redirect.iter().map(Redirect::step).chain(failover)
    }
}

impl LoadBalancer {
    /// Whether equal requests go to the same instance.
    pub fn is_hashing(&self) -> bool {
        self.policy.is_some_and(BalancerPolicy::is_hashing)
    }
}

/// Where a route, split, redirect or failover leads. What is empty stays as it was.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Step<'a> {
    pub(crate) service: &'a str,
    pub(crate) service_subset: &'a str,
    pub(crate) namespace: &'a str,
    pub(crate) partition: &'a str,
    pub(crate) datacenter: &'a str,
    pub(crate) peer: &'a str,
}

macro_rules! steps {
    ($($record:ident { $($field:ident),* })*) => {$(
        impl $record {
            #[allow(clippy::needless_update, reason = "most records have only some of the fields")]
            pub(crate) fn step(&self) -> Step<'_> {
                Step { $($field: &self.$field,)* ..Step::default() }
            }
        }
    )*};
}

steps! {
    Destination { service, service_subset, namespace, partition }
    Split { service, service_subset, namespace, partition }
    Redirect { service, service_subset, namespace, partition, datacenter, peer }
    Failover { service, service_subset, namespace }
    FailoverTarget { service, service_subset, namespace, partition, datacenter, peer }
}

pub(super) fn only_default(value: &Value) -> Result<(), Flaw> {
    if *value == DEFAULT { Ok(()) } else { Err(Flaw::Unserved("Quorate has no namespaces or partitions")) }
}

fn added_headers(headers: &Value) -> Result<(), Flaw> {
    if headers.pairs().count() > ADDED_HEADERS_MAX {
        return Err(Flaw::Items(ADDED_HEADERS_MAX));
    }
    headers.pairs().try_for_each(|(key, value)| editable_header(&key.as_str().into()).and_then(|()| text(value)))
}

fn editable_header(value: &Value) -> Result<(), Flaw> {
    let header = value.as_str().unwrap_or_default();
    let is_plain = header.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte));
    if header.is_empty() || !is_plain || header.eq_ignore_ascii_case("host") {
        return Err(Flaw::FixedHeader(header.to_owned()));
    }
    name(value)
}
