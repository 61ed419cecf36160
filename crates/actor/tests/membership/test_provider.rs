//! The test provider, and what doesn't depend on the provider.

use std::time::Duration;

use quorate_actor::cluster::membership::{Evicted, Reason, Settings};
use quorate_actor::cluster::providers::Test;

use crate::membership::node::{Node, free_address, until, until_cluster_of};
use crate::membership::story;

#[tokio::test]
async fn the_story() {
    let provider = Test::new();
    story::run(&[(); 3].map(|()| free_address()), || provider.clone()).await;
}

#[tokio::test]
async fn a_member_that_is_cut_off_has_lost_its_lease_when_it_is_evicted_and_returns_by_itself() {
    let (provider, settings) = (Test::new(), Settings { block: Duration::from_millis(200), ..Settings::default() });
    let (first, second) = (Node::start(&free_address()).await, Node::start(&free_address()).await);
    let a = first.try_join(provider.clone(), settings).await.unwrap();
    let b = second.try_join(provider.clone(), settings).await.unwrap();
    until_cluster_of(&[&a, &b]).await;
    let (me, evictions) = (b.me(), second.record::<Evicted>());

    provider.cut_off(&me.node);
    until_cluster_of(&[&a]).await;
    assert!(!b.standing().borrow().has_lease());
    provider.reconnect(&me.node);
    until(&b, |standing| standing.has_lease() && standing.me.id != me.id).await;
    assert_eq!(evictions.events(), [Evicted { id: me.id, reason: Reason::NoLease }]);
}

#[tokio::test]
async fn a_failed_start_says_why_and_can_be_repeated() {
    let (provider, node) = (Test::new(), Node::start(&free_address()).await);
    let error = async |settings| node.try_join(provider.clone(), settings).await.unwrap_err().to_string();
    assert_eq!(
        error(Settings { lease: Duration::ZERO, ..Settings::default() }).await,
        "can't start membership: lease is 0ns, but must be between 50ms and 86400s"
    );
    provider.cut_off(node.remote.node());
    let error = error(Settings { join_timeout: Duration::from_millis(100), ..Settings::default() }).await;
    assert!(
        error.starts_with("could not join the cluster within 100ms: can't announce this member: the test"),
        "{error}"
    );

    provider.reconnect(node.remote.node());
    let _member = node.join(provider.clone()).await;
    let error = node.try_join(provider, Settings::default()).await.unwrap_err();
    assert_eq!(error.to_string(), "can't start membership: the node is already in a cluster");
}

#[tokio::test]
async fn a_node_that_has_left_can_join_again_while_its_old_membership_is_kept() {
    let (provider, node) = (Test::new(), Node::start(&free_address()).await);
    let old = node.join(provider.clone()).await;
    old.leave().await.unwrap();
    let new = node.join(provider.clone()).await;
    assert_eq!(new.view().members, [new.me()]);

    drop(old);
    let error = node.try_join(provider, Settings::default()).await.unwrap_err();
    assert_eq!(error.to_string(), "can't start membership: the node is already in a cluster");
}
