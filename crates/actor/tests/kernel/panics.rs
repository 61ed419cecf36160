//! A panic, wherever it is, harms one actor at most.

use quorate_actor::{Actor, Context, Directive, Failure, Mailbox, Overflow, Props, Reason, SendError, Strategy};

use crate::kernel::stage::Order::{self, Count, Fail, Note};
use crate::kernel::stage::{SECOND, give, play, run, within};

/// A quirk that panics in one hook.
macro_rules! panics_in {
    ($hook:literal) => {
        |hook: &str| if hook == $hook { panic!($hook) } else { Ok(()) }
    };
}

/// Panics when it is dropped.
struct Bomb;

impl Drop for Bomb {
    fn drop(&mut self) {
        panic!("bomb");
    }
}

fn bomb() -> Order {
    let bomb = Bomb;
    run(move |_, _| drop(bomb))
}

#[test]
fn a_panic_in_a_handler_a_future_or_a_continuation_is_a_failure() {
    play(async |stage| {
        let a = stage.puppet("a").await;
        for (order, text) in [
            (run(|_, _| panic!("number {}", std::hint::black_box(1))), "number 1"),
            (run(|_, _| std::panic::panic_any(7)), "no message"),
            (run(|_, _| std::panic::panic_any(Bomb)), "no message"),
            (run(|_, cx| cx.pipe_to_self(async { panic!("future") })), "future"),
            (run(|_, cx| cx.reenter(async {}, |_, _, ()| panic!("continuation"))), "continuation"),
            (
                run(|_, cx| _ = cx.schedule_repeatedly(std::time::Duration::ZERO, || Note(0))),
                "the period of a timer must not be zero",
            ),
        ] {
            give(&a, [order]);
            assert_eq!(stage.seen().await, format!("a restarting (panic: {text}), a dropped, a started"));
        }
    });
}

#[test]
fn a_panic_before_the_handler_has_made_its_future_is_a_failure() {
    struct Hasty;

    impl Actor for Hasty {
        type Message = ();

        fn receive(&mut self, _: &mut Context<Self>, (): ()) -> impl Future<Output = Result<(), Failure>> + Send {
            drop(Bomb);
            std::future::ready(Ok(()))
        }

        fn is_activity((): &()) -> bool {
            panic!("is_activity")
        }
    }

    play(async |stage| {
        let props = Props::new(|| Hasty).passivate_after(SECOND);
        let hasty = stage.system.spawn(props.supervised(Strategy::one_for_one().always(Directive::Stop))).unwrap();
        hasty.tell(()).await.unwrap();
        assert_eq!(hasty.pid().terminated().await.to_string(), "it failed: panic: bomb");
    });
}

#[test]
fn a_panic_on_the_way_in_ends_the_actor_after_its_restarts() {
    play(async |stage| {
        for (props, text) in [
            (stage.props_with("a", panics_in!("produce")), "it failed: panic: produce"),
            (stage.props_with("a", panics_in!("started")), "it failed: panic: started"),
        ] {
            assert_eq!(stage.system.spawn(props).unwrap().pid().terminated().await.to_string(), text);
        }
        assert_eq!(stage.system.metrics().restarts, 20);
    });
}

#[test]
fn a_panic_on_the_way_out_changes_nothing() {
    for quirk in [panics_in!("restarting"), panics_in!("stopping"), panics_in!("stopped"), panics_in!("dropped")] {
        play(async |stage| {
            let a = stage.spawn(stage.props_with("a", quirk)).await;
            give(&a, [Fail("oops"), Note(1)]);
            a.pid().poison();
            assert_eq!(a.pid().terminated().await, Reason::Stopped);
            assert_eq!(
                stage.seen().await,
                "a restarting (oops), a dropped, a started, a 1, a stopping, a stopped, a dropped"
            );
        });
    }
}

#[test]
fn a_panic_in_another_hook_is_a_failure() {
    play(async |stage| {
        let a = stage.spawn(stage.props_with("a", panics_in!("timed_out"))).await;
        within(&a, |cx| cx.set_receive_timeout(std::time::Duration::ZERO)).await;
        assert_eq!(stage.seen_with("restarting").await, "a restarting (panic: timed_out)");

        let b = stage.spawn(stage.props_with("b", panics_in!("terminated"))).await;
        stage.child(&b, stage.props("child")).await.pid().stop();
        assert_eq!(stage.seen_with("restarting").await, "b restarting (panic: terminated)");

        let strategy = Strategy::one_for_one().decided_by_parent();
        let c = stage.spawn(stage.props_with("c", panics_in!("supervise")).supervising(strategy)).await;
        let child = stage.child(&c, stage.props("child")).await;
        give(&child, [Fail("oops")]);
        child.pid().terminated().await;
        assert_eq!(stage.seen_with("restarting").await, "c restarting (panic: supervise)");
    });
}

#[test]
fn a_panic_in_a_decider_stops_the_actor() {
    play(async |stage| {
        let a = stage.spawn(stage.props("a").supervised(Strategy::one_for_one().decide(|_| panic!("decider")))).await;
        give(&a, [Fail("oops")]);
        assert_eq!(a.pid().terminated().await.to_string(), "it failed: oops");
    });
}

#[test]
fn a_killed_actor_ends_even_if_all_that_it_holds_panics() {
    play(async |stage| {
        let a = stage.spawn(stage.props_with("a", panics_in!("dropped"))).await;
        within(&a, |cx| cx.stash(bomb()).unwrap()).await;
        give(&a, [bomb(), bomb(), Note(1)]);
        a.pid().kill();
        assert_eq!(a.pid().terminated().await, Reason::Killed);
        assert_eq!(stage.system.metrics().dead_letters[&SendError::Stopped], 4);
    });
}

#[test]
fn a_message_that_panics_when_it_is_dropped_does_not_harm_a_sender() {
    quorate_actor::testkit::run(async |system| {
        let stage = crate::kernel::stage::Stage { system, log: Default::default() };
        let a = stage.spawn(stage.props("a").mailbox(Mailbox::bounded(1, Overflow::DropOldest))).await;
        give(&a, [bomb(), Note(1)]);
        assert_eq!(stage.seen().await, "a 1");
    });
}

#[test]
fn a_panic_in_the_function_for_priorities_gives_the_lowest() {
    play(async |stage| {
        let priority = |order: &Order| if let Note(13) = order { panic!("priority") } else { 1 };
        let a = stage.spawn(stage.props("a").mailbox(Mailbox::bounded(2, Overflow::Wait).priority(priority))).await;
        give(&a, [Note(13), Note(1)]);
        a.tell(Note(13)).await.unwrap();
        assert_eq!(stage.seen().await, "a 1, a 13, a 13");
    });
}

#[test]
fn a_panic_in_a_subscriber_or_a_watcher_harms_nobody_else() {
    play(async |stage| {
        let (a, pid) = (stage.puppet("a").await, stage.puppet("b").await.pid());
        let _first = stage.system.events().subscribe(|(): &()| panic!("subscriber"));
        let _second = a.subscribe(|(): &()| Some(Note(1)));
        stage.system.events().publish(&());
        assert_eq!(a.ask(Count).await, Ok(1));

        let _watch = pid.watch(|_| panic!("watcher"));
        let ended = pid.terminated();
        pid.stop();
        assert_eq!(ended.await, Reason::Stopped);
    });
}

/// An error that panics when it is displayed, and when it is dropped.
#[derive(Debug)]
struct Treacherous;

impl std::fmt::Display for Treacherous {
    fn fmt(&self, _: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        panic!("display");
    }
}

impl Drop for Treacherous {
    fn drop(&mut self) {
        panic!("drop");
    }
}

impl std::error::Error for Treacherous {}

#[test]
fn an_error_that_panics_is_a_failure_like_any_other() {
    play(async |stage| {
        let a = stage.puppet("a").await;
        give(&a, [run(|_, cx| cx.reenter(async {}, |_, _, ()| Err(Treacherous.into())))]);
        let expected = "a restarting (the error can't be shown: panic: display), a dropped, a started";
        assert_eq!(stage.seen().await, expected);
        assert_eq!(a.ask(Count).await, Ok(0));
    });
}
