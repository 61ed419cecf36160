//! Gossip between real members.

use quorate_actor::cluster::gossip::Gossip;
use quorate_actor::cluster::providers::Test;

use crate::membership::node::{Node, free_address, in_time, until_cluster_of};

#[tokio::test]
async fn values_spread_and_consensus_needs_all_members() {
    let (provider, mut nodes, mut members) = (Test::new(), Vec::new(), Vec::new());
    for index in 0..3 {
        nodes.push(Node::start(&free_address()).await);
        members.push(nodes[index].join(provider.clone()).await);
    }
    until_cluster_of(&members.iter().collect::<Vec<_>>()).await;
    let [a, b, c] = [0, 1, 2].map(|index| Gossip::start(&members[index]).unwrap());

    let mut schemas = a.watch::<u32>("schema");
    b.insert("schema", &2).unwrap();
    assert_eq!(*in_time(schemas.changed()).await, [(members[1].me().id, 2)].into());
    assert_eq!(a.get(&members[1].me().id, "schema"), Some(2));
    assert_eq!(a.get::<String>(&members[1].me().id, "schema"), None);

    a.insert("schema", &2).unwrap();
    assert_eq!(a.agreed::<u32>("schema"), None);
    c.insert("schema", &1).unwrap();
    while in_time(schemas.changed()).await.len() < 3 {}
    assert_eq!(a.agreed::<u32>("schema"), None);

    members[2].leave().await.unwrap();
    assert_eq!(in_time(a.consensus::<u32>("schema")).await, 2);
    assert_eq!(in_time(b.consensus::<u32>("schema")).await, 2);

    drop(b);
    let b = Gossip::start(&members[1]).unwrap();
    b.insert("schema", &3).unwrap();
    while in_time(schemas.changed()).await.get(&members[1].me().id) != Some(&3) {}
}
