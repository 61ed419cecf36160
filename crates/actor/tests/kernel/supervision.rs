//! Strategies, directives, limits and backoff.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use quorate_actor::testkit::{Probe, advance};
use quorate_actor::{
    Actor, Address, Context, DeadLetter, Directive, Failure, Props, Reason, SendError, Strategy, SupervisionEvent,
};
use tokio::time::Instant;

use crate::kernel::stage::Order::{self, Count, Fail, Note};
use crate::kernel::stage::{SECOND, Stage, directive, give, hold, play};

/// A parent with two children that have taken one note each.
async fn family(stage: &Stage, strategy: Strategy) -> [Address<Order>; 3] {
    let own = Strategy::one_for_one().always(Directive::Restart);
    let parent = stage.spawn(stage.props("p").supervised(own).supervising(strategy)).await;
    let (a, b) = (stage.child(&parent, stage.props("a")).await, stage.child(&parent, stage.props("b")).await);
    give(&a, [Note(0)]);
    give(&b, [Note(0)]);
    stage.seen().await;
    [parent, a, b]
}

/// What became of an actor that had taken one note.
async fn fate(actor: &Address<Order>) -> &'static str {
    match actor.ask(Count).await {
        Ok(0) => "restarted",
        Ok(_) => "kept",
        Err(_) => "ended",
    }
}

#[test]
fn each_directive_reaches_whom_it_should() {
    let (one, all) = (Strategy::one_for_one, Strategy::all_for_one);
    for (strategy, text, fates) in [
        (one(), "resume", ["kept", "kept", "kept"]),
        (one(), "restart", ["kept", "restarted", "kept"]),
        (one(), "stop", ["kept", "ended", "kept"]),
        (one(), "escalate", ["restarted", "ended", "ended"]),
        (all(), "resume", ["kept", "kept", "kept"]),
        (all(), "restart", ["kept", "restarted", "restarted"]),
        (all(), "stop", ["kept", "ended", "ended"]),
        (all(), "escalate", ["restarted", "ended", "ended"]),
    ] {
        for strategy in [strategy.clone().decide(directive), strategy.decided_by_parent()] {
            play(async |stage| {
                let [parent, a, b] = family(&stage, strategy).await;
                give(&parent, [Note(0)]);
                stage.seen().await;
                give(&a, [Fail(text)]);
                stage.seen().await;
                assert_eq!([fate(&parent).await, fate(&a).await, fate(&b).await], fates, "{text}");
            });
        }
    }
}

#[test]
fn siblings_hear_the_failure_and_keep_their_mailboxes() {
    play(async |stage| {
        let [_, a, b] = family(&stage, Strategy::all_for_one()).await;
        let held = hold(&b).await;
        give(&b, [Note(1)]);
        give(&a, [Fail("oops")]);
        assert_eq!(stage.seen().await, "a restarting (oops), a dropped, a started");
        drop(held);
        assert_eq!(stage.seen().await, "b restarting (oops), b dropped, b started, b 1");
    });
}

#[test]
fn siblings_that_fail_together_restart_once() {
    play(async |stage| {
        let [_, a, b] = family(&stage, Strategy::all_for_one()).await;
        give(&a, [Fail("oops")]);
        give(&b, [Fail("oops")]);
        assert_eq!(stage.seen_with("started").await.split(", ").count(), 2);
    });
}

#[test]
fn a_busy_parent_does_not_hold_up_a_restart() {
    play(async |stage| {
        let [parent, a, _] = family(&stage, Strategy::one_for_one()).await;
        let _held = hold(&parent).await;
        give(&a, [Fail("oops")]);
        assert_eq!(fate(&a).await, "restarted");
    });
}

#[test]
fn a_child_handles_nothing_until_its_parent_has_decided() {
    play(async |stage| {
        let [parent, a, _] = family(&stage, Strategy::one_for_one().decided_by_parent()).await;
        let held = hold(&parent).await;
        give(&parent, [Note(1)]);
        give(&a, [Fail("resume"), Note(2)]);
        assert_eq!(stage.seen().await, "");
        drop(held);
        assert_eq!(stage.seen().await, "p supervise, p 1, a 2");
    });
}

#[test]
fn an_actors_own_strategy_comes_before_its_parents() {
    play(async |stage| {
        let [parent, ..] = family(&stage, Strategy::one_for_one().always(Directive::Stop)).await;
        let c = stage.child(&parent, stage.props("c").supervised(Strategy::one_for_one())).await;
        give(&c, [Note(0), Fail("oops")]);
        assert_eq!(fate(&c).await, "restarted");
    });
}

#[test]
fn a_failure_climbs_until_someone_resumes_and_then_all_go_on() {
    play(async |stage| {
        let always = |directive| Strategy::one_for_one().always(directive);
        let top = stage.spawn(stage.props("top").supervised(always(Directive::Resume))).await;
        let middle = stage.child(&top, stage.props("middle").supervised(always(Directive::Escalate))).await;
        let leaf = stage.child(&middle, stage.props("leaf").supervised(always(Directive::Escalate))).await;
        let mut events =
            Probe::new(&stage.system).subscribed(|it: &SupervisionEvent| Some((it.actor.clone(), it.directive)));
        give(&leaf, [Fail("oops"), Note(1)]);
        assert_eq!(stage.seen().await, "leaf 1");
        let climbed =
            [(leaf.pid(), Directive::Escalate), (middle.pid(), Directive::Escalate), (top.pid(), Directive::Resume)];
        assert_eq!(events.expect_many(3).await, climbed);
    });
}

#[test]
fn an_actor_without_a_parent_stops_if_it_escalates() {
    play(async |stage| {
        let a = stage.spawn(stage.props("a").supervised(Strategy::one_for_one().decide(directive))).await;
        give(&a, [Fail("escalate")]);
        assert_eq!(a.pid().terminated().await.to_string(), "it failed: escalate");
    });
}

#[test]
fn the_default_gives_up_after_ten_restarts() {
    play(async |stage| {
        let a = stage.puppet("a").await;
        give(&a, (0..10).map(|_| Fail("oops")));
        assert_eq!(fate(&a).await, "restarted");
        give(&a, [Fail("last")]);
        assert_eq!(a.pid().terminated().await.to_string(), "it failed: last");
        let metrics = stage.system.metrics();
        assert_eq!((metrics.failures, metrics.restarts), (11, 10));
    });
}

#[test]
fn only_recent_restarts_count_and_the_limit_takes_the_siblings_along() {
    play(async |stage| {
        let [_, a, b] = family(&stage, Strategy::all_for_one().limit(2, 10 * SECOND)).await;
        for (pause, expected) in [(0, "restarted"), (6, "restarted"), (6, "restarted"), (6, "restarted"), (1, "ended")]
        {
            advance(pause * SECOND).await;
            give(&a, [Fail("oops")]);
            stage.seen().await;
            assert_eq!([fate(&a).await, fate(&b).await], [expected; 2]);
        }
    });
}

#[test]
fn an_actor_that_can_not_start_handles_nothing() {
    for directive in [Directive::Resume, Directive::Restart, Directive::Stop] {
        play(async |stage| {
            let props = stage.props_with("a", |hook| if hook == "started" { Err(Failure::new("no")) } else { Ok(()) });
            let a = stage.system.spawn(props.supervised(Strategy::one_for_one().always(directive))).unwrap();
            give(&a, [Note(1)]);
            assert!(matches!(a.pid().terminated().await, Reason::Failed(_)));
            assert_eq!(stage.seen_with("1").await, "lost 1 (stopped)");
        });
    }
}

async fn time_to_restart(actor: &Address<Order>) -> Duration {
    let start = Instant::now();
    give(actor, [Fail("oops")]);
    actor.ask(Count).timeout(60 * SECOND).await.unwrap();
    start.elapsed()
}

#[test]
fn backoff_doubles_with_jitter_and_starts_over_after_a_quiet_time() {
    play(async |stage| {
        let a = stage.spawn(stage.props("a").supervised(Strategy::one_for_one().backoff(SECOND, 8 * SECOND))).await;
        let mut delays = Vec::new();
        for (pause, full) in [(0, 1), (0, 2), (7, 4), (0, 8), (0, 8), (0, 8), (9, 1)] {
            advance(pause * SECOND).await;
            let (delay, full) = (time_to_restart(&a).await, full * SECOND);
            assert!((full * 3 / 4..=full).contains(&delay), "{delay:?} for {full:?}");
            delays.push(delay);
        }
        assert!(delays[3] != delays[4] && delays[4] != delays[5]);
    });
}

#[test]
fn an_actor_can_be_stopped_while_it_backs_off_or_fails_without_end() {
    play(async |stage| {
        let a = stage.spawn(stage.props("a").supervised(Strategy::one_for_one().backoff(SECOND, SECOND))).await;
        give(&a, [Fail("oops")]);
        assert_eq!(stage.seen().await, "a restarting (oops), a dropped");
        a.pid().stop();
        assert_eq!((stage.seen().await, stage.system.actors()), (String::new(), Vec::new()));

        let props = stage.props_with("b", |hook| if hook == "started" { Err(Failure::new("no")) } else { Ok(()) });
        let b = stage.system.spawn(props.supervised(Strategy::one_for_one().unlimited())).unwrap();
        while stage.system.metrics().restarts < 20 {
            tokio::task::yield_now().await;
        }
        b.pid().stop();
        assert_eq!(b.pid().terminated().await, Reason::Stopped);
    });
}

#[test]
fn the_children_are_gone_before_the_new_state_starts() {
    play(async |stage| {
        let parent = stage.puppet("p").await;
        stage.child(&parent, stage.props("c")).await;
        give(&parent, [Fail("oops")]);
        assert_eq!(stage.seen().await, "p restarting (oops), c stopping, c stopped, c dropped, p dropped, p started");
    });
}

#[test]
fn a_message_whose_handler_fails_is_a_dead_letter() {
    struct Fragile;
    impl Actor for Fragile {
        type Message = u8;

        async fn receive(&mut self, _: &mut Context<Self>, number: u8) -> Result<(), Failure> {
            match number {
                0 => Ok(()),
                1 => Err(std::io::Error::from(std::io::ErrorKind::ConnectionRefused).into()),
                _ => panic!("on purpose"),
            }
        }
    }
    // A traced actor takes the path of middleware.
    for props in [Props::new(|| Fragile), Props::new(|| Fragile).traced()] {
        play(async |stage| {
            let letters = Arc::new(Mutex::new(Vec::new()));
            let seen = letters.clone();
            let _subscription = stage.system.events().subscribe(move |letter: &DeadLetter| {
                seen.try_lock().unwrap().push((letter.message_type.to_string(), letter.reason));
            });
            let actor = stage.system.spawn(props.clone()).unwrap();
            for number in [0, 1, 0, 2, 0] {
                actor.tell(number).await.unwrap();
            }
            advance(SECOND).await;
            assert_eq!(*letters.try_lock().unwrap(), vec![("u8".to_owned(), SendError::Failed); 2]);
        });
    }
}
