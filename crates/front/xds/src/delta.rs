//! Delta ADS: what an Envoy has, and what it gets next.
//!
//! - Each kind has at most one response that is not answered.
//! - Listeners and routes wait until the clusters are accepted. Envoy holds that answer back until they can be used.
//! - A cluster is removed only when no listener or route can refer to it any more.
//! - What Envoy has rejected is not sent again, except listeners on request. If it rejects several resources together, each is tried alone.

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use crate::resources::{ByKind, Kind, Offer, Offers, Resource, Version};
use crate::wire::{Any, DeltaRequest, DeltaResponse, Named};

/// How much a client's names may take for one kind: some 4,000 clusters.
const NAMES_BYTES_MAX: usize = 512 << 10;
/// What a name takes besides its text.
const NAME_BYTES: usize = 48;

/// A client has named more than it may.
#[derive(Debug)]
pub(crate) struct TooManyNames;

#[derive(Default)]
pub(crate) struct Delta {
    kinds: ByKind<Subscription>,
    responses: u64,
    /// The edition of the offers, while only endpoints can become due in it. No other kind depends on those.
    settled: Option<u64>,
}

#[derive(Default)]
struct Subscription {
    is_open: bool,
    /// Envoy waits for a first response about clusters and listeners, even an empty one.
    is_answered: bool,
    /// What it wants. Of clusters and listeners, it wants all.
    names: BTreeSet<String>,
    /// What it has, or is about to get.
    sent: BTreeMap<String, Version>,
    /// The nonce and the content of the response that it has not answered.
    pending: Option<(u64, Vec<(String, Version)>)>,
    /// With the name and the reason.
    rejected: BTreeMap<Version, (String, String)>,
    /// Those of them that may be sent once more.
    retried: BTreeSet<Version>,
    /// What was in a rejected response with others.
    suspects: BTreeSet<Version>,
}

fn is_wildcard(kind: Kind) -> bool {
    matches!(kind, Kind::Cluster | Kind::Listener)
}

impl Delta {
    pub(crate) fn handle(&mut self, kind: Kind, request: DeltaRequest) -> Result<(), TooManyNames> {
        self.settled.take_if(|_| kind != Kind::Endpoints);
        let own = &mut self.kinds[kind];
        if let Some((_, content)) = own.pending.take_if(|(nonce, _)| request.nonce.parse() == Ok(*nonce)) {
            match request.error {
                // Envoy's text may quote the resource.
                Some(_) if kind == Kind::Secret => own.reject(content, "Envoy's log says why".into()),
                Some(error) => own.reject(content, error.reason()),
                None => content.iter().for_each(|(_, version)| _ = own.rejected.remove(version)),
            }
        }
        let is_first = !std::mem::replace(&mut own.is_open, true);
        let may_grow = is_first || !request.subscribe.is_empty();
        if !is_wildcard(kind) {
            for name in &request.unsubscribe {
                own.names.remove(name);
                own.sent.remove(name);
            }
            for name in request.subscribe {
                own.sent.remove(&name);
                own.names.insert(name);
            }
        }
        if is_first {
            let wanted =
                request.initial_versions.into_iter().filter(|it| is_wildcard(kind) || own.names.contains(&it.0));
            own.sent = wanted.map(|(name, version)| (name, Version::parse(&version))).collect();
        }
        if may_grow && own.names_bytes(kind) > NAMES_BYTES_MAX { Err(TooManyNames) } else { Ok(()) }
    }

    /// The next response, if any can be sent now.
    pub(crate) fn poll(&mut self, offers: &Offers) -> Option<DeltaResponse> {
        if self.settled == Some(offers.edition) {
            return self.poll_kind(Kind::Endpoints, offers);
        }
        let response = Kind::ALL.into_iter().find_map(|kind| self.poll_kind(kind, offers));
        self.settled = response.is_none().then_some(offers.edition);
        response
    }

    fn poll_kind(&mut self, kind: Kind, offers: &Offers) -> Option<DeltaResponse> {
        self.kinds[kind].forget_rejections_except(&offers.by_kind[kind]);
        let own = &self.kinds[kind];
        let is_late = matches!(kind, Kind::Listener | Kind::Routes);
        if !own.is_open || own.pending.is_some() || is_late && !self.is_settled(Kind::Cluster, offers) {
            return None;
        }
        let mut due = Vec::from_iter(own.due(kind, offers));
        if let Some(suspect) = due.iter().find(|(_, resource)| own.suspects.contains(&resource.version)) {
            due = vec![*suspect];
        }
        let removed = self.removable(kind, offers);
        if due.is_empty() && removed.is_empty() && (own.is_answered || !is_wildcard(kind)) {
            return None;
        }
        self.responses += 1;
        let own = &mut self.kinds[kind];
        let content = Vec::from_iter(due.iter().map(|(name, resource)| ((*name).clone(), resource.version)));
        own.sent.retain(|name, _| removed.binary_search(name).is_err());
        own.sent.extend(content.iter().cloned());
        own.pending = Some((self.responses, content));
        own.is_answered = true;
        // A changed cluster waits for its endpoints, and a changed listener for its routes, even if those are the same.
        match kind {
            Kind::Cluster => due.iter().for_each(|(name, _)| _ = self.kinds[Kind::Endpoints].sent.remove(*name)),
            Kind::Listener if !due.is_empty() && !offers.is_partial => self.kinds[Kind::Routes].sent.clear(),
            _ => {}
        }
        let named = |(name, resource): (&String, &Resource)| Named {
            name: name.clone(),
            version: resource.version.to_string(),
            resource: Some(Any { type_url: kind.type_url(), value: resource.bytes.clone() }),
        };
        let resources = due.into_iter().map(named).collect();
        Some(DeltaResponse { resources, type_url: kind.type_url(), nonce: self.responses.to_string(), removed })
    }

    /// In order. Envoy drops the other kinds itself, when nothing refers to them.
    fn removable(&self, kind: Kind, offers: &Offers) -> Vec<String> {
        if offers.is_partial || !is_wildcard(kind) {
            return Vec::new();
        }
        let unused = self.kinds[kind].sent.keys().filter(|name| !offers.by_kind[kind].contains_key(*name));
        let unused = Vec::from_iter(unused.cloned());
        if unused.is_empty() || kind == Kind::Listener || self.has_all_routing(offers) { unused } else { Vec::new() }
    }

    /// Whether Envoy has accepted exactly the listeners and routes that are offered.
    fn has_all_routing(&self, offers: &Offers) -> bool {
        let has_all = |kind| {
            let own: &Subscription = &self.kinds[kind];
            let has = |(name, offer): (&String, &Offer)| own.sent.get(name) == Some(&offer.resource.version);
            own.pending.is_none() && offers.by_kind[kind].iter().all(has)
        };
        let listeners = &self.kinds[Kind::Listener];
        let has_no_others = listeners.is_open && listeners.sent.len() == offers.by_kind[Kind::Listener].len();
        has_no_others && has_all(Kind::Listener) && has_all(Kind::Routes)
    }

    fn is_settled(&self, kind: Kind, offers: &Offers) -> bool {
        let own = &self.kinds[kind];
        own.is_open && own.pending.is_none() && own.due(kind, offers).next().is_none()
    }

    /// Offers the rejected listeners once more.
    pub(crate) fn retry_listeners(&mut self) {
        self.settled = None;
        let own = &mut self.kinds[Kind::Listener];
        own.retried = own.rejected.keys().copied().collect();
    }

    /// Whether Envoy has said which listeners it has.
    pub(crate) fn knows_listeners(&self) -> bool {
        self.kinds[Kind::Listener].is_open
    }

    /// A last response that removes all listeners, if there are any. It waits for no earlier one.
    pub(crate) fn remove_listeners(&mut self) -> Option<DeltaResponse> {
        let removed = Vec::from_iter(std::mem::take(&mut self.kinds[Kind::Listener].sent).into_keys());
        self.responses += 1;
        let nonce = self.responses.to_string();
        let type_url = Kind::Listener.type_url();
        (!removed.is_empty()).then(|| DeltaResponse { resources: Vec::new(), type_url, nonce, removed })
    }

    pub(crate) fn has(&self, kind: Kind, name: &str) -> bool {
        self.kinds[kind].sent.contains_key(name)
    }

    /// Whether Envoy has answered everything. Call this when there is no more to [poll](Self::poll).
    pub(crate) fn is_current(&self) -> bool {
        self.kinds[Kind::Listener].is_answered && !self.awaits_answer()
    }

    /// Whether Envoy has yet to accept or reject a response.
    pub(crate) fn awaits_answer(&self) -> bool {
        Kind::ALL.iter().any(|kind| self.kinds[*kind].pending.is_some())
    }

    /// What Envoy has rejected of what is offered, for people.
    pub(crate) fn rejections(&self) -> Vec<String> {
        let of_kind = |kind: Kind| {
            self.kinds[kind].rejected.values().map(move |(name, reason)| format!("{kind:?} {name:?}: {reason}"))
        };
        Kind::ALL.into_iter().flat_map(of_kind).collect()
    }
}

impl Subscription {
    /// What the client wants and doesn't have.
    fn due<'a>(&self, kind: Kind, offers: &'a Offers) -> impl Iterator<Item = (&'a String, &'a Resource)> {
        offers.by_kind[kind].iter().filter_map(move |(name, offer)| {
            let choice = offer
                .choices()
                .find(|it| !self.rejected.contains_key(&it.version) || self.retried.contains(&it.version))?;
            let is_due = match self.sent.get(name) {
                Some(version) => *version != choice.version && !offer.is_provisional,
                None => is_wildcard(kind) || self.names.contains(name),
            };
            is_due.then_some((name, choice))
        })
    }

    fn reject(&mut self, content: Vec<(String, Version)>, reason: String) {
        // Envoy may have taken some of them.
        for (name, _) in &content {
            self.sent.entry(name.clone()).and_modify(|version| *version = Version::UNKNOWN);
        }
        match <[_; 1]>::try_from(content) {
            Ok([(name, version)]) => {
                self.retried.remove(&version);
                self.rejected.insert(version, (name, reason));
            }
            Err(several) => self.suspects = several.into_iter().map(|(_, version)| version).collect(),
        }
    }

    fn forget_rejections_except(&mut self, offered: &BTreeMap<String, Offer>) {
        self.rejected.retain(|version, (name, _)| {
            offered.get(name).is_some_and(|offer| offer.choices().any(|resource| resource.version == *version))
        });
    }

    fn names_bytes(&self, kind: Kind) -> usize {
        let bytes = |name: &String| name.len() + NAME_BYTES;
        if is_wildcard(kind) { self.sent.keys().map(bytes).sum() } else { self.names.iter().map(bytes).sum() }
    }
}

impl Offer {
    fn choices(&self) -> impl Iterator<Item = &Resource> {
        std::iter::once(&*self.resource).chain(self.fallback.as_deref())
    }
}
