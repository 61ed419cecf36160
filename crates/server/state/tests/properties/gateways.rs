//! The laws of gateways and virtual IPs.

use std::collections::BTreeSet;

use proptest::prelude::*;
use proptest::test_runner::TestCaseResult;
use quorate_state::{
    Changes, Command, ConfigEntry, Operation, Reach, Record, RestoreStep, State, Topic, VIRTUAL_IP_TAG, upgrade,
};

use crate::properties::commands::SERVICES;
use crate::properties::queries::health;

/// If the instances through which a service is reached change, so does a topic that their query waited for, and its index rises.
pub(crate) fn changes_wake_their_queries(old: &State, new: &State, changes: &Changes, what: &str) -> TestCaseResult {
    if old.format() < upgrade::MESH {
        return Ok(());
    }
    for (reach, name) in [Reach::Mesh, Reach::Ingress].into_iter().flat_map(|reach| SERVICES.map(|name| (reach, name)))
    {
        let topics = |state: &State| {
            [vec![Topic::health_of(reach, name)], state.gateway_topics(reach, name, Topic::health)].concat()
        };
        let index = |state: &State| topics(state).iter().map(|topic| state.last_change(topic)).max();
        if health(old, old.instances_of(reach, name)) != health(new, new.instances_of(reach, name)) {
            let is_woken = changes.everything || topics(old).iter().any(|topic| changes.topics.contains(topic));
            prop_assert!(is_woken && index(new) > index(old), "{reach:?} {name} changed unnoticed after {what}");
        }
    }
    Ok(())
}

/// No address belongs to two services or changes, and every proxy shows that of its service.
pub(crate) fn virtual_ips_are_unique_and_stable(old: &State, new: &State, what: &str) -> TestCaseResult {
    let mut taken = BTreeSet::new();
    for entry in new.virtual_ips() {
        prop_assert!(entry.addresses().all(|address| taken.insert(address)), "{entry:?} is not unique after {what}");
        prop_assert!(old.virtual_ip(&entry.service).is_none_or(|it| it.address == entry.address), "{what}");
    }
    for name in SERVICES {
        for (_, instance) in new.mesh_instances(name) {
            let shown = instance.tagged_addresses.get(VIRTUAL_IP_TAG).map(|it| it.address.clone());
            prop_assert_eq!(
                shown.is_some(),
                new.format() >= upgrade::VIRTUAL_IPS && new.service_ca().is_some(),
                "{}",
                what
            );
            prop_assert_eq!(shown, new.virtual_ip(name).map(|it| it.address.to_string()), "{}", what);
        }
    }
    Ok(())
}

#[test]
fn a_restore_gives_no_virtual_ip_to_a_different_service() {
    let router =
        |name: &str| ConfigEntry { kind: "service-router".into(), name: name.into(), ..ConfigEntry::default() };
    let restore = |name| {
        let id = uuid::Uuid::from_u128(1);
        let records = vec![Record::Config(router(name).into())];
        [RestoreStep::Begin(id), RestoreStep::Add { id, number: 0, records }, RestoreStep::Commit { id, steps: 1 }]
    };
    let start = [Operation::ActivateFormat(upgrade::VIRTUAL_IPS), Operation::SetServiceCa(Box::default())];
    let restores = ["pay", "mail"].into_iter().flat_map(restore).map(Operation::Restore);
    let mut state = State::new();
    for (index, operation) in (1..).zip(start.into_iter().chain(restores)) {
        state.apply(index, Command::new(1, operation), &mut Changes::default());
    }
    assert_eq!(state.virtual_ip("mail").unwrap().address.to_string(), "240.0.0.2");
}

#[test]
fn the_format_of_virtual_ips_outdates_earlier_answers_about_them() {
    let mut state = State::new();
    let mut changes = Changes::default();
    state.apply(5, Command::new(1, Operation::ActivateFormat(upgrade::VIRTUAL_IPS)), &mut changes);
    assert!(changes.touches(&Topic::VirtualIps));
    assert_eq!(state.last_change(&Topic::VirtualIps), 5);
}
