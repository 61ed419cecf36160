//! The event stream, dead letters, throttles and metrics.

use std::sync::{Arc, Mutex};

use quorate_actor::testkit::{Probe, advance};
use quorate_actor::{DeadLetter, Envelope, SendError, Throttle};

use crate::kernel::stage::Order::{Fail, Note};
use crate::kernel::stage::{SECOND, give, hold, play};

#[test]
fn subscribers_get_their_type_and_what_their_predicate_accepts() {
    play(async |stage| {
        let (events, a) = (stage.system.events(), stage.puppet("a").await);
        let writes = |name: &'static str| {
            let log = stage.log.clone();
            move |number: &u32| log.write(format!("{name} {number}"))
        };
        let all = events.subscribe(writes("all"));
        let _even = events.subscribe_if(|number| number % 2 == 0, writes("even"));
        let _large = a.subscribe(|number: &u32| (*number > 2).then_some(Note(*number)));
        events.publish(&1_u32);
        events.publish(&2_u32);
        events.publish(&2_u64);
        drop(all);
        events.publish(&4_u32);
        assert_eq!(stage.seen().await, "all 1, all 2, even 2, even 4, a 4");
    });
}

#[test]
fn a_subscriber_can_publish_and_unsubscribe() {
    play(async |stage| {
        let (events, own) = (stage.system.events().clone(), Arc::new(Mutex::new(None)));
        let mut heard = Probe::new(&stage.system).subscribed(|word: &&str| Some(*word));
        let slot = own.clone();
        *own.lock().unwrap() = Some(stage.system.events().subscribe(move |(): &()| {
            slot.lock().unwrap().take();
            events.publish(&"once");
        }));
        (0..2).for_each(|_| stage.system.events().publish(&()));
        assert_eq!(heard.expect().await, "once");
        heard.expect_none(SECOND).await;
    });
}

#[test]
fn a_dead_letter_says_who_what_and_why() {
    play(async |stage| {
        let describe = |it: &DeadLetter| Some((it.target.clone(), it.sender.clone(), it.reason, it.take::<u8>()));
        let mut letters = Probe::new(&stage.system).subscribed(describe);
        let (gone, sender) = (Probe::<u8>::named(&stage.system, "gone").address(), stage.puppet("a").await.pid());
        gone.pid().terminated().await;
        assert_eq!(gone.send(Envelope::new(7).with_sender(sender.clone())).await, Err(SendError::Stopped));
        assert_eq!(letters.expect().await, ("gone".to_owned(), Some(sender), SendError::Stopped, Some(7)));
    });
}

#[test]
fn dead_letters_for_a_dead_subscriber_do_not_loop() {
    play(async |stage| {
        let a = stage.puppet("a").await;
        let _subscription = a.subscribe(|_: &DeadLetter| Some(Note(0)));
        a.pid().poison();
        assert_eq!(a.try_tell(Note(1)), Err(SendError::Stopped));
        assert_eq!(stage.system.metrics().dead_letters[&SendError::Stopped], 2);
    });
}

#[test]
fn a_throttle_opens_again_and_says_what_it_held_back() {
    play(async |_| {
        let throttle = Throttle::new(2, SECOND);
        assert_eq!([(); 5].map(|()| throttle.admit()), [Some(0), Some(0), None, None, None]);
        advance(SECOND).await;
        assert_eq!([(); 3].map(|()| throttle.admit()), [Some(3), Some(0), None]);
    });
}

#[test]
fn metrics_count_what_has_happened_and_what_waits() {
    play(async |stage| {
        let (ended, busy) = (stage.puppet("a").await, stage.puppet("b").await);
        give(&ended, [Note(1), Fail("oops")]);
        ended.pid().poison();
        let _held = hold(&busy).await;
        give(&busy, [Note(2), Note(3)]);
        ended.try_tell(Note(4)).unwrap_err();
        let text = stage.system.metrics().prometheus().replace("quorate_actor_", "");
        let expected = [
            "actors 1",
            "stopped_total 1",
            "failures_total 1",
            "restarts_total 1",
            "messages_received_total 3",
            "messages_queued 2",
            "mailbox_length_max 2",
            "asks_timed_out_total 0",
            "dead_letters_total{reason=\"stopped\"} 1",
            "dead_letters_total{reason=\"failed\"} 1",
        ];
        assert_eq!(Vec::from_iter(text.lines().filter(|line| !line.starts_with('#'))), expected);
    });
}
