//! A compiled discovery chain, and what a caller may override in it.

use std::collections::BTreeMap;
use std::time::Duration;

use serde_json::Value;

use super::defaults::{Extension, MeshGateway, TransparentProxy};
use super::record::record;
use super::routing::{FailoverPolicy, LoadBalancer, Locality, Route, Split, Subset};
use super::values::{Percent, Texts};
use super::words::{NodeKind, Protocol};
use crate::shape::Shape;

record! {
    /// The settings of an upstream that take precedence over the entries. What is zero or `None` is not overridden.
    pub struct ChainOverrides {
        mesh_gateway: MeshGateway = if_set("OverrideMeshGateway"),
        protocol: Option<Protocol> = if_set("OverrideProtocol"),
        connect_timeout: Duration = if_set("OverrideConnectTimeout").stored_as(Shape::Duration),
    }

    /// The answer to [`ConfigQuery::Chain`](crate::ConfigQuery::Chain).
    pub struct ChainAnswer {
        chain: Option<Chain> = if_given("Chain"),
    }

    /// The graph from a service's name to the instances.
    pub struct Chain {
        service_name: String = if_set("ServiceName"),
        namespace: String = if_set("Namespace"),
        partition: String = if_set("Partition"),
        datacenter: String = if_set("Datacenter"),
        /// Empty unless an override made a difference.
        customization_hash: String = if_set("CustomizationHash"),
        /// Whether no router, splitter or resolver steers it.
        is_default: bool = if_set("Default"),
        protocol: Protocol = if_set("Protocol"),
        service_meta: Texts = if_set("ServiceMeta"),
        envoy_extensions: Vec<Extension> = if_set("EnvoyExtensions"),
        start_node: String = if_set("StartNode"),
        nodes: BTreeMap<String, Node> = if_set("Nodes"),
        targets: BTreeMap<String, Target> = if_set("Targets"),
    }

    /// A router, a splitter or a resolver.
    pub struct Node {
        kind: Option<NodeKind> = if_set("Type"),
        name: String = always("Name"),
        routes: Vec<RouteEdge> = if_set("Routes"),
        splits: Vec<SplitEdge> = if_set("Splits"),
        resolver: Option<ResolverNode> = if_given("Resolver"),
        load_balancer: Option<LoadBalancer> = if_given("LoadBalancer"),
    }

    /// A route, and the node that it leads to.
    pub struct RouteEdge {
        definition: Route = if_given("Definition"),
        next_node: String = if_set("NextNode"),
    }

    /// A split, and the resolver that it leads to.
    pub struct SplitEdge {
        definition: Split = if_given("Definition"),
        /// Its share of the whole, also if it comes from an inner splitter.
        weight: Percent = if_set("Weight"),
        next_node: String = if_set("NextNode"),
    }

    /// An end of a chain.
    pub struct ResolverNode {
        connect_timeout: Duration = if_set("ConnectTimeout").stored_as(Shape::Duration),
        /// Whether no resolver entry sets anything.
        is_default: bool = if_set("Default"),
        /// Zero if it is not set.
        request_timeout: Duration = if_set("RequestTimeout"),
        target: String = if_set("Target"),
        failover: Option<FailoverTargets> = if_given("Failover"),
    }

    /// The targets that a resolver fails over to, in order.
    pub struct FailoverTargets {
        targets: Vec<String> = if_set("Targets"),
        policy: Option<FailoverPolicy> = if_given("Policy"),
    }

    /// A set of instances that traffic can go to.
    pub struct Target {
        connect_timeout: Duration = if_set("ConnectTimeout").stored_as(Shape::Duration),
        id: String = if_set("ID"),
        service: String = if_set("Service"),
        service_subset: String = if_set("ServiceSubset"),
        namespace: String = if_set("Namespace"),
        partition: String = if_set("Partition"),
        datacenter: String = if_set("Datacenter"),
        peer: String = if_set("Peer"),
        mesh_gateway: MeshGateway = always("MeshGateway"),
        subset: Subset = always("Subset"),
        transparent_proxy: Option<TransparentProxy> = if_given("TransparentProxy"),
        is_external: bool = if_set("External"),
        sni: String = if_set("SNI"),
        name: String = if_set("Name"),
        prioritize_by_locality: Option<Locality> = if_given("PrioritizeByLocality"),
    }
}

impl Chain {
    /// The chain in the answer to a query.
    pub fn from_answer(answer: &Value) -> Self {
        ChainAnswer::from_api(answer).chain.unwrap_or_default()
    }
}
