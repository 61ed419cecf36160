//! Two datacenters: `dc1` has the three servers and client agent 4, and machine 5 is the only server of `far`.

use std::time::Duration;

use futures_util::future::join_all;
use quorate_node::{Config, Joining, WanConfig};
use quorate_peer::{Call, Endpoint, Identity, Role, Target};
use quorate_protocol::{Ask, Body, Caller, Consistency, NodeId, Proposal, Query, Refusal, Reply, Request, message};
use quorate_state::{FORMAT_NEWEST, Operation};
use tokio::time::Instant;

use super::world::{SERVERS, World, cluster, config, ip, newer, now, timed, until};

pub(super) const CLIENT: u8 = 4;
pub(super) const FAR: u8 = 5;

async fn federation() -> World {
    federation_with(|_| ()).await
}

pub(super) async fn federation_with(change: fn(&mut Config)) -> World {
    let world = World::start_with(|own, others| {
        change(own);
        if others.bind.ip() == ip(FAR) {
            (own.consensus, own.datacenter) = (config(1, own.metrics.clone()).consensus, "far".into());
            (others.expected, others.retry_join.addresses) = (1, Vec::new());
        }
        let gossip = quorate_gossip::Settings::new("", (others.bind.ip(), 8302).into());
        let join = Joining { addresses: [1, FAR].map(|it| ip(it).to_string()).into(), ..others.retry_join.clone() };
        others.wan =
            Some(WanConfig { gossip, is_allowed: others.is_allowed.clone(), join, extension: None, source: None });
    })
    .await;
    for (node, datacenter) in [(1, "far"), (2, "far"), (3, "far"), (CLIENT, "far"), (FAR, "dc1")] {
        until("they have met", async || ask(&world, node, datacenter, key()).await.is_ok()).await;
    }
    world
}

fn key() -> Ask {
    now(Query::Key("key".into()), Consistency::Default)
}

/// The index of the answer.
async fn ask(world: &World, node: u8, datacenter: &str, ask: Ask) -> Result<u64, Refusal> {
    match world.node(node).serve(Request::local(Body::Ask(ask)).to(datacenter)).await.reply().await? {
        Reply::Answered(answered) => Ok(answered.answer.index),
        other => panic!("{other:?}"),
    }
}

#[tokio::test(start_paused = true)]
async fn no_read_fails_whichever_remote_server_dies_or_freezes() {
    for (server, fail) in SERVERS.into_iter().flat_map(|it| [World::kill, World::freeze].map(|fail| (it, fail))) {
        let world = federation().await;
        fail(&world, server);
        for _ in 0..20 {
            assert_eq!(ask(&world, FAR, "dc1", key()).await, Ok(1), "server {server}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_datacenter_that_is_cut_off_fails_fast_and_costs_local_clients_nothing() {
    let world = federation().await;
    world.cut(FAR, &SERVERS);
    for limit_ms in [3_500, 20] {
        let (refusal, time) = timed(ask(&world, CLIENT, "far", key())).await;
        assert!(refusal.unwrap_err().to_string().starts_with("Remote DC has no server currently reachable"));
        assert!(time < Duration::from_millis(limit_ms), "{time:?}");
        let view = world.node(CLIENT).reads().view_now(&Caller::anonymous(), Consistency::STALE).expect("a view");
        assert!(view.freshness().known_leader);
    }
    world.mend();
    until("the link is back", async || ask(&world, CLIENT, "far", key()).await.is_ok()).await;
}

#[tokio::test(start_paused = true)]
async fn a_link_refuses_requests_beyond_its_budget() {
    let world = federation().await;
    let answers = join_all((0..1_030).map(|_| ask(&world, 1, "far", key()))).await;
    assert_eq!(answers.iter().filter(|it| it.is_ok()).count(), 1_024);
    assert!(answers.iter().all(|it| matches!(it, Ok(_) | Err(Refusal::LinkBusy(_)))));
}

#[tokio::test(start_paused = true)]
async fn identical_waits_share_one_across_the_link() {
    let world = federation().await;
    let waits = join_all((0..10).map(|_| ask(&world, 1, "far", newer(key(), 1, Duration::from_secs(60)))));
    let write = async {
        until("it is parked", async || world.waits_at(FAR) > 0).await;
        ask(&world, 1, "far", key()).await.expect("this went behind all of them");
        assert_eq!(world.waits_at(FAR), 1);
        world.write(FAR, "key", "new").await.expect("it is written");
    };
    let (indices, ()) = tokio::join!(waits, write);
    assert!(indices.iter().all(|index| matches!(index, Ok(2..))), "{indices:?}");
}

#[tokio::test(start_paused = true)]
async fn a_remote_server_may_do_no_more_than_a_client() {
    const KINDS: [u8; 3] = [1, 2, 4];
    let world = federation().await;
    let host = world.bare_host(9);
    let leader = world.leader();
    // It has the id of a local server and of the local cluster.
    let id = NodeId::from_u128(1);
    let identity = Identity { id, name: "n1".into(), datacenter: "far".into(), role: Role::Server, cluster: Some(id) };
    let endpoint =
        Endpoint::new(host.clone(), identity, cluster(&host, 9).tls, &Default::default()).for_datacenter("dc1");
    let target = Target { id: world.node(leader).id(), name: None, address: format!("{}:8300", ip(leader)) };
    let call = async |kind, request: &Request| {
        let request = message::encode_request(request, FORMAT_NEWEST).expect("it is short");
        endpoint
            .call(&target, Call { kind, is_urgent: false, deadline: Instant::now() + Duration::from_secs(5), request })
            .await
    };
    let [consensus, request, bootstrap] = KINDS;
    let reap = Request::by(Caller::itself(), Body::Propose(Proposal { operation: Operation::Reap(1), term: None }));
    for kind in [consensus, bootstrap] {
        assert_eq!(call(kind, &reap).await.unwrap_err().to_string(), "only servers of this datacenter may ask this");
    }
    let relayed = Request::local(Body::Ask(key())).to("far");
    for (asked, refusal) in [(reap, Refusal::denied("only servers may ask this")), (relayed, Refusal::NoPath)] {
        let reply = message::decode_reply(&call(request, &asked).await.expect("an answer")).expect("a reply");
        assert_eq!(reply.unwrap_err(), refusal);
    }
}
