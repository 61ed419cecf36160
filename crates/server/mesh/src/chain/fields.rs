//! The fields of a request for a chain, and of the answer.

use crate::kinds::defaults::{EXTENSION, TRANSPARENT_PROXY};
use crate::kinds::routing::{FAILOVER_POLICY, LOAD_BALANCER, MODE, ROUTE, SPLIT, SUBSET};
use crate::shape::Shape::{Duration, List, Map, Nanoseconds, Percent, Record};
use crate::shape::{Field, NAME, TEXT_MAP, TEXTS, always, block, flag, if_set, text};

pub(crate) const OVERRIDES: &[Field] = &[
    if_set("OverrideMeshGateway", Record(MODE)),
    text("OverrideProtocol"),
    if_set("OverrideConnectTimeout", Duration),
];

pub(crate) const ANSWER: &[Field] = &[block("Chain", CHAIN)];

const CHAIN: &[Field] = &[
    text("ServiceName"),
    text("Namespace"),
    text("Partition"),
    text("Datacenter"),
    text("CustomizationHash"),
    flag("Default"),
    text("Protocol"),
    if_set("ServiceMeta", TEXT_MAP),
    if_set("EnvoyExtensions", List(&Record(EXTENSION))),
    text("StartNode"),
    if_set("Nodes", Map(&Record(NODE))),
    if_set("Targets", Map(&Record(TARGET))),
];

const NODE: &[Field] = &[
    text("Type"),
    NAME,
    if_set("Routes", List(&Record(ROUTE_EDGE))),
    if_set("Splits", List(&Record(SPLIT_EDGE))),
    block("Resolver", RESOLVER),
    block("LoadBalancer", LOAD_BALANCER),
];

const ROUTE_EDGE: &[Field] = &[block("Definition", ROUTE), text("NextNode")];

const SPLIT_EDGE: &[Field] = &[block("Definition", SPLIT), if_set("Weight", Percent), text("NextNode")];

const RESOLVER: &[Field] = &[
    if_set("ConnectTimeout", Duration),
    flag("Default"),
    if_set("RequestTimeout", Nanoseconds),
    text("Target"),
    block("Failover", FAILOVER),
];

const FAILOVER: &[Field] = &[if_set("Targets", TEXTS), block("Policy", FAILOVER_POLICY)];

const TARGET: &[Field] = &[
    if_set("ConnectTimeout", Duration),
    text("ID"),
    text("Service"),
    text("ServiceSubset"),
    text("Namespace"),
    text("Partition"),
    text("Datacenter"),
    text("Peer"),
    always("MeshGateway", Record(MODE)),
    always("Subset", Record(SUBSET)),
    block("TransparentProxy", TRANSPARENT_PROXY),
    flag("External"),
    text("SNI"),
    text("Name"),
    block("PrioritizeByLocality", MODE),
];
