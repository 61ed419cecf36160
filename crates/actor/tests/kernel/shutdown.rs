//! A shutdown delivers what was accepted before it stops anybody.

use std::time::Duration;

use quorate_actor::router::Routing;
use quorate_actor::{Actor, Address, Context, Failure, Props, SendError};
use tokio::time::{Instant, sleep, timeout};

use super::stage::*;

/// Takes 10 ms to pass an order on.
struct Slow(Address<Order>);

impl Actor for Slow {
    type Message = Order;

    async fn receive(&mut self, _: &mut Context<Self>, order: Order) -> Result<(), Failure> {
        sleep(SECOND / 100).await;
        Ok(self.0.tell(order).await?)
    }
}

fn slow(target: &Address<Order>) -> Props<Slow> {
    let target = target.clone();
    Props::new(move || Slow(target.clone()))
}

/// Passes its orders on when it stops.
struct Batcher(Address<Order>, Vec<Order>);

impl Actor for Batcher {
    type Message = Order;

    async fn receive(&mut self, _: &mut Context<Self>, order: Order) -> Result<(), Failure> {
        self.1.push(order);
        Ok(())
    }

    async fn stopping(&mut self, _: &mut Context<Self>) -> Result<(), Failure> {
        give(&self.0, self.1.drain(..));
        Ok(())
    }
}

/// Sends 100 notes and shuts down. The puppet `sink` must get all of them before it stops.
async fn expect_all(stage: &Stage, entry: &Address<Order>) {
    give(entry, (0..100).map(Order::Note));
    let began = Instant::now();
    stage.system.shutdown().await;
    assert!(began.elapsed() < 2 * SECOND, "it waits for the work, and not for its time-out");
    let seen = stage.seen_with("sink").await;
    assert_eq!(seen.split(", ").position(|line| line == "sink stopping"), Some(100), "{seen}");
}

#[test]
fn a_relay_delivers_its_backlog() {
    play(async |stage| {
        let relay = stage.system.spawn(slow(&stage.puppet("sink").await)).unwrap();
        expect_all(&stage, &relay).await;
    });
}

#[test]
fn children_and_routers_deliver_their_backlogs() {
    play(async |stage| {
        let parent = stage.puppet("parent").await;
        let group = stage.system.spawn_group(Routing::round_robin(), [stage.puppet("sink").await]).unwrap();
        let pool = stage.system.spawn_pool(Routing::round_robin(), 3, slow(group.address())).await.unwrap();
        let relay = slow(pool.address());
        expect_all(&stage, &within(&parent, |cx| cx.spawn(relay).unwrap()).await).await;
    });
}

#[test]
fn the_outputs_of_futures_are_delivered() {
    play(async |stage| {
        let (piper, sink) = (stage.puppet("piper").await, stage.puppet("sink").await);
        let later = async |order| (sleep(SECOND).await, order).1;
        let entry = piper.adapt(move |order| {
            let sink = sink.clone();
            run(move |_, cx| cx.pipe_to(&sink, later(order)))
        });
        expect_all(&stage, &entry).await;
    });
}

#[test]
fn what_an_actor_sends_while_it_stops_reaches_older_actors_and_their_children() {
    play(async |stage| {
        let sink = stage.child(&stage.puppet("parent").await, stage.props("sink")).await;
        let relay = stage.system.spawn(slow(&sink)).unwrap();
        let batcher = stage.system.spawn(Props::new(move || Batcher(relay.clone(), Vec::new()))).unwrap();
        expect_all(&stage, &batcher).await;
    });
}

#[test]
fn tickers_do_not_keep_it_busy() {
    play(async |stage| {
        let relay = slow(&stage.puppet("sink").await);
        let pool = stage.system.spawn_pool(Routing::round_robin(), 1, relay).await.unwrap();
        let entry = stage.system.spawn(slow(pool.address())).unwrap();
        entry.tell_every(SECOND / 1_000, || Order::Tick);
        expect_all(&stage, &entry).await;
    });
}

#[test]
#[expect(clippy::disallowed_methods, reason = "users' handlers spawn with tokio")]
fn a_relay_may_send_from_a_task_of_tokio() {
    struct Spawner(Address<Order>);

    impl Actor for Spawner {
        type Message = Order;

        async fn receive(&mut self, _: &mut Context<Self>, order: Order) -> Result<(), Failure> {
            let target = self.0.clone();
            Ok(tokio::spawn(async move { target.tell(order).await }).await??)
        }
    }
    play(async |stage| {
        let sink = stage.puppet("sink").await;
        let last = stage.system.spawn(Props::new(move || Spawner(sink.clone()))).unwrap();
        expect_all(&stage, &stage.system.spawn(slow(&last)).unwrap()).await;
    });
}

#[test]
fn a_producer_that_goes_on_is_refused_and_loses_nothing_that_was_accepted() {
    play(async |stage| {
        let sink = stage.puppet("sink").await;
        let relay = stage.system.spawn(slow(&sink)).unwrap();
        let producer = async {
            let mut accepted = 0;
            while relay.tell(Order::Tick).await.is_ok() {
                accepted += 1;
                sleep(SECOND / 200).await;
            }
            accepted
        };
        let (accepted, outcome) = tokio::join!(biased; producer, stage.system.try_shutdown(10 * SECOND));
        assert_eq!(outcome.unwrap_err().to_string(), "the shutdown left work undone; messages refused: 1");
        assert_eq!(sink.pid().status().unwrap().received, accepted);
    });
}

#[test]
fn work_that_waits_for_a_tick_is_finished() {
    play(async |stage| {
        let a = stage.puppet("a").await;
        // The ticks of other timers must not crowd it out.
        within(&a, |cx| cx.schedule_repeatedly(SECOND, || run(|_, _| ()))).await;
        within(&a, |cx| cx.schedule_repeatedly(SECOND, || run(|_, cx| cx.unstash_all()))).await;
        within(&a, |cx| cx.schedule_repeatedly(SECOND, || run(|_, _| ()))).await;
        within(&a, |cx| cx.stash(Order::Note(1)).unwrap()).await;
        assert_eq!(stage.system.try_shutdown(10 * SECOND).await, Ok(()));
        assert_eq!(stage.seen().await, "a 1, a stopping, a stopped, a dropped");
    });
}

#[test]
fn what_could_not_be_finished_is_reported() {
    play(async |stage| {
        let stuck = stage.system.spawn_named("stuck", stage.props("stuck")).unwrap();
        let _held = hold(&stuck).await;
        give(&stuck, (0..3).map(Order::Note));
        let late = async {
            sleep(SECOND / 2).await;
            stuck.try_tell(Order::Tick)
        };
        let (outcome, late) = tokio::join!(biased; stage.system.try_shutdown(SECOND), late);
        let expected = r#"the shutdown left work undone; messages not delivered: 3 {"stuck": 3}; messages refused: 1; actors killed: ["stuck"]"#;
        assert_eq!((&*outcome.unwrap_err().to_string(), late), (expected, Err(SendError::Stopped)));
    });
}

#[test]
fn a_child_that_is_never_idle_still_stops_properly() {
    play(async |stage| {
        let child = stage.child(&stage.puppet("parent").await, stage.props("child")).await;
        within(&child, |cx| cx.pipe_to_self(std::future::pending())).await;
        assert_eq!(stage.system.try_shutdown(SECOND).await, Ok(()));
        assert_eq!(stage.seen_with("stopped").await, "child stopped, parent stopped");
    });
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_message_slips_between_actors_on_several_threads() {
    fn bounce(hops: u32, [here, there]: [Address<Order>; 2]) -> Order {
        run(move |_, _| {
            hops.checked_sub(1).into_iter().for_each(|hops| give(&there, [bounce(hops, [there.clone(), here.clone()])]))
        })
    }
    for _ in 0..20 {
        let stage = Stage { system: quorate_actor::System::new(), log: Log::default() };
        let pair = ["a", "b"].map(|name| stage.system.spawn(stage.props(name)).unwrap());
        give(&pair[0], [bounce(200, pair.clone())]);
        assert_eq!(stage.system.try_shutdown(600 * SECOND).await, Ok(()));
        assert_eq!(pair.map(|it| it.pid().status().unwrap().received), [101, 100]);
    }
}

/// Takes this long for a number, and then sends itself the next lower one. It can tick ten times as fast.
struct Countdown {
    step: Duration,
    ticks: bool,
}

impl Actor for Countdown {
    type Message = u32;

    async fn started(&mut self, cx: &mut Context<Self>) -> Result<(), Failure> {
        if self.ticks {
            cx.schedule_repeatedly(self.step / 10, || 0);
        }
        Ok(())
    }

    async fn receive(&mut self, cx: &mut Context<Self>, number: u32) -> Result<(), Failure> {
        if !self.step.is_zero() {
            sleep(self.step).await;
        }
        Ok(number.checked_sub(1).map_or(Ok(()), |next| cx.address().try_tell(next))?)
    }
}

fn countdown(stage: &Stage, step: Duration, ticks: bool) -> Address<u32> {
    stage.system.spawn(Props::new(move || Countdown { step, ticks })).unwrap()
}

#[test]
fn an_endless_loop_that_keeps_a_paused_clock_still_is_cut_short_and_reported() {
    play(async |stage| {
        countdown(&stage, Duration::ZERO, false).try_tell(u32::MAX).unwrap();
        let error = timeout(SECOND, stage.system.try_shutdown(10 * SECOND)).await.unwrap().unwrap_err();
        // The message that is refused, and the one whose handler fails on that.
        assert_eq!((error.undelivered, error.killed.len()), (2, 0));
    });
}

#[test]
fn jobs_that_take_several_messages_each_are_no_loop() {
    play(async |stage| {
        let actor = countdown(&stage, SECOND / 100, false);
        (0..100).for_each(|_| actor.try_tell(3).unwrap());
        countdown(&stage, SECOND / 100, false).try_tell(600).unwrap();
        assert_eq!(stage.system.try_shutdown(10 * SECOND).await, Ok(()));
    });
}

#[test]
fn ticks_that_come_faster_than_they_are_handled_do_not_hold_it_up() {
    for step in [SECOND / 50, SECOND] {
        play(async |stage| {
            countdown(&stage, step, true);
            sleep(3 * SECOND).await;
            assert_eq!(timeout(2 * SECOND, stage.system.try_shutdown(10 * SECOND)).await, Ok(Ok(())));
        });
    }
}
