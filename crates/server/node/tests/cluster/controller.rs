//! What the failover controller needs of a cluster: messages to the leader, and documents.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use bytes::Bytes;
use quorate_node::{Asker, Controller};
use quorate_protocol::message::{decode_reply, encode_request};
use quorate_protocol::{Body, BoxFuture, Caller, Consistency, Proposal, Refusal, Reply, Request};
use quorate_state::{DocumentChange, FORMAT_NEWEST, Operation, Response};

use crate::cluster::world::*;

const DENIED: &str = "Permission denied: only servers may ask this";

/// Answers with the number of its server, and never answers `hang`.
struct Numbered {
    server: u8,
    messages: AtomicUsize,
}

impl Controller for Numbered {
    fn answer(self: Arc<Self>, message: Bytes) -> BoxFuture<'static, Bytes> {
        Box::pin(async move {
            self.messages.fetch_add(1, Ordering::Relaxed);
            if message == "hang" {
                std::future::pending::<()>().await;
            }
            [&message[..], &[self.server]].concat().into()
        })
    }
}

/// A cluster in the newest format.
async fn start() -> World {
    let world = World::start().await;
    for server in SERVERS {
        let view = async || world.node(server).reads().view(&Caller::itself(), Consistency::Default).await;
        until("the format is active", async || view().await.is_ok_and(|view| view.format() == FORMAT_NEWEST)).await;
    }
    world
}

fn control(world: &World, server: u8) -> Arc<Numbered> {
    let controller = Arc::new(Numbered { server, messages: AtomicUsize::new(0) });
    world.node(server).leader().set_controller(Arc::<Numbered>::downgrade(&controller));
    controller
}

fn write_document(term: Option<u64>) -> Body {
    let change = DocumentChange { documents: vec![("a".into(), Some([1].into()))], ..DocumentChange::default() };
    Body::Propose(Proposal { operation: Operation::Documents(change.into()), term })
}

#[tokio::test(start_paused = true)]
async fn every_server_reaches_the_controller_of_the_current_leader() {
    let world = start().await;
    let [leader, follower, _] = world.roles();
    let refusal = world.node(follower).ask_controller(Bytes::new()).await.unwrap_err().to_string();
    assert!(refusal.starts_with("failover is not configured on the leader"), "{refusal}");
    let _controllers = SERVERS.map(|server| control(&world, server));
    for server in SERVERS {
        assert_eq!(world.node(server).ask_controller(vec![9].into()).await.unwrap(), vec![9, leader]);
    }
    world.kill(leader);
    let ask = async || world.node(follower).ask_controller(Bytes::new()).await;
    until("a new leader answers", async || ask().await.is_ok_and(|answer| answer[0] != leader)).await;
}

#[tokio::test(start_paused = true)]
async fn a_message_without_an_answer_ends_in_time_and_is_not_repeated() {
    let world = start().await;
    let [leader, follower, _] = world.roles();
    let controllers = SERVERS.map(|server| control(&world, server));
    let delivered = || controllers.iter().map(|it| it.messages.load(Ordering::Relaxed)).sum::<usize>();
    let (answer, took) = timed(world.node(follower).ask_controller("hang".into())).await;
    assert!(answer.unwrap_err().to_string().contains("did not answer within 5s"));
    assert_eq!((took.as_secs(), delivered()), (5, 1));

    let kill = async {
        until("it was delivered", async || delivered() == 2).await;
        world.kill(leader);
    };
    let (answer, ()) = tokio::join!(world.node(follower).ask_controller("hang".into()), kill);
    tokio::time::sleep(Duration::from_secs(10)).await;
    assert_eq!((answer.is_err(), delivered()), (true, 2));
}

#[tokio::test(start_paused = true)]
async fn only_servers_send_messages_or_change_documents_even_without_acls() {
    let world = start().await;
    let leader = world.leader();
    let controller = control(&world, leader);
    assert_eq!(world.node(CLIENTS[0]).ask_controller(Bytes::new()).await.unwrap_err().to_string(), DENIED);
    for body in [Body::Control(Bytes::new()), write_document(None)] {
        assert_eq!(world.serve(leader, body.clone()).await.unwrap_err().to_string(), DENIED);
        // A client agent that skips its own check.
        let forged = encode_request(&Request::by(Caller::itself(), body), FORMAT_NEWEST).unwrap();
        let reply = world.node(leader).serve_bytes(&forged, Asker::Client(ip(CLIENTS[0]))).await;
        assert_eq!(decode_reply(&reply).unwrap().unwrap_err().to_string(), DENIED);
    }
    assert_eq!(controller.messages.load(Ordering::Relaxed), 0);
}

#[tokio::test(start_paused = true)]
async fn documents_are_written_in_the_leaders_term_only_and_read_on_every_server() {
    let world = start().await;
    let leader = world.leader();
    let Ok(Reply::Status(status)) = world.serve(leader, Body::Status(quorate_protocol::StatusFreshness::Local)).await
    else {
        panic!("no status")
    };
    let propose = async |term| {
        world.node(leader).serve(Request::by(Caller::itself(), write_document(Some(term)))).await.reply().await
    };
    assert!(matches!(propose(status.term + 1).await, Err(Refusal::NotWritten(_))));
    assert!(matches!(propose(status.term).await, Ok(Reply::Written(Response::Flag(true)))));
    assert!(matches!(propose(status.term).await, Ok(Reply::Written(Response::Flag(false)))));
    let changed =
        world.node(leader).reads().view_now(&Caller::itself(), Consistency::Default).unwrap().documents_changed();
    for server in SERVERS {
        let view = world.node(server).reads().view(&Caller::itself(), Consistency::Default).await.unwrap();
        assert_eq!((view.documents().count(), view.documents_changed()), (1, changed));
    }
}
