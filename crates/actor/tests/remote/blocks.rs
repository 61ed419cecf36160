//! Nodes that are kept out for a time.

use quorate_actor::Reason;
use quorate_actor::remote::Block;

use crate::remote::*;

async fn next_block(events: &mut Probe<PeerEvent>) -> (String, Duration) {
    loop {
        if let PeerEvent::BlockedBy { reason, remaining, .. } = events.expect().await {
            return (reason, remaining);
        }
    }
}

#[test]
fn a_blocked_node_is_told_why_and_is_welcome_when_the_time_is_up() {
    with_two_nodes(async |_, a, b| {
        let (mut events, echo) = (events(&a), echo_on(&a, "b:1"));
        let ended = echo.pid().terminated();
        ping(&echo).await.unwrap();

        b.block(Block::new("a:1", "too loud", 60 * SECOND));
        assert_eq!(next_block(&mut events).await, ("too loud".into(), 60 * SECOND));
        assert_eq!(ended.await, Reason::Unreachable);
        assert_eq!(ping(&echo_on(&b, "a:1")).await, Err(SendError::Unreachable.into()));

        testkit::advance(20 * SECOND).await;
        assert_eq!(ping(&echo).await, Err(SendError::Unreachable.into()));
        assert_eq!(next_block(&mut events).await, ("too loud".into(), 40 * SECOND));
        assert_eq!(b.blocks()[0].node, "a:1");

        testkit::advance(40 * SECOND).await;
        assert_eq!(b.blocks(), []);
        ping(&echo).await.unwrap();
    });
}

#[test]
fn a_block_can_be_cleared() {
    with_two_nodes(async |_, a, b| {
        b.block(Block::new("a:1", "by mistake", Duration::MAX));
        assert!(ping(&echo_on(&a, "b:1")).await.is_err());
        assert!(b.unblock("a:1"));
        assert!(!b.unblock("a:1"));
        ping(&echo_on(&a, "b:1")).await.unwrap();
    });
}

#[test]
fn a_block_of_one_incarnation_lets_the_next_one_in() {
    with_two_nodes(async |world, a, b| {
        b.block(Block::new("a:1", "evicted", 60 * SECOND).of_incarnation(a.incarnation()));
        assert_eq!(ping(&echo_on(&b, "a:1")).await, Err(SendError::Unreachable.into()));
        testkit::settle().await;
        assert_eq!(ping(&echo_on(&a, "b:1")).await, Err(SendError::Unreachable.into()));
        world.crash("a:1");
        let a = start(world.node("a:1")).await;
        ping(&echo_on(&a, "b:1")).await.unwrap();
    });
}
