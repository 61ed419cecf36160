//! The path and query of a request to the failover API: whatever they say, the answer is JSON.

#![no_main]

use std::collections::BTreeMap;
use std::sync::Arc;

use libfuzzer_sys::fuzz_target;
use quorate_failover_http::rehearse;
use quorate_topology::{Channel, Instance, InstanceKey, Picture, Policy, Registry, Sighting, Verdict};

/// `b:1` replicates from `a:1`.
fn picture(policy: &Policy) -> Picture {
    let (mut registry, mut sightings) = (Registry::default(), BTreeMap::new());
    for (name, source) in [("a:1", None), ("b:1", Some("a:1"))] {
        let key: InstanceKey = name.parse().unwrap();
        let channel = source.map(|source| Channel { source: source.parse().ok(), ..Channel::default() });
        let instance = Instance { identity: name.into(), channels: Vec::from_iter(channel), ..Instance::default() };
        let mut sighting = Sighting::default();
        (sighting.instance, sighting.is_up, sighting.verdict) = (Some(Arc::new(instance)), true, Verdict::Fine);
        registry.add(&key, 1).unwrap();
        sightings.insert(key, sighting);
    }
    registry.follow(&sightings, policy, 1);
    Picture::new(Arc::new(registry), sightings, 1)
}

// One request on each line, so that reads see what mutations have stored.
fuzz_target!(|targets: &str| {
    let policy = Policy::default();
    let mut picture = picture(&policy);
    for target in targets.lines() {
        quorate_json::from_slice::<serde_json::Value>(&rehearse(target, &mut picture, &policy)).unwrap();
    }
});
