//! The fields of intentions, in an entry and on their own, and of JWT providers.

use crate::shape::Shape::{Bytes, Flag, Int, List, Nanoseconds, Record, Text, Time, Upper};
use crate::shape::{Field, KIND, META, NAME, TEXT_MAP, TEXTS, always, block, flag, if_set, read_only, text};

pub(crate) const INTENTIONS: &[Field] =
    &[KIND, NAME, always("Sources", List(&Record(SOURCE))), block("JWT", JWT), META];

const SOURCE: &[Field] = &[
    NAME,
    text("Action"),
    if_set("Permissions", List(&Record(PERMISSION))),
    always("Precedence", Int),
    text("LegacyID"),
    always("Type", Text),
    text("Description"),
    if_set("LegacyMeta", TEXT_MAP),
    if_set("LegacyCreateTime", Time),
    if_set("LegacyUpdateTime", Time),
    text("Peer"),
    text("SamenessGroup"),
];

pub(crate) const INTENTION: &[Field] = &[
    text("CreatedAt"),
    text("UpdatedAt"),
    text("ID"),
    text("Description"),
    always("SourceNS", Text),
    always("SourceName", Text),
    always("DestinationNS", Text),
    always("DestinationName", Text),
    text("SourcePartition"),
    text("DestinationPartition"),
    text("SourcePeer"),
    text("SourceSamenessGroup"),
    always("SourceType", Text),
    text("Action"),
    if_set("Permissions", List(&Record(PERMISSION))),
    block("JWT", JWT),
    read_only("DefaultAddr"),
    read_only("DefaultPort"),
    META,
    always("Precedence", Int),
    text("Hash"),
    always("CreateIndex", Int),
    always("ModifyIndex", Int),
];

const PERMISSION: &[Field] = &[always("Action", Text), block("HTTP", HTTP_MATCH), block("JWT", JWT)];

const HTTP_MATCH: &[Field] = &[
    text("PathExact"),
    text("PathPrefix"),
    text("PathRegex"),
    if_set("Header", List(&Record(HEADER))),
    if_set("Methods", List(&Upper)),
];

const HEADER: &[Field] = &[
    NAME,
    flag("Present"),
    text("Exact"),
    text("Prefix"),
    text("Suffix"),
    text("Contains"),
    text("Regex"),
    flag("Invert"),
    flag("IgnoreCase"),
];

pub(crate) const JWT: &[Field] = &[if_set("Providers", List(&Record(REQUIRED_PROVIDER)))];

const REQUIRED_PROVIDER: &[Field] = &[text("Name"), if_set("VerifyClaims", List(&Record(CLAIM)))];

const CLAIM: &[Field] = &[if_set("Path", TEXTS), text("Value")];

pub(crate) const JWT_PROVIDER: &[Field] = &[
    KIND,
    NAME,
    block("JSONWebKeySet", KEY_SET),
    text("Issuer"),
    if_set("Audiences", TEXTS),
    if_set("Locations", List(&Record(LOCATION))),
    block("Forwarding", FORWARDING),
    if_set("ClockSkewSeconds", Int),
    block("CacheConfig", CACHE),
    META,
];

const LOCATION: &[Field] = &[block("Header", HEADER_LOCATION), block("QueryParam", &[NAME]), block("Cookie", &[NAME])];

const HEADER_LOCATION: &[Field] = &[text("Name"), text("ValuePrefix"), flag("Forward")];

const FORWARDING: &[Field] = &[text("HeaderName"), always("PadForwardPayloadHeader", Flag)];

const CACHE: &[Field] = &[if_set("Size", Int)];

const KEY_SET: &[Field] = &[block("Local", LOCAL_KEYS), block("Remote", REMOTE_KEYS)];

const LOCAL_KEYS: &[Field] = &[text("JWKS"), text("Filename")];

const REMOTE_KEYS: &[Field] = &[
    text("URI"),
    if_set("RequestTimeoutMs", Int),
    if_set("CacheDuration", Nanoseconds),
    flag("FetchAsynchronously"),
    flag("UseSNI"),
    block("RetryPolicy", RETRIES),
    block("JWKSCluster", KEY_SERVERS),
];

const RETRIES: &[Field] = &[if_set("NumRetries", Int), block("RetryPolicyBackOff", BACKOFF)];

const BACKOFF: &[Field] = &[if_set("BaseInterval", Nanoseconds), if_set("MaxInterval", Nanoseconds)];

const KEY_SERVERS: &[Field] =
    &[text("DiscoveryType"), block("TLSCertificates", TRUST), if_set("ConnectTimeout", Nanoseconds)];

const TRUST: &[Field] = &[block("CaCertificateProviderInstance", CA_PROVIDER), block("TrustedCA", TRUSTED_CA)];

const CA_PROVIDER: &[Field] = &[text("InstanceName"), text("CertificateName")];

const TRUSTED_CA: &[Field] =
    &[text("Filename"), text("EnvironmentVariable"), text("InlineString"), if_set("InlineBytes", Bytes)];
