//! Re-entering after a future, and piping its output.

use std::future::pending;

use quorate_actor::Envelope;
use quorate_actor::testkit::advance;
use tokio::sync::oneshot;
use tokio::time::sleep;

use crate::kernel::stage::Order::{self, Count, Note};
use crate::kernel::stage::{SECOND, give, hold, play, run, within};

/// Waits a second without blocking, and then says how many notes were taken.
fn count_later() -> Order {
    run(|_, cx| {
        cx.reenter(sleep(SECOND), |puppet, cx, ()| {
            puppet.say(format!("counts {} for {:?}", puppet.notes, cx.headers().get("who")));
            Ok(())
        });
    })
}

#[test]
fn the_mailbox_goes_on_and_the_continuation_sees_its_own_headers() {
    play(async |stage| {
        let a = stage.puppet("a").await;
        a.send(Envelope::new(count_later()).with_header("who", "Ada")).await.unwrap();
        a.send(Envelope::new(Note(1)).with_header("who", "Bob")).await.unwrap();
        advance(SECOND).await;
        assert_eq!(stage.seen().await, r#"a 1, a counts 1 for Some("Ada")"#);
    });
}

#[test]
fn a_continuation_waits_for_the_current_handler() {
    play(async |stage| {
        let a = stage.puppet("a").await;
        give(&a, [count_later()]);
        let held = hold(&a).await;
        advance(2 * SECOND).await;
        assert_eq!(stage.seen().await, "");
        drop(held);
        assert_eq!(stage.seen().await, "a counts 0 for None");
    });
}

#[test]
fn an_actor_can_ask_itself() {
    play(async |stage| {
        let a = stage.puppet("a").await;
        give(&a, [Note(5), run(|_, cx| cx.request(&cx.address(), Count, |count| Note(count.unwrap())))]);
        assert_eq!(stage.seen().await, "a 5, a 1");
    });
}

#[test]
fn outputs_are_piped_to_the_actor_or_to_another() {
    play(async |stage| {
        let (a, b) = (stage.puppet("a").await, stage.puppet("b").await);
        let after = async |seconds| {
            sleep(seconds * SECOND).await;
            Note(seconds)
        };
        within(&a, move |cx| {
            cx.pipe_to_self(after(2));
            cx.pipe_to(&b, after(1));
        })
        .await;
        advance(2 * SECOND).await;
        assert_eq!(stage.seen().await, "b 1, a 2");
    });
}

#[test]
fn a_restart_a_stop_and_a_kill_drop_the_future() {
    play(async |stage| {
        for end in [Order::Fail("oops"), run(|_, cx| cx.stop()), run(|_, cx| cx.pid().kill())] {
            let a = stage.puppet("a").await;
            let (owned, dropped) = oneshot::channel::<()>();
            let future = async move { (pending::<()>().await, owned) };
            give(&a, [count_later(), run(|_, cx| cx.reenter(future, |_, _, _| Ok(()))), end]);
            assert!(dropped.await.is_err());
            advance(2 * SECOND).await;
            assert_eq!(stage.seen_with("counts").await, "");
        }
    });
}

#[test]
fn a_piped_message_that_comes_too_late_is_a_dead_letter() {
    play(async |stage| {
        let a = stage.puppet("a").await;
        let (_held, released) = oneshot::channel();
        give(&a, [run(|_, cx| cx.pipe_to_self(async { Note(1) })), Order::Hold(released)]);
        assert_eq!(stage.seen().await, "");
        a.pid().kill();
        assert_eq!(stage.seen_with("lost").await, "lost 1 (stopped)");
    });
}

#[test]
fn poison_waits_for_continuations() {
    play(async |stage| {
        let a = stage.puppet("a").await;
        give(&a, [count_later()]);
        a.pid().poison();
        a.pid().terminated().await;
        assert_eq!(stage.seen().await, "a counts 0 for None, a stopping, a stopped, a dropped");
    });
}

#[test]
fn too_many_futures_hold_up_the_mailbox_but_not_a_stop() {
    play(async |stage| {
        let a = stage.puppet("a").await;
        let fill = |count| run(move |_, cx| (0..count).for_each(|_| cx.pipe_to_self(pending())));
        give(&a, [fill(9_999), count_later(), Note(1), fill(1), Note(2)]);
        assert_eq!(stage.seen().await, "");
        advance(SECOND).await;
        assert_eq!(stage.seen().await, "a counts 0 for None, a 1");
        a.pid().stop();
        assert_eq!(stage.seen().await, "lost 2 (stopped), a stopping, a stopped, a dropped");
    });
}
