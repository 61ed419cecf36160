//! Nodes that crash, fall silent, leave, or are blocked.

use std::io::ErrorKind;

use quorate_actor::remote::Block;
use tokio::time::Instant;

use crate::protoactor::*;

#[test]
fn a_node_that_is_not_there_fails_everything_and_is_dialled_again() {
    in_both_dialects(async |world, a, _b, dialect| {
        let (echo, mut events) = (a.at("protoactor://c:1", "echo"), a.events());
        let terminated = echo.pid().terminated();
        assert_eq!(ping(&echo).await, undelivered(SendError::Unreachable));
        assert_eq!(terminated.await, Reason::Unreachable);
        assert!(matches!(events.expect().await, PeerEvent::Unreachable { kind: ErrorKind::ConnectionRefused, .. }));
        let _c = Node::start(world.node("c:1"), Some(dialect)).await;
        assert_eq!(ping(&echo).await.unwrap(), "ping");
    });
}

#[test]
fn a_crash_ends_asks_and_watches_and_the_next_start_may_speak_another_dialect() {
    in_both_dialects(async |world, a, b, dialect| {
        let mut receiver = b.probe("receiver");
        let spawned = a.remote.spawn_named(B, "echo", "spawned").await.unwrap();
        let (terminated, ask) = (spawned.pid().terminated(), ping(&a.at(B, "receiver")));
        let _unanswered = receiver.expect().await;
        world.crash("b:1");
        assert_eq!(ask.await, undelivered(SendError::ConnectionLost));
        assert_eq!(terminated.await, Reason::Unreachable);
        testkit::settle().await;

        let other = if dialect == Dialect::Old { Dialect::New } else { Dialect::Old };
        let b = Node::start(world.node("b:1"), Some(other)).await;
        b.remote.system().spawn_named("spawned", Props::new(|| Echo)).unwrap();
        assert_eq!(ping(&a.at(B, "spawned")).await.unwrap(), "ping");
        assert_eq!(a.wire.dialect_of(B), Some(other));
        // This address belongs to the earlier start.
        assert_eq!(ping(&spawned).await, undelivered(SendError::Stopped));
        assert_eq!(spawned.pid().terminated().await, Reason::NotFound);
    });
}

#[test]
fn an_answer_never_reaches_a_later_start_of_the_asker() {
    in_both_dialects(async |world, a, b, dialect| {
        let (mut receiver, mut dead_letters) = (a.probe("receiver"), a.dead_letters());
        let _ask = ping(&b.at(A, "receiver"));
        let Note::Echo(_, reply) = receiver.expect().await else { panic!("expected a request") };
        world.crash("b:1");
        testkit::settle().await;
        let _b = Node::start(world.node("b:1"), Some(dialect)).await;
        reply.send("late".into());
        assert_eq!(dead_letters.expect().await.1, SendError::Stopped);
    });
}

#[test]
fn silence_is_noticed_and_an_idle_connection_is_not_taken_for_it() {
    in_both_dialects(async |world, a, _b, _| {
        let echo = a.at(B, "echo");
        let mut terminated = std::pin::pin!(echo.pid().terminated());
        assert!(tokio::time::timeout(600 * SECOND, &mut terminated).await.is_err());
        world.silence();
        let since = Instant::now();
        assert_eq!(terminated.await, Reason::Unreachable);
        assert!(since.elapsed() <= a.remote.settings().peer_timeout + 2 * SECOND);
        testkit::advance(10 * SECOND).await;
        world.heal();
        assert_eq!(ping(&echo).await.unwrap(), "ping");
    });
}

#[test]
fn a_shutdown_sends_what_is_queued_and_fires_the_watches() {
    in_both_dialects(async |_, a, b, _| {
        let mut receiver = b.probe("receiver");
        let terminated = b.at(A, "echo").pid().terminated();
        ping(&b.at(A, "echo")).await.unwrap();
        (0..100).for_each(|number| a.at(B, "receiver").try_tell(Note::Number(number)).unwrap());
        let since = Instant::now();
        a.remote.shutdown().await;
        assert!(since.elapsed() < a.remote.settings().shutdown_timeout);
        assert_eq!(receiver.expect_many(100).await.len(), 100);
        assert_eq!(terminated.await, Reason::Unreachable);
        assert_eq!(a.remote.statistics().in_doubt, 0);
        assert_eq!(ping(&a.at(B, "echo")).await, undelivered(SendError::Unreachable));
    });
}

#[test]
fn a_node_that_cannot_call_back_needs_its_dialect_set() {
    in_both_dialects(async |world, _a, b, dialect| {
        let mut receiver = b.probe("receiver");
        let learning = Node::start(world.node("c:1").advertise("hidden:1"), None).await;
        let mut dead_letters = learning.dead_letters();
        learning.at(B, "receiver").tell(Note::Number(1)).await.unwrap();
        assert_eq!(dead_letters.expect().await, (format!("{B}/receiver"), SendError::Unreachable));
        let set = Node::start(world.node("d:1").advertise("hidden:2"), Some(dialect)).await;
        set.at(B, "receiver").tell(Note::Number(2)).await.unwrap();
        assert!(matches!(receiver.expect().await, Note::Number(2)));
    });
}

#[test]
fn a_block_cuts_both_directions_until_it_ends() {
    in_both_dialects(async |_, a, b, _| {
        let (ours, theirs) = (a.at(B, "echo").pid().terminated(), b.at(A, "echo").pid().terminated());
        ping(&a.at(B, "echo")).await.unwrap();
        let mut events = b.events();
        a.remote.block(Block::new(B, "floods", 60 * SECOND));
        assert_eq!((ours.await, theirs.await), (Reason::Unreachable, Reason::Unreachable));
        testkit::settle().await;
        assert_eq!(ping(&a.at(B, "echo")).await, undelivered(SendError::Unreachable));
        assert_eq!(ping(&b.at(A, "echo")).await, undelivered(SendError::Unreachable));
        events.expect_matching(|event| matches!(event, PeerEvent::BlockedBy { node, .. } if node == A)).await;
        testkit::advance(60 * SECOND).await;
        assert_eq!(ping(&b.at(A, "echo")).await.unwrap(), "ping");
    });
}

#[test]
fn a_block_list_spreads_and_spares_the_next_start() {
    in_both_dialects(async |world, a, b, dialect| {
        let c = Node::start(world.node("c:1"), Some(dialect)).await;
        ping(&a.at(B, "echo")).await.unwrap();
        ping(&c.at(B, "echo")).await.unwrap();
        a.remote.block(Block::new(B, "floods", 60 * SECOND));
        ping(&a.at("protoactor://c:1", "echo")).await.unwrap();
        assert_eq!(c.remote.blocks()[0].reason, format!("it is on the block list of {A}"));
        assert_eq!(ping(&c.at(B, "echo")).await, undelivered(SendError::Unreachable));
        b.remote.shutdown().await;
        let _b = Node::start(world.node("b:1"), Some(dialect)).await;
        assert_eq!(ping(&c.at(B, "echo")).await.unwrap(), "ping");
    });
}
