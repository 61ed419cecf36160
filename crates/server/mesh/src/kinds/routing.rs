//! The fields of routers, splitters and resolvers.

use crate::shape::Shape::{Count, Duration, List, Map, Nanoseconds, Percent, Record, Upper};
use crate::shape::{Field, KIND, META, NAME, TEXT_MAP, TEXTS, always, block, flag, if_set, text};

pub(crate) const ROUTER: &[Field] = &[KIND, NAME, always("Routes", List(&Record(ROUTE))), META];

pub(crate) const ROUTE: &[Field] = &[block("Match", MATCH), block("Destination", DESTINATION)];

const MATCH: &[Field] = &[block("HTTP", HTTP_MATCH)];

const HTTP_MATCH: &[Field] = &[
    text("PathExact"),
    text("PathPrefix"),
    text("PathRegex"),
    flag("CaseInsensitive"),
    if_set("Header", List(&Record(HEADER))),
    if_set("QueryParam", List(&Record(PARAMETER))),
    if_set("Methods", List(&Upper)),
];

const HEADER: &[Field] =
    &[NAME, flag("Present"), text("Exact"), text("Prefix"), text("Suffix"), text("Regex"), flag("Invert")];

const PARAMETER: &[Field] = &[NAME, flag("Present"), text("Exact"), text("Regex")];

const DESTINATION: &[Field] = &[
    if_set("RequestTimeout", Duration),
    if_set("IdleTimeout", Duration),
    text("Service"),
    text("ServiceSubset"),
    text("Namespace"),
    text("Partition"),
    text("PrefixRewrite"),
    if_set("NumRetries", Count),
    flag("RetryOnConnectFailure"),
    if_set("RetryOn", TEXTS),
    if_set("RetryOnStatusCodes", List(&Count)),
    block("RequestHeaders", HEADER_EDITS),
    block("ResponseHeaders", HEADER_EDITS),
];

pub(crate) const HEADER_EDITS: &[Field] = &[if_set("Add", TEXT_MAP), if_set("Set", TEXT_MAP), if_set("Remove", TEXTS)];

pub(crate) const SPLITTER: &[Field] = &[KIND, NAME, always("Splits", List(&Record(SPLIT))), META];

pub(crate) const SPLIT: &[Field] = &[
    always("Weight", Percent),
    text("Service"),
    text("ServiceSubset"),
    text("Namespace"),
    text("Partition"),
    block("RequestHeaders", HEADER_EDITS),
    block("ResponseHeaders", HEADER_EDITS),
];

pub(crate) const RESOLVER: &[Field] = &[
    if_set("ConnectTimeout", Duration),
    if_set("RequestTimeout", Duration),
    KIND,
    NAME,
    text("DefaultSubset"),
    if_set("Subsets", Map(&Record(SUBSET))),
    block("Redirect", REDIRECT),
    if_set("Failover", Map(&Record(FAILOVER))),
    block("PrioritizeByLocality", MODE),
    block("LoadBalancer", LOAD_BALANCER),
    META,
];

pub(crate) const SUBSET: &[Field] = &[text("Filter"), flag("OnlyPassing")];

const REDIRECT: &[Field] = &[
    text("Service"),
    text("ServiceSubset"),
    text("Namespace"),
    text("Partition"),
    text("Datacenter"),
    text("Peer"),
    text("SamenessGroup"),
];

const FAILOVER: &[Field] = &[
    text("Service"),
    text("ServiceSubset"),
    text("Namespace"),
    if_set("Datacenters", TEXTS),
    if_set("Targets", List(&Record(TARGET))),
    block("Policy", FAILOVER_POLICY),
    text("SamenessGroup"),
];

const TARGET: &[Field] =
    &[text("Service"), text("ServiceSubset"), text("Partition"), text("Namespace"), text("Datacenter"), text("Peer")];

pub(crate) const FAILOVER_POLICY: &[Field] = &[text("Mode"), if_set("Regions", TEXTS)];

pub(crate) const MODE: &[Field] = &[text("Mode")];

pub(crate) const LOAD_BALANCER: &[Field] = &[
    text("Policy"),
    block("RingHashConfig", RING_HASH),
    block("LeastRequestConfig", LEAST_REQUEST),
    if_set("HashPolicies", List(&Record(HASH_POLICY))),
];

const RING_HASH: &[Field] = &[if_set("MinimumRingSize", Count), if_set("MaximumRingSize", Count)];

const LEAST_REQUEST: &[Field] = &[if_set("ChoiceCount", Count)];

const HASH_POLICY: &[Field] =
    &[text("Field"), text("FieldValue"), block("CookieConfig", COOKIE), flag("SourceIP"), flag("Terminal")];

const COOKIE: &[Field] = &[flag("Session"), if_set("TTL", Nanoseconds), text("Path")];
