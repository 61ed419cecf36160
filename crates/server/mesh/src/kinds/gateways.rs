//! The fields of API gateways, their routes and their certificates. None runs, so none has a status.

use crate::model::{GatewayTls, HeaderEdits, JwtRequirement, Limits, Sds, ServiceTls};
use crate::shape::Shape::{Count, Flag, Int, List, Lower, Nanoseconds, Record, Text, Upper};
use crate::shape::{Field, KIND, META, NAME, TEXTS, always, block, flag, if_given, if_set, read_only, text};

pub(crate) const API_GATEWAY: &[Field] = &[
    KIND,
    NAME,
    always("TLS", Record(GatewayTls::FIELDS)),
    always("Listeners", List(&Record(API_LISTENER))),
    block("Defaults", Limits::FIELDS),
    block("ExtAuthz", SWITCH),
    read_only("Status"),
    META,
];

const SWITCH: &[Field] = &[always("Enabled", Flag)];

const API_LISTENER: &[Field] = &[
    NAME,
    always("Hostname", Text),
    always("Port", Int),
    always("Protocol", Lower),
    always("TLS", Record(LISTENER_TLS)),
    block("Override", POLICY),
    block("Default", POLICY),
    if_given("MaxRequestHeadersKB", Count),
];

const LISTENER_TLS: &[Field] = &[
    always("Certificates", List(&Record(REFERENCE))),
    block("SDS", Sds::FIELDS),
    text("MaxVersion").or("TLSMaxVersion"),
    text("MinVersion").or("TLSMinVersion"),
    if_set("CipherSuites", TEXTS),
];

const POLICY: &[Field] = &[block("JWT", JwtRequirement::FIELDS)];

const REFERENCE: &[Field] = &[KIND, NAME, always("SectionName", Text)];

pub(crate) const CERTIFICATE: &[Field] = &[KIND, NAME, always("Certificate", Text), always("PrivateKey", Text), META];

pub(crate) const TCP_ROUTE: &[Field] = &[
    KIND,
    NAME,
    always("Parents", List(&Record(REFERENCE))),
    always("Services", List(&Record(TCP_SERVICE))),
    read_only("Status"),
    META,
];

const TCP_SERVICE: &[Field] = &[NAME, block("TLS", ServiceTls::FIELDS), block("Limits", Limits::FIELDS)];

pub(crate) const HTTP_ROUTE: &[Field] = &[
    KIND,
    NAME,
    always("Parents", List(&Record(REFERENCE))),
    always("Rules", List(&Record(RULE))),
    always("Hostnames", TEXTS),
    read_only("Status"),
    META,
];

const RULE: &[Field] = &[
    always("Filters", Record(FILTERS)),
    always("ResponseFilters", Record(RESPONSE_FILTERS)),
    always("Matches", List(&Record(MATCH))),
    always("Services", List(&Record(HTTP_SERVICE))),
];

const HTTP_SERVICE: &[Field] = &[
    NAME,
    always("Weight", Int),
    always("Filters", Record(FILTERS)),
    always("ResponseFilters", Record(RESPONSE_FILTERS)),
    block("TLS", ServiceTls::FIELDS),
    block("Limits", Limits::FIELDS),
];

const MATCH: &[Field] = &[
    always("Headers", List(&Record(HEADER_MATCH))),
    always("Method", Upper),
    always("Path", Record(PATH_MATCH)),
    always("Query", List(&Record(QUERY_MATCH))),
];

const HEADER_MATCH: &[Field] = &[always("Match", Text), NAME, always("Value", Text), flag("Invert")];

const PATH_MATCH: &[Field] = &[always("Match", Text), always("Value", Text)];

const QUERY_MATCH: &[Field] = &[always("Match", Text), NAME, always("Value", Text)];

const FILTERS: &[Field] = &[
    always("Headers", List(&Record(HeaderEdits::FIELDS))),
    block("URLRewrite", REWRITE),
    block("RetryFilter", RETRIES),
    block("TimeoutFilter", TIMEOUTS),
    block("JWT", JwtRequirement::FIELDS),
    if_set("ExtProc", List(&Record(PROCESSOR))),
    block("ExtAuthz", SWITCH),
];

const RESPONSE_FILTERS: &[Field] = &[always("Headers", List(&Record(HeaderEdits::FIELDS)))];

const REWRITE: &[Field] = &[always("Path", Text)];

const RETRIES: &[Field] = &[
    always("NumRetries", Count),
    always("RetryOn", TEXTS),
    always("RetryOnStatusCodes", List(&Count)),
    always("RetryOnConnectFailure", Flag),
];

const TIMEOUTS: &[Field] = &[always("RequestTimeout", Nanoseconds), always("IdleTimeout", Nanoseconds)];

const PROCESSOR: &[Field] = &[text("StatPrefix"), text("Mode"), block("Overrides", PROCESSOR_OVERRIDES)];

const PROCESSOR_OVERRIDES: &[Field] = &[block("Processing", PROCESSING)];

const PROCESSING: &[Field] = &[block("Request", PROCESSED_PARTS), block("Response", PROCESSED_PARTS)];

const PROCESSED_PARTS: &[Field] =
    &[text("HeadersMode"), text("BodyMode"), text("TrailersMode"), if_set("MaxBodyBytes", Int)];
