//! State-of-the-world ADS, which gRPC programs speak. They name each resource, and take one that is missing from a
//! response for deleted.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::delta::TooManyNames;
use crate::resources::{ByKind, Kind, Offers, Resource, Version};
use crate::wire::{Any, WorldRequest, WorldResponse};

/// How many resources of one kind a program may ask for, and how long their names may be.
const NAMES_MAX: usize = 256;
const NAME_BYTES_MAX: usize = 1_024;

#[derive(Default)]
pub(crate) struct World {
    kinds: ByKind<Subscription>,
    responses: u64,
}

#[derive(Default)]
struct Subscription {
    /// What the client wants, and what it was sent. A cluster that is no longer offered is repeated until the client has
    /// moved on.
    sent: BTreeMap<String, Option<Arc<Resource>>>,
    /// The nonce of the response that it has not answered.
    pending: Option<u64>,
    /// Whether it has rejected the last response that it has answered.
    has_rejected: bool,
}

impl World {
    /// Returns the reason if the request rejects the last response.
    pub(crate) fn handle(&mut self, kind: Kind, request: WorldRequest) -> Result<Option<String>, TooManyNames> {
        if request.names.len() > NAMES_MAX || request.names.iter().any(|name| name.len() > NAME_BYTES_MAX) {
            return Err(TooManyNames);
        }
        let own = &mut self.kinds[kind];
        let answered = own.pending.take_if(|nonce| request.nonce.parse() == Ok(*nonce));
        if answered.is_some() {
            own.has_rejected = request.error.is_some();
        }
        let mut before = std::mem::take(&mut own.sent);
        own.sent = request.names.into_iter().map(|name| before.remove_entry(&name).unwrap_or((name, None))).collect();
        Ok(answered.and(request.error).map(|error| error.reason()))
    }

    /// Whether the client goes on with older resources of some kind.
    pub(crate) fn has_rejected(&self) -> bool {
        Kind::ALL.into_iter().any(|kind| self.kinds[kind].has_rejected)
    }

    /// The services that the client wants to call.
    pub(crate) fn services(&self) -> Vec<String> {
        self.kinds[Kind::Listener].sent.keys().cloned().collect()
    }

    pub(crate) fn has_cluster(&self, name: &str) -> bool {
        self.kinds[Kind::Cluster].sent.contains_key(name)
    }

    /// The next response, if any can be sent now.
    pub(crate) fn poll(&mut self, offers: &Offers) -> Option<WorldResponse> {
        let kind = Kind::ALL.into_iter().find(|kind| self.kinds[*kind].take_changes(*kind, offers))?;
        self.responses += 1;
        let own = &mut self.kinds[kind];
        own.pending = Some(self.responses);
        let sent = || own.sent.values().flatten();
        Some(WorldResponse {
            version: Version(sent().fold(0, |all, resource| all ^ resource.version.0)).to_string(),
            resources: sent().map(|it| Any { type_url: kind.type_url(), value: it.bytes.clone() }).collect(),
            type_url: kind.type_url(),
            nonce: self.responses.to_string(),
        })
    }
}

impl Subscription {
    /// Whether there were any. After a reconnect the client may have what is still unknown here, so that is awaited.
    fn take_changes(&mut self, kind: Kind, offers: &Offers) -> bool {
        if self.pending.is_some() || offers.is_partial && kind != Kind::Endpoints {
            return false;
        }
        let mut has_changed = false;
        for (name, sent) in &mut self.sent {
            let offered = offers.by_kind[kind].get(name).filter(|offer| !offer.is_provisional);
            if let Some(offer) = offered.filter(|it| sent.as_ref().is_none_or(|old| old.version != it.resource.version))
            {
                *sent = Some(offer.resource.clone());
                has_changed = true;
            }
        }
        has_changed
    }
}
