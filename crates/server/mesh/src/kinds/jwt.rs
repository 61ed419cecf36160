//! The fields of JWT providers.

use crate::shape::Shape::{Bytes, Flag, Int, List, Nanoseconds, Record};
use crate::shape::{Field, KIND, META, NAME, TEXTS, always, block, flag, if_set, text};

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
