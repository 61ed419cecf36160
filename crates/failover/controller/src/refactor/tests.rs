//! The choice of method, on pictures that are made by hand.

use std::collections::BTreeMap;
use std::sync::Arc;

use quorate_topology::Refused;
use quorate_topology::*;

use super::method::*;

fn key(name: &str) -> InstanceKey {
    name.parse().unwrap()
}

/// A MariaDB primary `p` with the replicas `a` and `b`, and `c` below `a`. All go by position until `edit` says
/// otherwise.
fn picture(edit: impl Fn(&str, &mut Instance)) -> Picture {
    let mut registry = Registry::default();
    let mut sightings = BTreeMap::new();
    for (server_id, (name, source)) in (1..).zip([("p", None), ("a", Some("p")), ("b", Some("p")), ("c", Some("a"))]) {
        let receiver = Thread::Running;
        let applier = Thread::Running;
        let channel =
            source.map(|source| Channel { source: Some(key(source)), receiver, applier, ..Channel::default() });
        let mut instance = Instance {
            identity: name.to_owned(),
            server_id,
            version: Version::parse("10.11.6-MariaDB", ""),
            is_read_only: source.is_some(),
            binlog: Some(Binlog { has_replicated: true, ..Binlog::default() }),
            has_gtids: true,
            channels: channel.into_iter().collect(),
            ..Instance::default()
        };
        edit(name, &mut instance);
        let mut sighting = Sighting::default();
        (sighting.instance, sighting.is_up, sighting.verdict) = (Some(Arc::new(instance)), true, Verdict::Fine);
        registry.add(&key(name), 0).unwrap();
        sightings.insert(key(name), sighting);
    }
    registry.follow(&sightings, &Policy::default(), 0);
    Picture::new(Arc::new(registry), sightings, 0)
}

fn by_gtids(_: &str, instance: &mut Instance) {
    instance.channels.iter_mut().for_each(|channel| channel.uses_gtids = true);
}

fn method(picture: &Picture, replica: &str, below: &str) -> Result<Method, Refused> {
    choose(picture, &key(replica), &key(below), Means::Any)
}

#[track_caller]
fn assert_refused(result: Result<Method, Refused>, reason: &str) {
    assert!(result.as_ref().is_err_and(|message| message.to_string().contains(reason)), "{result:?}");
}

#[test]
fn gtids_lead_anywhere() {
    for (replica, below) in [("c", "b"), ("c", "p"), ("c", "a"), ("b", "a"), ("b", "c")] {
        assert_eq!(method(&picture(by_gtids), replica, below), Ok(Method::Gtids));
    }
}

#[test]
fn positions_lead_one_step() {
    let picture = picture(|_, _| {});
    assert_eq!(method(&picture, "c", "a"), Ok(Method::SameSource));
    assert_eq!(method(&picture, "b", "a"), Ok(Method::Sibling));
    assert_eq!(method(&picture, "c", "p"), Ok(Method::Grandparent(key("a"))));
    assert_refused(method(&picture, "c", "b"), "one step at a time");
    assert_refused(choose(&picture, &key("b"), &key("a"), Means::Gtids), "enable-gtid");
    assert_refused(choose(&picture, &key("c"), &key("p"), Means::Sibling), "not siblings");
}

#[test]
fn positions_lead_past_no_co_primary_that_takes_writes() {
    let ring = picture(|name, it| {
        it.channels.extend((name == "p").then(|| Channel { source: Some(key("a")), ..Channel::default() }));
    });
    assert_refused(method(&ring, "c", "p"), "takes writes");
    assert_eq!(method(&ring, "b", "a"), Ok(Method::Sibling));
}

#[test]
fn errant_transactions_are_not_spread() {
    let picture = picture(|name, it| it.executed = Gtids::parse(if name == "a" { "0-2-1" } else { "" }).unwrap());
    assert_refused(method(&picture, "b", "a"), "errant");
    assert_eq!(best_of_replicas(&picture, &key("p")), Some(&key("b")));
}

#[test]
fn mysql_knows_its_gtids_even_if_it_goes_by_position() {
    let mysql = |has_gtids| picture(|_, it| (it.version, it.has_gtids) = (Version::parse("8.0.36", ""), has_gtids));
    assert_eq!(method(&mysql(true), "c", "b"), Ok(Method::Gtids));
    assert_eq!(method(&mysql(false), "b", "a"), Ok(Method::Sibling));
}

#[test]
fn cycles_and_unfit_sources_are_refused() {
    assert_refused(method(&picture(by_gtids), "a", "c"), "cycle");
    assert_refused(method(&picture(by_gtids), "p", "b"), "cycle");
    assert_refused(method(&picture(by_gtids), "a", "a"), "same server");
    let with_b = |edit: fn(&mut Instance)| {
        method(
            &picture(|name, it| {
                if name == "b" {
                    edit(it)
                }
            }),
            "a",
            "b",
        )
    };
    assert_refused(with_b(|it| it.binlog = None), "no binary log");
    assert_refused(with_b(|it| it.version.number.0 = 11), "newer release");
    assert_refused(with_b(|it| (it.channels[0].has_filters, it.channels[0].filters) = (true, "a".into())), "filters");
}

#[test]
fn the_replicas_of_a_dead_source_are_regrouped_below_the_most_advanced() {
    let best = |is_up, delay_s| {
        let mut picture = picture(|name, it| {
            if name == "b" {
                (it.channels[0].received_position.offset, it.channels[0].delay_s) = (9, delay_s);
            }
        });
        picture.sightings.get_mut(&key("p")).unwrap().is_up = is_up;
        best_of_replicas(&picture, &key("p")).cloned()
    };
    assert_eq!([best(false, 0), best(false, 60), best(true, 0)], ["b", "a", "a"].map(|name| Some(key(name))));
}

#[test]
fn a_thread_that_an_error_has_stopped_is_meant_to_run() {
    let mut channel = Channel { receiver: Thread::Connecting, ..Channel::default() };
    assert_eq!(Threads::of(&channel), Threads::Receiver);
    channel.applier_error = Some(ThreadError { code: 1062, text: String::new() });
    assert_eq!(Threads::of(&channel), Threads::Both);
    channel.receiver = Thread::Stopped;
    assert_eq!(Threads::of(&channel), Threads::Neither);
}

#[test]
fn a_relay_log_that_ends_amid_a_transaction_is_drained_once_the_applier_is_idle() {
    let at = |offset| Position { file: "bin.000001".to_owned(), offset };
    let mut channel = Channel { applied_position: at(400), received_position: at(900), ..Channel::default() };
    assert!(!is_drained(&Instance::default(), &channel));
    channel.is_applier_idle = true;
    assert!(is_drained(&Instance::default(), &channel));
    channel.received = Gtids::parse("0-1-7").unwrap();
    assert!(!is_drained(&Instance::default(), &channel), "a whole transaction is left");
}
