use std::sync::Arc;

use super::*;
use crate::wire::Rejection;
use Kind::{Cluster, Endpoints, Filter, Listener, Routes};

#[derive(Default)]
struct Envoy {
    delta: Delta,
    offers: Offers,
    nonces: ByKind<String>,
}

fn resource(version: u128) -> Arc<Resource> {
    Arc::new(Resource { version: Version(version), bytes: Default::default() })
}

impl Envoy {
    /// Has the cluster `a` with its endpoints, and a listener with its routes.
    fn configured() -> Self {
        let mut envoy = Self::default();
        for (kind, name) in [(Cluster, "a"), (Endpoints, "a"), (Listener, "l"), (Routes, "r")] {
            envoy.offer(kind, name, 1);
            envoy.subscribe(kind, name, "1");
        }
        assert_eq!(envoy.receive(), ["Cluster"]);
        envoy.answer(Cluster, None);
        assert_eq!(envoy.receive(), ["Listener"]);
        envoy.answer(Listener, None);
        assert!(envoy.delta.is_current());
        envoy
    }

    fn offer(&mut self, kind: Kind, name: &str, version: u128) -> &mut Offer {
        self.offers.edition += u64::from(kind != Endpoints);
        let offer = Offer { resource: resource(version), fallback: None, is_provisional: false };
        self.offers.by_kind[kind].entry(name.into()).insert_entry(offer).into_mut()
    }

    fn withdraw(&mut self, kind: Kind) {
        self.offers.edition += 1;
        self.offers.by_kind[kind].clear();
    }

    fn subscribe(&mut self, kind: Kind, name: &str, version: &str) {
        let initial_versions = BTreeMap::from_iter((!version.is_empty()).then(|| (name.into(), version.into())));
        let request = DeltaRequest { subscribe: vec![name.into()], initial_versions, ..Default::default() };
        self.delta.handle(kind, request).unwrap();
    }

    fn answer(&mut self, kind: Kind, error: Option<&str>) {
        let error = error.map(|message| Rejection { message: message.into() });
        self.delta
            .handle(kind, DeltaRequest { nonce: self.nonces[kind].clone(), error, ..Default::default() })
            .unwrap();
    }

    fn receive(&mut self) -> Vec<String> {
        let mut lines = Vec::new();
        while let Some(response) = self.delta.poll(&self.offers) {
            let kind = Kind::of(&response.type_url).unwrap();
            let added = response.resources.iter().map(|it| format!(" {}={}", it.name, Version::parse(&it.version).0));
            let removed = response.removed.iter().map(|name| format!(" -{name}"));
            lines.push(format!("{kind:?}{}", added.chain(removed).collect::<String>()));
            self.nonces[kind] = response.nonce;
        }
        lines
    }
}

#[test]
fn a_cluster_comes_before_its_routes_and_goes_after_them() {
    let mut envoy = Envoy::configured();
    envoy.withdraw(Cluster);
    envoy.offer(Cluster, "b", 2);
    envoy.offer(Endpoints, "b", 2);
    envoy.offer(Routes, "r", 2);
    assert_eq!(envoy.receive(), ["Cluster b=2"]);
    envoy.subscribe(Endpoints, "b", "");
    assert_eq!(envoy.receive(), ["Endpoints b=2"]);
    envoy.answer(Cluster, None);
    assert_eq!(envoy.receive(), ["Routes r=2"]);
    envoy.answer(Routes, None);
    assert_eq!(envoy.receive(), ["Cluster -a"]);
}

#[test]
fn a_cluster_stays_while_the_routes_that_replace_it_are_rejected() {
    let mut envoy = Envoy::configured();
    envoy.withdraw(Cluster);
    envoy.offer(Routes, "r", 2);
    assert_eq!(envoy.receive(), ["Routes r=2"]);
    envoy.answer(Routes, Some("bad"));
    assert!(envoy.receive().is_empty());
    assert_eq!(envoy.delta.rejections(), ["Routes \"r\": bad"]);
    envoy.offer(Routes, "r", 3);
    assert_eq!(envoy.receive(), ["Routes r=3"]);
    assert!(envoy.delta.rejections().is_empty());
}

#[test]
fn a_changed_parent_and_a_repeated_subscription_get_the_same_again() {
    let mut envoy = Envoy::configured();
    envoy.offer(Cluster, "a", 2);
    envoy.offer(Listener, "l", 2);
    assert_eq!(envoy.receive(), ["Cluster a=2", "Endpoints a=1"]);
    envoy.answer(Cluster, None);
    assert_eq!(envoy.receive(), ["Listener l=2", "Routes r=1"]);
    envoy.subscribe(Endpoints, "a", "");
    assert!(envoy.receive().is_empty());
    envoy.answer(Endpoints, None);
    assert_eq!(envoy.receive(), ["Endpoints a=1"]);
}

#[test]
fn one_bad_resource_does_not_keep_the_others_back() {
    let mut envoy = Envoy::configured();
    envoy.offer(Routes, "r", 2);
    envoy.offer(Routes, "s", 3);
    envoy.subscribe(Routes, "s", "");
    for expected in ["Routes r=2 s=3", "Routes r=2"] {
        assert_eq!(envoy.receive(), [expected]);
        envoy.answer(Routes, Some("bad"));
    }
    assert_eq!(envoy.receive(), ["Routes s=3"]);
}

#[test]
fn a_rejected_filter_is_replaced_by_its_fallback() {
    let mut envoy = Envoy::configured();
    envoy.offer(Filter, "rbac", 2).fallback = Some(resource(3));
    envoy.subscribe(Filter, "rbac", "1");
    assert_eq!(envoy.receive(), ["Filter rbac=2"]);
    envoy.answer(Filter, Some("bad"));
    assert_eq!(envoy.receive(), ["Filter rbac=3"]);
}

#[test]
fn missing_inputs_take_nothing_away() {
    let mut envoy = Envoy::configured();
    envoy.offers = Offers { edition: envoy.offers.edition + 1, is_partial: true, ..Offers::default() };
    envoy.offer(Endpoints, "a", 2).is_provisional = true;
    envoy.offer(Endpoints, "b", 3).is_provisional = true;
    envoy.subscribe(Endpoints, "b", "");
    assert_eq!(envoy.receive(), ["Endpoints b=3"]);
}

#[test]
fn names_are_bounded() {
    let request = DeltaRequest { subscribe: vec!["a".repeat(NAMES_BYTES_MAX)], ..Default::default() };
    assert!(Delta::default().handle(Routes, request).is_err());
}

#[test]
fn a_rejected_listener_is_sent_again_on_request() {
    let mut envoy = Envoy::configured();
    envoy.withdraw(Routes);
    envoy.offer(Listener, "l", 2);
    for error in [Some("in use"), Some("in use"), None] {
        assert_eq!(envoy.receive(), ["Listener l=2"]);
        envoy.answer(Listener, error);
        assert!(envoy.receive().is_empty());
        assert_eq!(envoy.delta.rejections().len(), usize::from(error.is_some()));
        envoy.delta.retry_listeners();
    }
}
