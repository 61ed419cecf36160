//! The fields that take one of a few words.

use serde_json::Value;

use super::record::Typed;
use crate::flaw::Flaw;
use crate::shape::{Check, Shape};

/// Declares an enum. Its shape follows the colon. After `else` comes what an unknown word reads as, if not as unset.
macro_rules! words {
    ($(
        $(#[$about:meta])*
        pub enum $name:ident: $shape:ident $(else $fallback:ident)? {
            $($(#[$doc:meta])* $variant:ident = $word:literal,)*
        }
    )*) => {$(
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        $(#[$about])*
        pub enum $name {
            $($(#[$doc])* #[doc = concat!("\n\n`", $word, "` in the API.")] $variant,)*
        }

        impl $name {
            /// The words of all variants.
            pub const WORDS: &'static [&'static str] = &[$($word),*];

            /// The variant with this word.
            pub fn parse(word: &str) -> Option<Self> {
                match word {
                    $($word => Some(Self::$variant),)*
                    _ => None,
                }
            }

            /// Its word in the API.
            pub fn word(self) -> &'static str {
                Self::WORDS[self as usize]
            }
        }

        impl std::fmt::Display for $name {
            fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                out.write_str(self.word())
            }
        }

        impl Typed for $name {
            const SHAPE: Shape = Shape::$shape;
            const CHECK: Check = |value| Flaw::unless_one_of(value.as_str().unwrap_or_default(), Self::WORDS);

            fn read(value: &Value) -> Option<Self> {
                let word = value.as_str().filter(|word| !word.is_empty())?;
                let known = match Self::SHAPE {
                    Shape::Lower => Self::parse(&word.to_lowercase()),
                    _ => Self::parse(word),
                };
                known$(.or(Some(Self::$fallback)))?
            }

            fn write(&self) -> Value {
                self.word().into()
            }
        }
    )*};
}

words! {
    /// What a service speaks.
    #[derive(Default)]
    pub enum Protocol: Lower else Tcp {
        #[default]
        Tcp = "tcp",
        Http = "http",
        Http2 = "http2",
        Grpc = "grpc",
    }

    /// What an exposed path speaks.
    pub enum PathProtocol: Text {
        Http = "http",
        Http2 = "http2",
    }

    /// How traffic reaches a different datacenter.
    pub enum GatewayMode: Text else Direct {
        /// Without a mesh gateway.
        Direct = "none",
        /// Through a gateway of the caller's datacenter.
        Local = "local",
        /// Through a gateway of the service's datacenter.
        Remote = "remote",
    }

    /// How an application's traffic reaches its proxy.
    pub enum ProxyMode: Text else Direct {
        Direct = "direct",
        Transparent = "transparent",
    }

    /// Whether callers need a certificate.
    pub enum MutualTlsMode: Text else Strict {
        Strict = "strict",
        Permissive = "permissive",
    }

    /// How Envoy spreads connections over its threads.
    pub enum Balance: Text {
        Exact = "exact_balance",
    }

    /// How a gateway looks up host names.
    pub enum DnsDiscovery: Lower {
        Logical = "logical_dns",
        Strict = "strict_dns",
    }

    /// Where access logs go.
    pub enum LogType: Text {
        Stdout = "stdout",
        Stderr = "stderr",
        File = "file",
    }

    /// How an instance is chosen for a request.
    pub enum BalancerPolicy: Text {
        Random = "random",
        RoundRobin = "round_robin",
        LeastRequest = "least_request",
        RingHash = "ring_hash",
        Maglev = "maglev",
    }

    /// The part of a request that is hashed.
    pub enum HashField: Text {
        Header = "header",
        Cookie = "cookie",
        QueryParameter = "query_parameter",
    }

    /// The order of failover targets.
    pub enum FailoverMode: Text {
        Sequential = "sequential",
        ByLocality = "order-by-locality",
    }

    /// Whether near instances are preferred.
    pub enum LocalityMode: Text {
        Off = "none",
        Failover = "failover",
    }

    /// A reason to send a request again.
    pub enum RetryOn: Text {
        ServerError = "5xx",
        GatewayError = "gateway-error",
        Reset = "reset",
        ConnectFailure = "connect-failure",
        RateLimited = "envoy-ratelimited",
        Retriable4xx = "retriable-4xx",
        RefusedStream = "refused-stream",
        Cancelled = "cancelled",
        DeadlineExceeded = "deadline-exceeded",
        Internal = "internal",
        ResourceExhausted = "resource-exhausted",
        Unavailable = "unavailable",
    }

    /// What happens to a path with `%2F` or `%5C`.
    pub enum EscapedSlashes: Text {
        ProxyDefault = "IMPLEMENTATION_SPECIFIC_DEFAULT",
        Keep = "KEEP_UNCHANGED",
        Reject = "REJECT_REQUEST",
        Redirect = "UNESCAPE_AND_REDIRECT",
        Forward = "UNESCAPE_AND_FORWARD",
    }

    /// What happens to a header with an underscore in its name.
    pub enum Underscores: Text {
        Allow = "ALLOW",
        Reject = "REJECT_REQUEST",
        Drop = "DROP_HEADER",
    }

    /// The stage of a discovery chain that a node belongs to.
    pub enum NodeKind: Text {
        Router = "router",
        Splitter = "splitter",
        Resolver = "resolver",
    }
}

impl Protocol {
    /// Whether it has requests that can be routed.
    pub fn is_http(self) -> bool {
        self != Self::Tcp
    }

    /// Whether it needs HTTP/2.
    pub fn is_http2(self) -> bool {
        matches!(self, Self::Http2 | Self::Grpc)
    }
}

impl BalancerPolicy {
    /// Whether equal requests go to the same instance.
    pub fn is_hashing(self) -> bool {
        matches!(self, Self::RingHash | Self::Maglev)
    }
}

/// What an intention decides.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Action {
    /// Nothing: its permissions decide.
    #[default]
    Unset,
    Allow,
    Deny,
    /// Any other word, which denies. It is kept, because writing one intention rewrites all that have its destination.
    Unknown(String),
}

impl Action {
    /// Its word in the API.
    pub fn word(&self) -> &str {
        match self {
            Self::Unset => "",
            Self::Allow => "allow",
            Self::Deny => "deny",
            Self::Unknown(word) => word,
        }
    }
}

impl Typed for Action {
    const SHAPE: Shape = Shape::Text;

    fn read(value: &Value) -> Option<Self> {
        let word = value.as_str()?;
        let known = [Self::Unset, Self::Allow, Self::Deny].into_iter().find(|action| action.word() == word);
        Some(known.unwrap_or_else(|| Self::Unknown(word.to_owned())))
    }

    fn write(&self) -> Value {
        self.word().into()
    }
}
