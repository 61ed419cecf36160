//! Bounds, overflow policies and priorities.

use quorate_actor::SendError::{Full, Stopped};
use quorate_actor::{Mailbox, Overflow};

use crate::kernel::stage::Order::{self, Count, Note};
use crate::kernel::stage::{give, hold, play, within};

fn tens(order: &Order) -> u8 {
    if let Note(number) = order { (number / 10) as u8 } else { 0 }
}

#[test]
fn each_policy_drops_what_it_says() {
    for (overflow, outcome, log) in [
        (Overflow::Fail, Err(Full), "lost 3 (full), lost 4 (full), a 1, a 2"),
        (Overflow::DropNewest, Ok(()), "lost 3 (full), lost 4 (full), a 1, a 2"),
        (Overflow::DropOldest, Ok(()), "lost 1 (displaced), lost 2 (displaced), a 3, a 4"),
    ] {
        play(async |stage| {
            let a = stage.spawn(stage.props("a").mailbox(Mailbox::bounded(2, overflow))).await;
            let held = hold(&a).await;
            give(&a, [Note(1), Note(2)]);
            assert_eq!([a.tell(Note(3)).await, a.try_tell(Note(4))], [outcome; 2]);
            drop(held);
            assert_eq!(stage.seen().await, log);
            assert_eq!(stage.system.metrics().dead_letters.values().sum::<u64>(), 2);
        });
    }
}

#[test]
fn the_default_is_bounded_and_unbounded_is_not() {
    play(async |stage| {
        let (a, b) = (stage.puppet("a").await, stage.spawn(stage.props("b").mailbox(Mailbox::unbounded())).await);
        give(&a, (0..1_024).map(Note));
        assert_eq!(a.tell(Note(0)).outcome(), None);
        give(&b, (0..20_000).map(Note));
        assert_eq!((a.ask(Count).await, b.ask(Count).await), (Ok(1_024), Ok(20_000)));
    });
}

#[test]
fn senders_wait_and_get_in_in_their_order() {
    play(async |stage| {
        let a = stage.spawn(stage.props("a").mailbox(Mailbox::bounded(1, Overflow::Wait))).await;
        let held = hold(&a).await;
        let [first, second, withdrawn, fourth] = [1, 2, 3, 4].map(|number| a.tell(Note(number)));
        assert_eq!([first.outcome(), second.outcome()], [Some(Ok(())), None]);
        drop(withdrawn);
        assert_eq!(a.try_tell(Note(5)), Err(Full));
        drop(held);
        assert_eq!((fourth.await, second.now()), (Ok(()), Ok(())));
        assert_eq!(stage.seen().await, "lost 3 (full), lost 5 (full), a 1, a 2, a 4");
    });
}

#[test]
fn a_stop_fails_waiting_senders_and_poison_lets_them_in() {
    play(async |stage| {
        let props = stage.props("a").mailbox(Mailbox::bounded(1, Overflow::Wait));
        let (stopped, poisoned) = (stage.spawn(props.clone()).await, stage.spawn(props).await);
        give(&stopped, [Note(1)]);
        give(&poisoned, [Note(3)]);
        let deliveries = (stopped.tell(Note(2)), poisoned.tell(Note(4)));
        stopped.pid().stop();
        poisoned.pid().poison();
        assert_eq!((deliveries.0.await, deliveries.1.await), (Err(Stopped), Ok(())));
        let end = "a stopping, a stopped, a dropped";
        assert_eq!(stage.seen().await, format!("lost 1 (stopped), lost 2 (stopped), {end}, a 3, a 4, {end}"));
    });
}

#[test]
fn higher_priorities_come_first_and_equal_ones_in_order() {
    play(async |stage| {
        let a = stage.spawn(stage.props("a").mailbox(Mailbox::default().priority(tens))).await;
        give(&a, [12, 1, 25, 11, 2, 21].map(Note));
        assert_eq!(stage.seen().await, "a 25, a 21, a 12, a 11, a 1, a 2");
    });
}

#[test]
fn the_oldest_of_the_lowest_priority_is_displaced() {
    play(async |stage| {
        let a = stage.spawn(stage.props("a").mailbox(Mailbox::bounded(3, Overflow::DropOldest).priority(tens))).await;
        give(&a, [21, 11, 12, 22, 1].map(Note));
        assert_eq!(stage.seen().await, "lost 11 (displaced), lost 1 (displaced), a 21, a 22, a 12");
    });
}

#[test]
fn an_end_gets_into_a_full_mailbox_and_is_never_displaced() {
    play(async |stage| {
        let a = stage.spawn(stage.props("a").mailbox(Mailbox::bounded(2, Overflow::DropOldest))).await;
        let pid = stage.puppet("b").await.pid();
        let watched = pid.clone();
        within(&a, move |cx| cx.watch(&watched)).await;
        let held = hold(&a).await;
        give(&a, [Note(1), Note(2)]);
        pid.kill();
        pid.terminated().await;
        give(&a, [Note(3), Note(4), Note(5)]);
        drop(held);
        assert_eq!(stage.seen_with("a ").await, "a saw an end (it was killed), a 4, a 5");
    });
}

#[test]
fn an_actor_that_never_runs_dry_lets_others_run() {
    fn again() -> Order {
        crate::kernel::stage::run(|_, cx| give(&cx.address(), [again()]))
    }
    play(async |stage| {
        let (a, b) = (stage.puppet("a").await, stage.puppet("b").await);
        give(&a, [again()]);
        assert_eq!(b.ask(Count).await, Ok(0));
        a.pid().stop();
        a.pid().terminated().await;
    });
}
