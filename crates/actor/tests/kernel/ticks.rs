//! What a state has scheduled for itself ends with that state.

use quorate_actor::testkit::advance;

use super::stage::*;

#[test]
fn ticks_in_the_mailbox_do_not_reach_the_new_state() {
    play(async |stage| {
        let a = stage.puppet("a").await;
        within(&a, |cx| cx.schedule_repeatedly(SECOND, || Order::Note(1))).await;
        within(&a, |cx| cx.schedule_once(SECOND, Order::Note(2))).await;
        let held = hold(&a).await;
        give(&a, [Order::Fail("oops")]);
        advance(3 * SECOND).await;
        give(&a, [Order::Note(3)]);
        drop(held);
        assert_eq!(stage.seen().await, "a restarting (oops), a dropped, a started, a 3");

        within(&a, |cx| cx.schedule_once(SECOND, Order::Note(4))).await;
        advance(SECOND).await;
        assert_eq!(stage.seen().await, "a 4");
    });
}

#[test]
fn a_stashed_tick_ends_with_its_state_and_a_forwarded_one_does_not() {
    play(async |stage| {
        let a = stage.puppet("a").await;
        let tick = run(|_, cx| {
            cx.stash(Order::Note(1)).unwrap();
            give(&cx.address(), [Order::Fail("oops")]);
            cx.forward(&cx.address(), Order::Note(2)).now().unwrap();
        });
        within(&a, |cx| cx.schedule_once(SECOND, tick)).await;
        advance(SECOND).await;
        assert_eq!(stage.seen().await, "a restarting (oops), a dropped, a started, a 2");
    });
}

#[test]
fn futures_that_have_finished_do_not_reach_the_new_state() {
    play(async |stage| {
        let a = stage.puppet("a").await;
        let start = run(|_, cx| {
            cx.reenter(async { Err("oops") }, |_, _, outcome| Ok(outcome?));
            cx.reenter(async { Err("too late") }, |_, _, outcome| Ok(outcome?));
            cx.pipe_to_self(async { Order::Note(1) });
        });
        give(&a, [start]);
        drop(hold(&a).await);
        assert_eq!(stage.seen().await, "a restarting (oops), lost 1 (stopped), a dropped, a started");
    });
}
