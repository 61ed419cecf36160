//! The story that every provider must get through.

use std::time::Duration;

use quorate_actor::cluster::gossip::Gossip;
use quorate_actor::cluster::membership::{Evicted, Membership, Provider, Reason, Settings, TopologyChanged};
use tokio::time::Instant;

use crate::membership::node::{Node, in_time, until, until_cluster_of};

/// Three members join at these addresses. One is killed and restarts, one is frozen and returns, and one leaves.
pub(crate) async fn run<P: Provider>(addresses: &[String; 3], provider: impl Fn() -> P) {
    // Blocks end only when the story ends them.
    let settings = Settings { block: Duration::from_secs(3600), ..Settings::default() };
    let join = async |node: &Node| node.try_join(provider(), settings).await.unwrap();
    let [first, second, third] = addresses.each_ref().map(|address| Node::start(address));
    let (first, second, third) = tokio::join!(first, second, third);
    let changes = first.record::<TopologyChanged>();
    let (a, b, c) = tokio::join!(join(&first), join(&second), join(&third));
    let formed = until_cluster_of(&[&a, &b, &c]).await;
    assert_eq!((formed.number, formed.last_eviction), (3, 0));
    assert!(formed.members.iter().all(|member| member.kinds == ["account", "cart"]));

    // By the time that gossip has gone round, so have the first heartbeats.
    let gossips = [&a, &b, &c].map(|member| Gossip::start(member).unwrap());
    gossips.iter().for_each(|gossip| gossip.insert("epoch", &formed.epoch).unwrap());
    for gossip in &gossips {
        assert_eq!(in_time(gossip.consensus::<u64>("epoch")).await, formed.epoch);
    }

    let killed = c.me().id;
    kill(third, c, [&a, &b]).await;
    let third = Node::start(&addresses[2]).await;
    let c = join(&third).await;
    let restarted = until_cluster_of(&[&a, &b, &c]).await;
    assert!(c.me().id != killed && restarted.epoch > formed.epoch);

    let frozen = b.me().id;
    freeze(&second, &b, [&a, &c]).await;
    leave(&b, [&a, &c]).await;

    let changes = changes.events();
    let left: Vec<_> = changes.iter().flat_map(|change| &change.left).map(|member| member.id.clone()).collect();
    assert_eq!(left[..2], [killed, frozen]);
    assert_eq!(changes.iter().map(|change| change.joined.len()).sum::<usize>(), 5);
}

async fn kill(node: Node, member: Membership, others: [&Membership; 2]) {
    let (id, killed_at) = (member.me().id, Instant::now());
    drop(node);
    let view = until_cluster_of(&others).await;
    assert!(killed_at.elapsed() < Duration::from_secs(2), "noticed after {:?}", killed_at.elapsed());
    println!("the kill was noticed after {:?}", killed_at.elapsed());
    assert_eq!(view.last_eviction, view.number);
    assert_eq!(view.eviction(&id).unwrap().reason, Reason::Refused);
}

async fn freeze(node: &Node, member: &Membership, others: [&Membership; 2]) {
    let (id, ids, evictions) = (member.me().id, others.map(|other| other.me().id), node.record::<Evicted>());
    let (frozen, frozen_at) = (node.freeze(), Instant::now());
    until_cluster_of(&others).await;
    println!("the freeze was noticed after {:?}", frozen_at.elapsed());
    assert!(member.standing().borrow().lease_until < Instant::now() + member.lease());
    drop(frozen);

    let out = until(member, |standing| standing.me.id != id).await;
    assert!(!out.has_lease());
    assert!(others[0].blocks().iter().any(|block| block.id == id && block.node == out.me.node));
    others[0].unblock(&id).await.unwrap();
    assert!(others[0].blocks().iter().all(|block| block.id != id));
    until_cluster_of(&[others[0], others[1], member]).await;
    assert_eq!(evictions.events(), [Evicted { id, reason: Reason::Silent }]);
    assert_eq!(others.map(|other| other.me().id), ids);
}

async fn leave(member: &Membership, others: [&Membership; 2]) {
    let (id, last_eviction) = (member.me().id, member.view().last_eviction);
    member.begin_leave().await.unwrap();
    until(others[0], |standing| standing.view.member(&id).is_some_and(|member| member.is_leaving)).await;
    assert!(member.standing().borrow().has_lease());
    member.leave().await.unwrap();
    assert!(!member.standing().borrow().has_lease());
    assert_eq!(until_cluster_of(&others).await.last_eviction, last_eviction);
}
