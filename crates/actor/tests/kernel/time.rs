//! Receive time-outs, passivation and the scheduler.

use std::time::Duration;

use quorate_actor::testkit::{Probe, advance};
use quorate_actor::{Mailbox, Overflow, Reason};
use tokio::time::{Instant, sleep};

use crate::kernel::stage::Order::{Count, Fail, Note, Tick};
use crate::kernel::stage::{SECOND, give, hold, play, run, within};

#[test]
fn a_receive_timeout_fires_once_for_each_silence() {
    play(async |stage| {
        let a = stage.puppet("a").await;
        within(&a, |cx| cx.set_receive_timeout(3 * SECOND)).await;
        for (order, log) in
            [(Note(1), "a 1"), (Note(2), "a 2"), (Tick, "a timed_out"), (Tick, ""), (Tick, ""), (Note(3), "a 3")]
        {
            give(&a, [order]);
            advance(2 * SECOND).await;
            assert_eq!(stage.seen().await, log);
        }
        advance(SECOND).await;
        assert_eq!(stage.seen().await, "a timed_out");
    });
}

#[test]
fn neither_a_long_handler_nor_a_piped_message_is_silence() {
    play(async |stage| {
        let a = stage.puppet("a").await;
        within(&a, |cx| {
            cx.set_receive_timeout(3 * SECOND);
            cx.pipe_to_self(async {
                sleep(12 * SECOND).await;
                Note(1)
            });
        })
        .await;
        let held = hold(&a).await;
        advance(10 * SECOND).await;
        drop(held);
        advance(4 * SECOND).await;
        assert_eq!(stage.seen().await, "a 1");
    });
}

#[test]
fn a_receive_timeout_ends_when_it_is_cancelled_or_the_actor_restarts() {
    play(async |stage| {
        let a = stage.puppet("a").await;
        let set = |timeout| run(move |_, cx| cx.set_receive_timeout(timeout));
        for (order, log) in [
            (run(|_, cx| cx.cancel_receive_timeout()), ""),
            (Tick, "a timed_out"),
            (Fail("oops"), ""),
            (set(Duration::MAX), ""),
        ] {
            give(&a, [set(SECOND), order]);
            advance(9 * SECOND).await;
            assert_eq!(stage.seen_with("timed_out").await, log);
        }
    });
}

#[test]
fn an_idle_actor_is_passivated() {
    play(async |stage| {
        let a = stage.spawn(stage.props("a").passivate_after(3 * SECOND)).await;
        advance(2 * SECOND).await;
        give(&a, [Note(1)]);
        let start = Instant::now();
        assert_eq!((a.pid().terminated().await, start.elapsed()), (Reason::Passivated, 3 * SECOND));
        assert_eq!(stage.seen().await, "a 1, a stopping, a stopped, a dropped");
    });
}

#[test]
fn ticks_do_not_put_off_passivation_even_at_its_very_moment() {
    play(async |stage| {
        // The tick's timer is set before the actor's, so it fires first.
        let (a, start) = (stage.spawn(stage.props("a").passivate_after(3 * SECOND)).await, Instant::now());
        a.tell_after(4 * SECOND, Tick);
        advance(SECOND).await;
        give(&a, [Note(1)]);
        assert_eq!((a.pid().terminated().await, start.elapsed()), (Reason::Passivated, 4 * SECOND));

        let (b, start) = (stage.spawn(stage.props("b").passivate_after(3 * SECOND)).await, Instant::now());
        within(&b, |cx| cx.schedule_repeatedly(SECOND, || Tick)).await;
        assert_eq!((b.pid().terminated().await, start.elapsed().as_secs()), (Reason::Passivated, 3));
    });
}

#[test]
fn an_actor_with_work_put_aside_is_not_passivated() {
    play(async |stage| {
        let stashes = run(|_, cx| cx.stash(Note(1)).unwrap());
        let awaits = run(|_, cx| cx.reenter(sleep(20 * SECOND), |_, _, ()| Ok(())));
        for order in [stashes, awaits] {
            let a = stage.spawn(stage.props("a").passivate_after(SECOND)).await;
            give(&a, [order]);
            advance(10 * SECOND).await;
            within(&a, |cx| cx.unstash_all()).await;
            assert_eq!(a.pid().terminated().await, Reason::Passivated);
            assert_eq!(stage.seen_with("lost").await, "");
        }
    });
}

#[test]
fn scheduled_messages_come_on_time_until_they_are_cancelled() {
    play(async |stage| {
        let (mut probe, start) = (Probe::new(&stage.system), Instant::now());
        let address = probe.address();
        let repeated = address.tell_every(2 * SECOND, || "again");
        address.tell_after(3 * SECOND, "once");
        address.tell_after(SECOND, "cancelled").cancel();
        address.tell_after(Duration::MAX, "never");
        for expected in [("again", 2), ("once", 3), ("again", 4)] {
            assert_eq!((probe.expect().await, start.elapsed().as_secs()), expected);
        }
        repeated.cancel();
        probe.expect_none(60 * SECOND).await;
    });
}

#[test]
fn ticks_do_not_pile_up_before_a_full_mailbox_and_end_with_the_actor() {
    play(async |stage| {
        let a = stage.spawn(stage.props("a").mailbox(Mailbox::bounded(1, Overflow::Wait))).await;
        a.tell_every(SECOND, || Note(1));
        let held = hold(&a).await;
        advance(100 * SECOND).await;
        drop(held);
        stage.seen().await;
        assert!(a.ask(Count).await.unwrap() <= 3);
        a.pid().stop();
        advance(100 * SECOND).await;
        assert_eq!(stage.seen_with("lost").await, "lost 1 (stopped)");
    });
}

#[test]
fn an_actors_own_timers_end_when_it_restarts_or_stops() {
    play(async |stage| {
        for end in [Fail("oops"), run(|_, cx| cx.stop())] {
            let a = stage.puppet("a").await;
            within(&a, |cx| {
                cx.schedule_once(SECOND, Note(71));
                cx.schedule_once(9 * SECOND, Note(72));
                cx.schedule_repeatedly(2 * SECOND, || Note(73));
            })
            .await;
            advance(5 * SECOND).await;
            give(&a, [end]);
            advance(60 * SECOND).await;
            assert_eq!(stage.seen_with("7").await, "a 71, a 73, a 73");
        }
    });
}
