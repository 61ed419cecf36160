//! Who votes and who leads, during stalls and upgrades.

use std::time::Duration;

use quorate_protocol::{Body, Govern, NodeId};
use tokio::time::sleep;

use crate::cluster::world::*;

#[tokio::test(start_paused = true)]
async fn a_transfer_of_leadership_outlasts_a_stall() {
    let world = World::start().await;
    for (is_chosen, stall_ms) in [(false, 400), (false, 2_000), (true, 5_000)] {
        sleep(Duration::from_secs(1)).await;
        let [leader, successor, other] = world.roles();
        let stalled = if is_chosen { vec![successor] } else { vec![successor, other] };
        stalled.iter().for_each(|server| world.freeze(*server));
        let thaw = async {
            sleep(Duration::from_millis(stall_ms)).await;
            stalled.iter().for_each(|server| world.thaw(*server));
        };
        let to = is_chosen.then(|| NodeId::from_u128(successor.into()));
        let (reply, ()) = tokio::join!(world.serve(leader, Body::Govern(Govern::TransferLeadership(to))), thaw);
        reply.unwrap();
        assert!(stalled.contains(&world.leader()), "after {stall_ms} ms");
    }
}

#[tokio::test(start_paused = true)]
async fn a_leader_that_is_a_read_replica_hands_over_and_loses_its_vote() {
    let mut world = World::start().await;
    let [leader, replica, _] = world.roles();
    let id = NodeId::from_u128(replica.into());
    world.restart(replica, |_, others| others.is_read_replica = true).await;
    world.serve(leader, Body::Govern(Govern::TransferLeadership(Some(id)))).await.unwrap();
    world.add_server(leader).await;
    until("only the others vote", async || {
        let servers = world.node(replica).status().servers;
        servers.len() == 4 && servers.iter().all(|server| server.voter == (server.id != id))
    })
    .await;
    world.write(replica, "a", "1").await.unwrap();
}
