//! What users can't take away from a client agent.

use std::time::Duration;

use futures_util::stream::{FuturesUnordered, StreamExt as _};
use quorate_base::Account;
use quorate_base::metrics::Registry;
use quorate_protocol::{Body, Consistency, Query, Refusal, Reply, Request};
use quorate_state::{Operation, Session, SessionId};

use crate::cluster::world::*;

const LONG: Duration = Duration::from_secs(300);

/// How many different blocking queries the programs on one host may have.
const WATCHES_MAX: usize = 8_192;

#[tokio::test(start_paused = true)]
async fn blocking_queries_leave_room_for_all_else() {
    const SURPLUS: usize = 8;
    let world = World::start_with(|config, _| {
        config.parked_max = 2 * WATCHES_MAX;
        config.watches_max = 2 * WATCHES_MAX;
        config.account = Account::new(512 << 20, &Registry::default());
    });
    let world = world.await;
    until("it can write", async || world.write(4, "started", "").await.is_ok()).await;
    // Otherwise the surplus could go to a different server.
    let [_, unreachable @ ..] = world.roles();
    world.cut(4, &unreachable);
    until("it has found the leader", async || world.write(4, "started", "").await.is_ok()).await;
    let node = Operation::Register(Box::new((*world.node(4).leader().registration()).clone()));
    world.propose(4, node.clone()).await;
    let id = SessionId::new(uuid::Uuid::from_u128(7)).unwrap();
    let session = Session { node: "n4".into(), node_checks: Some(Vec::new()), ..Session::new(id) };
    world.node(4).propose(Operation::SessionCreate(session)).await.unwrap();
    let key = |name: &str| now(Query::Key(name.into()), Consistency::Default);
    let seen = world.ask(4, key("started")).await.unwrap().answer.index;

    let as_user = async |ask| {
        let request = Request { client: Some(ip(200)), ..Request::local(Body::Ask(ask)) };
        world.node(4).serve(request).await.reply().await
    };
    let watches = (0..WATCHES_MAX + SURPLUS).map(|number| as_user(newer(key(&number.to_string()), seen, LONG)));
    let mut watches: FuturesUnordered<_> = watches.collect();
    let mut ended = Vec::new();
    let flood = async {
        while let Some(reply) = watches.next().await {
            ended.push(reply);
        }
    };
    let others = async {
        let waiting = || SERVERS.map(|server| world.waits_at(server)).iter().sum::<u64>() as usize;
        until("they wait", async || waiting() >= WATCHES_MAX).await;
        let (renewed, took) = timed(world.serve(4, Body::RenewSession(id))).await;
        assert!(matches!(renewed, Ok(Reply::Session(Some(_)))), "{renewed:?}");
        assert_eq!(took.as_secs(), 0);
        world.propose(4, node).await;
        as_user(key("started")).await.unwrap();
        let before = waiting();
        let own_watch = world.ask(4, newer(key("started"), seen, LONG));
        let write = async {
            until("the agent's own query waits", async || waiting() > before).await;
            world.write(4, "started", "again").await.unwrap();
        };
        assert!(tokio::join!(own_watch, write).0.unwrap().answer.index > seen);
    };
    tokio::select! {
        () = flood => panic!("no watch is left"),
        () = others => {}
    }
    assert_eq!(ended.len(), SURPLUS);
    assert!(ended.iter().all(|reply| matches!(reply, Err(Refusal::LinkBusy(_)))), "{ended:?}");
}
