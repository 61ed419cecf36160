//! The change feed: whatever happens to a cluster, everything that is kept current by changes equals a fresh evaluation.

mod history;
mod mirror;
mod subscriber;

use std::cell::Cell;

use proptest::prelude::*;
use proptest::test_runner::TestRunner;
use quorate_protocol::Site;
use quorate_state::{CatalogVerb, FORMAT_FIRST, Format, Node, Operation, TxnOperation, upgrade};

use self::history::{Cluster, Step};
use self::subscriber::{Sent, Subscriber};

const SITE: Site<'static> = Site { datacenter: "dc1", cluster: None, allows_by_default: true };

/// Each step has a bit for each subscriber, which says whether it asks afterwards. Returns what they were sent.
fn play(format: Format, rules: usize, steps: Vec<(Step, u8)>) -> Vec<Sent> {
    let mut cluster = Cluster::new(format, rules);
    let mut subscribers = Vec::from_iter(subscriber::lists().map(|lists| Subscriber::new(lists, &cluster)));
    let mut sent = Vec::new();
    for (step, asking) in steps {
        cluster.take(step);
        let asking = subscribers.iter_mut().enumerate().filter(|(bit, _)| asking & (1 << *bit) != 0);
        sent.extend(asking.map(|(_, subscriber)| subscriber.catch_up(&cluster)));
    }
    sent.extend(subscribers.iter_mut().map(|subscriber| subscriber.catch_up(&cluster)));
    sent
}

#[test]
fn copies_that_follow_the_feed_equal_a_fresh_evaluation() {
    let format = prop_oneof![9 => Just(upgrade::MESH), 1 => Just(FORMAT_FIRST)];
    let steps = prop::collection::vec((history::step(), any::<u8>()), 1..super::COMMANDS_MAX);
    let deltas = Cell::new(0);
    let snapshots = Cell::new(0);
    let histories = (format, 0..history::RULES.len(), steps);
    let outcome = TestRunner::new(super::config()).run(&histories, |(format, rules, steps)| {
        for sent in play(format, rules, steps) {
            match sent {
                Sent::Delta => deltas.set(deltas.get() + 1),
                Sent::Snapshot => snapshots.set(snapshots.get() + 1),
                Sent::SameRows => {}
            }
        }
        Ok(())
    });
    outcome.unwrap_or_else(|failure| panic!("{failure}"));
    assert!(deltas.get() > snapshots.get(), "only {} deltas for {} snapshots", deltas.get(), snapshots.get());
}

/// The subscribers may read `n1`, but not `N1`.
#[test]
fn instances_are_removed_if_one_transaction_deletes_recreates_and_changes_their_node() {
    let step = |verb, address: &str| {
        TxnOperation::Node(verb, Box::new(Node { name: "N1".into(), address: address.into(), ..Node::default() }))
    };
    let txn = vec![
        step(CatalogVerb::Delete, "10.0.0.1"),
        step(CatalogVerb::Set, "10.0.0.2"),
        step(CatalogVerb::Set, "10.0.0.3"),
    ];
    let sent = play(upgrade::MESH, 1, vec![(Step::Apply(0, Box::new(Operation::Txn(txn))), 0)]);
    assert!(matches!(sent[1], Sent::Delta));
}
