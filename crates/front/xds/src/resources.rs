//! Encoded resources. Streams that need the same resource share one copy.

use std::collections::{BTreeMap, HashMap};
use std::fmt;
use std::ops::{Index, IndexMut};
use std::sync::{Arc, Mutex, Weak};

use bytes::Bytes;
use quorate_base::panics::OrAbort as _;
use ring::digest::{SHA256, digest};
use serde_json::Value;

use crate::error::InvalidResource;
use crate::schema::{self, TYPE_PREFIX};

/// A type of resource, in the order in which changes are sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Kind {
    Secret,
    Filter,
    Cluster,
    Endpoints,
    Listener,
    Routes,
}

impl Kind {
    pub(crate) const ALL: [Self; 6] =
        [Self::Secret, Self::Filter, Self::Cluster, Self::Endpoints, Self::Listener, Self::Routes];

    pub(crate) fn message(self) -> &'static str {
        match self {
            Self::Secret => "envoy.extensions.transport_sockets.tls.v3.Secret",
            Self::Filter => "envoy.config.core.v3.TypedExtensionConfig",
            Self::Cluster => "envoy.config.cluster.v3.Cluster",
            Self::Endpoints => "envoy.config.endpoint.v3.ClusterLoadAssignment",
            Self::Listener => "envoy.config.listener.v3.Listener",
            Self::Routes => "envoy.config.route.v3.RouteConfiguration",
        }
    }

    pub(crate) fn type_url(self) -> String {
        format!("{TYPE_PREFIX}{}", self.message())
    }

    pub(crate) fn of(type_url: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|kind| type_url.strip_prefix(TYPE_PREFIX) == Some(kind.message()))
    }
}

/// One value for each kind.
#[derive(Debug, Default)]
pub(crate) struct ByKind<T>([T; Kind::ALL.len()]);

impl<T> Index<Kind> for ByKind<T> {
    type Output = T;

    fn index(&self, kind: Kind) -> &T {
        &self.0[kind as usize]
    }
}

impl<T> IndexMut<Kind> for ByKind<T> {
    fn index_mut(&mut self, kind: Kind) -> &mut T {
        &mut self.0[kind as usize]
    }
}

/// A digest of what a resource is made from. It stays the same when the agent restarts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct Version(pub(crate) u128);

impl Version {
    /// That of something that a client has, and that is not known here.
    pub(crate) const UNKNOWN: Self = Self(0);

    pub(crate) fn of(bytes: &[u8]) -> Self {
        digest(&SHA256, bytes).as_ref().first_chunk().map_or(Self::UNKNOWN, |it| Self(u128::from_be_bytes(*it)))
    }

    pub(crate) fn parse(text: &str) -> Self {
        u128::from_str_radix(text, 16).map_or(Self::UNKNOWN, Self)
    }
}

impl fmt::Display for Version {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{:032x}", self.0)
    }
}

/// It may hold a key, so it can't be printed.
pub(crate) struct Resource {
    pub(crate) version: Version,
    pub(crate) bytes: Bytes,
}

/// What there is for a client under one name.
pub(crate) struct Offer {
    pub(crate) resource: Arc<Resource>,
    /// What it gets if it rejects that.
    pub(crate) fallback: Option<Arc<Resource>>,
    /// Whether an input is missing. The resource then only keeps a new client from waiting, and replaces nothing.
    pub(crate) is_provisional: bool,
}

/// All that there is for a client.
#[derive(Default)]
pub(crate) struct Offers {
    pub(crate) by_kind: ByKind<BTreeMap<String, Offer>>,
    /// Changes when anything but the endpoints does.
    pub(crate) edition: u64,
    /// Whether resources may be missing, so that the client's must not be removed.
    pub(crate) is_partial: bool,
}

/// The resources that some stream holds.
#[derive(Default)]
pub(crate) struct Encoder(Mutex<HashMap<Version, Weak<Resource>>>);

impl Encoder {
    pub(crate) fn encode(&self, kind: Kind, json: Value) -> Result<Arc<Resource>, InvalidResource> {
        self.encode_once(kind, Version::of(format!("{kind:?}{json}").as_bytes()), || json)
    }

    /// Calls `json` only if no stream holds this version.
    pub(crate) fn encode_once(
        &self,
        kind: Kind,
        version: Version,
        json: impl FnOnce() -> Value,
    ) -> Result<Arc<Resource>, InvalidResource> {
        if let Some(resource) = self.0.lock().or_abort().get(&version).and_then(Weak::upgrade) {
            return Ok(resource);
        }
        let resource = Arc::new(Resource { version, bytes: schema::encode(kind.message(), &json())?.into() });
        let mut held = self.0.lock().or_abort();
        if held.len() == held.capacity() {
            held.retain(|_, resource| resource.strong_count() > 0);
            // So that the next sweep is as far away as this one was long.
            let count = held.len();
            held.reserve(count);
        }
        held.insert(version, Arc::downgrade(&resource));
        Ok(resource)
    }
}
