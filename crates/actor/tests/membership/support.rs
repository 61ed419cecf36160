//! Support nodes, and the static list that is made of them.

use quorate_actor::cluster::membership::{Membership, Provider, Settings, View};
use quorate_actor::cluster::providers::{Static, Support, SupportNode};
use quorate_actor::remote::Remote;
use tokio::runtime::Handle;
use tokio::time::Instant;

use crate::membership::node::{Node, free_address, until, until_cluster_of};
use crate::membership::story;

async fn support_node(address: &str, all: &[String]) -> (Support, Node) {
    let node = Node::start(address).await;
    (SupportNode::new(all).serve(&node.remote).unwrap(), node)
}

#[tokio::test]
async fn the_story_with_one_support_node() {
    let all = [free_address()];
    let _support = support_node(&all[0], &all).await;
    story::run(&[(); 3].map(|()| free_address()), || SupportNode::new(&all)).await;
}

#[tokio::test]
async fn the_story_with_a_static_list() {
    let all = [(); 3].map(|()| free_address());
    story::run(&all, || Static::new(&all)).await;
}

#[tokio::test]
async fn members_go_on_without_the_support_node_and_give_it_their_view_when_it_is_back() {
    let all = [free_address()];
    let support = support_node(&all[0], &all).await;
    let (first, second) = (Node::start(&free_address()).await, Node::start(&free_address()).await);
    let (a, b) = (first.join(SupportNode::new(&all)).await, second.join(SupportNode::new(&all)).await);
    let before = until_cluster_of(&[&a, &b]).await;

    drop(support);
    // No read can give a lease that ends this late.
    let late = Instant::now() + a.lease() * 3 / 2;
    until(&a, |standing| standing.lease_until > late).await;

    let _support = support_node(&all[0], &all).await;
    let third = Node::start(&free_address()).await;
    let c = third.join(SupportNode::new(&all)).await;
    let after = c.view();
    assert!(after.number > before.number && after.epoch > before.epoch);
    assert!(before.members.iter().all(|member| after.members.contains(member)), "{after:#?}");
    until_cluster_of(&[&a, &b, &c]).await;
}

#[tokio::test]
async fn a_member_with_a_runtime_of_its_own_stays_while_its_actors_occupy_every_thread() {
    let all = [free_address()];
    let _support = support_node(&all[0], &all).await;
    let (first, actors) = (Node::start(&free_address()).await, Node::start(&free_address()).await);
    let busy = Remote::builder(actors.remote.system()).runtime(Handle::current()).start().await.unwrap();
    let a = first.join(SupportNode::new(&all)).await;
    let b = Membership::start(busy, SupportNode::new(&all), Settings::default(), Vec::new()).await.unwrap();
    let before = until_cluster_of(&[&a, &b]).await;

    let _frozen = actors.freeze();
    let late = Instant::now() + b.lease() * 3;
    assert_eq!(until(&b, |standing| standing.lease_until > late).await.view.members, before.members);
}

#[tokio::test]
async fn either_of_two_support_nodes_may_be_down() {
    let all = [free_address(), free_address()];
    let early = support_node(&all[0], &all).await;
    let (first, second) = (Node::start(&free_address()).await, Node::start(&free_address()).await);
    let a = first.join(SupportNode::new(&all)).await;

    let _late = support_node(&all[1], &all).await;
    drop(early);
    let b = second.join(SupportNode::new(&all)).await;
    until_cluster_of(&[&a, &b]).await;
}

#[tokio::test]
async fn two_support_nodes_that_remember_nothing_do_not_outvote_a_slower_one_that_has_the_view() {
    let all = [(); 3].map(|()| free_address());
    let (old, new, reader) =
        (support_node(&all[0], &all).await, support_node(&all[1], &all).await, Node::start(&all[2]).await);
    let attached = |nodes: &[String], node: &Node| {
        let mut provider = SupportNode::new(nodes);
        provider.attach(&node.remote).unwrap();
        provider
    };
    attached(&all[..1], &new.1).swap(0, View { number: 7, ..View::default() }).await.unwrap();
    // The reader is now connected to the new one, but still has to dial the old one.
    attached(&all[1..2], &reader).read().await.unwrap();

    assert_eq!(attached(&all, &reader).read().await.unwrap().view.number, 7);
    drop(old);
}

#[tokio::test]
async fn epochs_grow_when_the_whole_cluster_restarts() {
    let (all, mut epochs) = ([free_address()], Vec::new());
    for _ in 0..2 {
        let node = Node::start(&all[0]).await;
        epochs.push(node.join(SupportNode::new(&all)).await.view().epoch);
    }
    assert!(epochs[0] < epochs[1]);
}

#[tokio::test]
async fn a_node_that_is_not_on_the_static_list_cannot_join() {
    let node = Node::start(&free_address()).await;
    let error = node.try_join(Static::new(["10.0.0.1:1"]), Settings::default()).await.unwrap_err();
    assert!(error.to_string().ends_with(r#"which is not one of {"10.0.0.1:1"}"#), "{error}");
}
