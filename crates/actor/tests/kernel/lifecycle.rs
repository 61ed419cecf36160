//! Starting, stopping, poisoning, killing and watching.

use quorate_actor::testkit::advance;
use quorate_actor::{Reason, SendError};

use crate::kernel::stage::Order::{self, Note};
use crate::kernel::stage::{SECOND, give, hold, play, run, within};

#[test]
fn hooks_run_in_their_order_around_the_messages() {
    play(async |stage| {
        let a = stage.system.spawn(stage.props("a")).unwrap();
        give(&a, [Note(1), Order::Fail("oops"), Note(2)]);
        assert_eq!(stage.seen().await, "a started, a 1, a restarting (oops), a dropped, a started, a 2");
        a.pid().stop();
        assert_eq!(stage.seen().await, "a stopping, a stopped, a dropped");
    });
}

#[test]
fn stop_waits_for_the_current_message_and_overtakes_the_rest() {
    play(async |stage| {
        let a = stage.puppet("a").await;
        let held = hold(&a).await;
        give(&a, [Note(1), Note(2)]);
        a.pid().stop();
        assert_eq!(stage.seen().await, "");
        drop(held);
        assert_eq!(stage.seen().await, "lost 1 (stopped), lost 2 (stopped), a stopping, a stopped, a dropped");
    });
}

#[test]
fn an_actor_that_stops_itself_handles_no_more_of_its_batch() {
    play(async |stage| {
        let a = stage.puppet("a").await;
        give(&a, [Note(1), run(|_, cx| cx.stop()), Note(2)]);
        assert_eq!(stage.seen().await, "a 1, lost 2 (stopped), a stopping, a stopped, a dropped");
    });
}

#[test]
fn poison_lets_the_mailbox_drain_even_through_a_restart() {
    play(async |stage| {
        let a = stage.puppet("a").await;
        give(&a, [Note(1), Order::Fail("oops"), Note(2)]);
        a.pid().poison();
        assert_eq!(a.try_tell(Note(3)), Err(SendError::Stopped));
        assert_eq!(a.pid().terminated().await, Reason::Stopped);
        let expected = "lost 3 (stopped), a 1, a restarting (oops), a dropped, a started, a 2, a stopping";
        assert_eq!(stage.seen().await, format!("{expected}, a stopped, a dropped"));
    });
}

#[test]
fn kill_ends_a_handler_and_the_children_without_hooks() {
    play(async |stage| {
        let parent = stage.puppet("p").await;
        let child = stage.child(&parent, stage.props("c")).await;
        let _held = hold(&parent).await;
        give(&parent, [Note(1)]);
        parent.pid().kill();
        assert_eq!(stage.seen().await, "p dropped, lost 1 (stopped), c dropped");
        assert_eq!([parent.pid().terminated().await, child.pid().terminated().await], [Reason::Killed, Reason::Killed]);
    });
}

#[test]
fn an_actor_can_be_ended_before_it_has_started() {
    play(async |stage| {
        let (a, b) = (stage.system.spawn(stage.props("a")).unwrap(), stage.system.spawn(stage.props("b")).unwrap());
        give(&b, [Note(1)]);
        a.pid().stop();
        b.pid().kill();
        assert_eq!(stage.seen().await, "a started, a stopping, a stopped, a dropped, lost 1 (stopped)");
    });
}

#[test]
fn children_stop_between_the_two_hooks_of_their_parent() {
    play(async |stage| {
        let parent = stage.puppet("p").await;
        let child = stage.child(&parent, stage.props("c")).await;
        stage.child(&child, stage.props("g")).await;
        parent.pid().stop();
        let expected = "p stopping, c stopping, g stopping, g stopped, c stopped, p stopped";
        assert_eq!(stage.seen_with("stop").await, expected);
    });
}

#[test]
fn a_child_that_hangs_is_killed_in_time() {
    play(async |stage| {
        let parent = stage.spawn(stage.props("p").child_stop_timeout(3 * SECOND)).await;
        let _held = hold(&stage.child(&parent, stage.props("c")).await).await;
        parent.pid().stop();
        advance(2 * SECOND).await;
        assert_eq!(stage.seen().await, "p stopping");
        advance(SECOND).await;
        assert_eq!(stage.seen().await, "c dropped, p stopped, p dropped");
    });
}

#[test]
fn an_end_is_reported_once_and_after_the_last_message() {
    play(async |stage| {
        let (watcher, a) = (stage.puppet("w").await, stage.puppet("a").await);
        let pid = a.pid();
        within(&watcher, move |cx| (0..2).for_each(|_| cx.watch(&pid))).await;
        let held = hold(&watcher).await;
        within(&a, move |_| give(&watcher, [Note(1)])).await;
        for _ in 0..2 {
            a.pid().stop();
            a.pid().poison();
        }
        assert_eq!(stage.seen().await, "a stopping, a stopped, a dropped");
        drop(held);
        assert_eq!(stage.seen().await, "w 1, w saw an end (it was stopped)");
    });
}

#[test]
fn watching_an_actor_that_has_ended_gives_its_reason() {
    play(async |stage| {
        let (watcher, pid) = (stage.puppet("w").await, stage.puppet("a").await.pid());
        pid.kill();
        pid.terminated().await;
        // These do nothing any more.
        pid.stop();
        pid.poison();
        within(&watcher, move |cx| cx.watch(&pid)).await;
        assert_eq!(stage.seen().await, "a dropped, w saw an end (it was killed)");
    });
}

#[test]
fn unwatching_also_silences_an_end_that_is_on_its_way() {
    play(async |stage| {
        let (watcher, pid) = (stage.puppet("w").await, stage.puppet("a").await.pid());
        let (watched, unwatched) = (pid.clone(), pid.clone());
        within(&watcher, move |cx| cx.watch(&watched)).await;
        let held = hold(&watcher).await;
        give(&watcher, [run(move |_, cx| cx.unwatch(&unwatched))]);
        drop(pid.watch(|_| panic!("the watch was dropped")));
        pid.stop();
        pid.terminated().await;
        drop(held);
        assert_eq!(stage.seen_with("w ").await, "");
    });
}

#[test]
fn a_watch_outlasts_restarts_on_both_sides() {
    play(async |stage| {
        let (watcher, a) = (stage.puppet("w").await, stage.puppet("a").await);
        let pid = a.pid();
        give(&watcher, [run(move |_, cx| cx.watch(&pid)), Order::Fail("oops")]);
        give(&a, [Order::Fail("oops")]);
        assert_eq!(stage.seen_with("saw").await, "");
        a.pid().stop();
        assert_eq!(stage.seen_with("saw").await, "w saw an end (it was stopped)");
    });
}

#[test]
fn a_new_state_does_not_hear_of_the_children_of_the_old_one() {
    play(async |stage| {
        let parent = stage.puppet("p").await;
        let child = stage.child(&parent, stage.props("c")).await;
        let held = hold(&parent).await;
        give(&parent, [Order::Fail("oops")]);
        child.pid().stop();
        child.pid().terminated().await;
        drop(held);
        assert_eq!(stage.seen_with("p ").await, "p restarting (oops), p dropped, p started");
    });
}

#[test]
fn a_long_line_of_ancestors_ends_without_overflowing_the_stack() {
    play(async |stage| {
        let root = stage.puppet("a").await;
        let mut youngest = root.clone();
        for _ in 0..20_000 {
            let props = stage.props("a");
            youngest = within(&youngest, |cx| cx.spawn(props).unwrap()).await;
        }
        root.pid().stop();
        root.pid().terminated().await;
        drop(youngest);
    });
}
