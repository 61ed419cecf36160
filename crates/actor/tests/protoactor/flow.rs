//! Slow receivers and large messages.

use quorate_actor::{Mailbox, Overflow};
use tokio::sync::mpsc;
use tokio::time::timeout;

use crate::protoactor::*;

/// Handles a message only when the test reads one.
struct Slow(mpsc::Sender<Note>);

impl Actor for Slow {
    type Message = Note;

    async fn receive(&mut self, _: &mut Context<Self>, note: Note) -> Result<(), Failure> {
        Ok(self.0.send(note).await?)
    }
}

pub(crate) fn slow(node: &Node) -> mpsc::Receiver<Note> {
    let (sender, receiver) = mpsc::channel(1);
    let props = Props::new(move || Slow(sender.clone())).mailbox(Mailbox::bounded(4, Overflow::Wait));
    node.remote.system().spawn_named("slow", props).unwrap();
    receiver
}

#[test]
fn a_full_mailbox_holds_up_only_its_own_messages_and_keeps_their_order() {
    in_both_dialects(async |_, a, b, _| {
        let mut handled = slow(&b);
        for number in 0..1_000 {
            a.at(B, "slow").tell(Note::Number(number)).await.unwrap();
        }
        assert_eq!(ping(&a.at(B, "echo")).await.unwrap(), "ping");
        for expected in 0..1_000 {
            assert!(matches!(handled.recv().await, Some(Note::Number(number)) if number == expected));
        }
    });
}

#[test]
fn a_stuck_actor_stops_its_sender_and_nothing_is_lost() {
    const BYTES: usize = 100_000;
    in_both_dialects(async |_, a, b, _| {
        let (mut handled, address) = (slow(&b), a.at(B, "slow"));
        let mut sent = 0;
        // Longer than the time after which a silent peer is given up.
        while let Ok(outcome) = timeout(60 * SECOND, address.tell(Note::Bytes(vec![1; BYTES]))).await {
            outcome.unwrap();
            sent += 1;
            assert!(sent * BYTES < b.remote.settings().parked_bytes_max + (4 << 20));
        }
        assert_eq!(address.try_tell(Note::Bytes(vec![1; BYTES])), Err(SendError::Full));
        for _ in 0..sent {
            handled.recv().await.unwrap();
        }
        assert_eq!(ping(&a.at(B, "echo")).await.unwrap(), "ping");
        // The two that were given up.
        assert_eq!((a.count_dead_letters(), b.count_dead_letters()), (2, 0));
    });
}

#[test]
fn the_end_of_a_paused_stream_is_noticed() {
    in_both_dialects(async |world, a, b, _| {
        let (_handled, address) = (slow(&b), a.at(B, "slow"));
        let terminated = b.at(A, "echo").pid().terminated();
        while timeout(SECOND, address.tell(Note::Bytes(vec![1; 100_000]))).await.is_ok() {}
        world.cut();
        assert_eq!(timeout(60 * SECOND, terminated).await, Ok(Reason::Unreachable));
        testkit::advance(60 * SECOND).await;
        assert!(b.count_dead_letters() > 0);
    });
}

#[test]
fn what_is_parked_when_a_stream_ends_is_counted() {
    in_both_dialects(async |world, a, b, _| {
        let mut handled = slow(&b);
        (0..100).for_each(|number| a.at(B, "slow").try_tell(Note::Number(number)).unwrap());
        ping(&a.at(B, "echo")).await.unwrap();
        world.cut();
        testkit::advance(60 * SECOND).await;
        let mut count = 0;
        while timeout(SECOND, handled.recv()).await.is_ok() {
            count += 1;
        }
        assert!(count < 100);
        assert_eq!(count + b.count_dead_letters(), 100);
    });
}

#[test]
fn a_message_that_grpc_would_refuse_is_not_sent() {
    in_both_dialects(async |world, _a, b, _| {
        let settings = quorate_actor::remote::Settings { message_bytes_max: 8 << 20, ..Default::default() };
        let (c, mut receiver) = (Node::start(world.node("c:1").settings(settings), None).await, b.probe("receiver"));
        assert_eq!(c.at(B, "receiver").tell(Note::Bytes(vec![1; 4 << 20])).await, Err(SendError::TooLarge));
        c.at(B, "receiver").tell(Note::Bytes(vec![1; 4_000_000])).await.unwrap();
        assert!(matches!(receiver.expect().await, Note::Bytes(bytes) if bytes.len() == 4_000_000));
    });
}

#[test]
fn a_delivery_that_panics_while_it_waits_harms_only_its_message() {
    in_both_dialects(async |_, a, b, _| {
        let panics = |_: &_, _| quorate_actor::Delivery::pending(async { panic!("on purpose") });
        let _serving = b.remote.serve("service", panics).unwrap();
        let (mut dead_letters, mut terminated) = (b.dead_letters(), Box::pin(a.at(B, "echo").pid().terminated()));
        a.at(B, "service").tell(Note::Number(1)).await.unwrap();
        assert_eq!(dead_letters.expect().await, ("service".into(), SendError::Refused));
        assert!(timeout(60 * SECOND, &mut terminated).await.is_err());
    });
}

#[test]
fn terminated_follows_the_messages_that_are_parked_for_its_watcher() {
    in_both_dialects(async |_, a, b, _| {
        let mut report = crate::remote::order::tally_of::<Note>(&b.remote, "busy", b.at(A, "echo").pid()).await;
        testkit::advance(SECOND).await;
        (0..200).for_each(|number| a.at(B, "busy").try_tell(Note::Number(number)).unwrap());
        a.remote.system().shutdown().await;
        assert_eq!(report.expect().await, 200);
    });
}
