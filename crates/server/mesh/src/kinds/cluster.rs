//! The fields of entries that are about the whole cluster.

use crate::shape::Shape::{Flag, Float, List, Record, Text};
use crate::shape::{Field, KIND, META, NAME, TEXTS, always, block, flag, if_given, if_set, text};

const NO_LIMITS: &str = "set limits.request_limits on the servers instead";

pub(crate) const EXPORTED_SERVICES: &[Field] = &[KIND, NAME, if_set("Services", List(&Record(EXPORTED_SERVICE))), META];

const EXPORTED_SERVICE: &[Field] = &[NAME, text("Namespace"), if_set("Consumers", List(&Record(CONSUMER)))];

const CONSUMER: &[Field] = &[text("Partition"), text("Peer").or("PeerName"), text("SamenessGroup")];

pub(crate) const SAMENESS_GROUP: &[Field] =
    &[KIND, NAME, flag("DefaultForFailover"), flag("IncludeLocal"), always("Members", List(&Record(MEMBER))), META];

const MEMBER: &[Field] = &[text("Partition"), text("Peer")];

pub(crate) const REQUEST_LIMIT: &[Field] = &[
    KIND,
    NAME,
    always("Mode", Text).unserved_if("enforcing", NO_LIMITS),
    always("ReadRate", Float),
    always("WriteRate", Float),
    block("ACL", RATES),
    block("Catalog", RATES),
    block("ConfigEntry", RATES),
    block("ConnectCA", RATES),
    block("Coordinate", RATES),
    block("DiscoveryChain", RATES),
    block("ServerDiscovery", RATES),
    block("Health", RATES),
    block("Intention", RATES),
    block("KV", RATES),
    block("Tenancy", RATES),
    block("PreparedQuery", RATES),
    block("Session", RATES),
    block("Txn", RATES),
    block("AutoConfig", RATES),
    block("FederationState", RATES),
    block("Internal", RATES),
    block("PeerStream", RATES),
    block("Peering", RATES),
    block("DataPlane", RATES),
    block("DNS", RATES),
    block("Subscribe", RATES),
    block("Resource", RATES),
    META,
];

const RATES: &[Field] = &[always("ReadRate", Float), always("WriteRate", Float)];

pub(crate) const RATE_LIMIT: &[Field] = &[KIND, NAME, block("Config", GLOBAL_RATES), META];

const GLOBAL_RATES: &[Field] = &[
    if_given("ReadRate", Float).unserved(NO_LIMITS),
    if_given("WriteRate", Float).unserved(NO_LIMITS),
    always("Priority", Flag),
    always("ExcludeEndpoints", TEXTS),
];
