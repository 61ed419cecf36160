//! The requests and responses of ADS, with the fields that are used here.

use std::collections::BTreeMap;

use bytes::Bytes;
use prost::Message;
use prost_reflect::prost_types::Struct;
use prost_reflect::prost_types::value::Kind as ValueKind;

#[derive(Message)]
pub(crate) struct DeltaRequest {
    #[prost(message, optional, tag = "1")]
    pub(crate) node: Option<Node>,
    #[prost(string, tag = "2")]
    pub(crate) type_url: String,
    #[prost(string, repeated, tag = "3")]
    pub(crate) subscribe: Vec<String>,
    #[prost(string, repeated, tag = "4")]
    pub(crate) unsubscribe: Vec<String>,
    #[prost(btree_map = "string, string", tag = "5")]
    pub(crate) initial_versions: BTreeMap<String, String>,
    #[prost(string, tag = "6")]
    pub(crate) nonce: String,
    #[prost(message, optional, tag = "7")]
    pub(crate) error: Option<Rejection>,
}

#[derive(Message)]
#[prost(skip_debug)]
pub(crate) struct DeltaResponse {
    #[prost(message, repeated, tag = "2")]
    pub(crate) resources: Vec<Named>,
    #[prost(string, tag = "4")]
    pub(crate) type_url: String,
    #[prost(string, tag = "5")]
    pub(crate) nonce: String,
    #[prost(string, repeated, tag = "6")]
    pub(crate) removed: Vec<String>,
}

#[derive(Message)]
#[prost(skip_debug)]
pub(crate) struct Named {
    #[prost(string, tag = "1")]
    pub(crate) version: String,
    #[prost(message, optional, tag = "2")]
    pub(crate) resource: Option<Any>,
    #[prost(string, tag = "3")]
    pub(crate) name: String,
}

#[derive(Message)]
pub(crate) struct WorldRequest {
    #[prost(message, optional, tag = "2")]
    pub(crate) node: Option<Node>,
    #[prost(string, repeated, tag = "3")]
    pub(crate) names: Vec<String>,
    #[prost(string, tag = "4")]
    pub(crate) type_url: String,
    #[prost(string, tag = "5")]
    pub(crate) nonce: String,
    #[prost(message, optional, tag = "6")]
    pub(crate) error: Option<Rejection>,
}

#[derive(Message)]
#[prost(skip_debug)]
pub(crate) struct WorldResponse {
    #[prost(string, tag = "1")]
    pub(crate) version: String,
    #[prost(message, repeated, tag = "2")]
    pub(crate) resources: Vec<Any>,
    #[prost(string, tag = "4")]
    pub(crate) type_url: String,
    #[prost(string, tag = "5")]
    pub(crate) nonce: String,
}

#[derive(Message)]
#[prost(skip_debug)]
pub(crate) struct Any {
    #[prost(string, tag = "1")]
    pub(crate) type_url: String,
    #[prost(bytes = "bytes", tag = "2")]
    pub(crate) value: Bytes,
}

#[derive(Message)]
pub(crate) struct Rejection {
    #[prost(string, tag = "2")]
    pub(crate) message: String,
}

impl Rejection {
    /// The start of the message.
    pub(crate) fn reason(&self) -> String {
        const CHARS_MAX: usize = 600;
        self.message.trim().chars().take(CHARS_MAX).collect()
    }
}

/// Who the client says it is.
#[derive(Message)]
pub(crate) struct Node {
    #[prost(string, tag = "1")]
    pub(crate) id: String,
    #[prost(string, tag = "2")]
    pub(crate) cluster: String,
    #[prost(message, optional, tag = "3")]
    metadata: Option<Struct>,
    #[prost(message, optional, tag = "8")]
    build: Option<Build>,
    #[prost(string, tag = "6")]
    pub(crate) user_agent: String,
}

#[derive(Message)]
struct Build {
    #[prost(message, optional, tag = "1")]
    release: Option<Release>,
}

#[derive(Message)]
struct Release {
    #[prost(uint32, tag = "1")]
    major: u32,
    #[prost(uint32, tag = "2")]
    minor: u32,
    #[prost(uint32, tag = "3")]
    patch: u32,
}

impl Node {
    /// A string in the metadata; empty if there is none.
    pub(crate) fn metadata(&self, key: &str) -> &str {
        match self.metadata.as_ref().and_then(|it| it.fields.get(key)?.kind.as_ref()) {
            Some(ValueKind::StringValue(text)) => text,
            _ => "",
        }
    }

    /// Empty unless it is an Envoy.
    pub(crate) fn release(&self) -> String {
        let release = self.build.as_ref().and_then(|build| build.release.as_ref());
        release.map(|it| format!("{}.{}.{}", it.major, it.minor, it.patch)).unwrap_or_default()
    }
}
