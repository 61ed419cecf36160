//! Watching and stopping an actor on another node.

use quorate_actor::{Directive, Pid, Reason, Strategy};

use crate::remote::*;

/// The reasons that a watch reports. The watch lasts as long as the second value.
fn watch(remote: &Remote, pid: &Pid) -> (Probe<Reason>, quorate_actor::Watch) {
    let probe = Probe::new(remote.system());
    let address = probe.address();
    (probe, pid.watch(move |terminated| address.try_tell(terminated.reason).unwrap()))
}

#[test]
fn a_watcher_learns_why_the_actor_has_ended() {
    with_two_nodes(async |_, a, b| {
        let ends: [(fn(&Pid), _); 3] =
            [(Pid::stop, Reason::Stopped), (Pid::poison, Reason::Stopped), (Pid::kill, Reason::Killed)];
        for (end, reason) in ends {
            let pid = a.spawn::<Note>("b:1", "echo").await.unwrap().pid();
            let ended = pid.terminated();
            testkit::settle().await;
            end(&pid);
            assert_eq!(ended.await, reason);
        }
        assert_eq!(a.address::<Note>("b:1", "nobody").pid().terminated().await, Reason::NotFound);

        b.system()
            .spawn_named("frail", Props::new(|| Echo).supervised(Strategy::one_for_one().always(Directive::Stop)))
            .unwrap();
        let frail = a.address("b:1", "frail");
        let ended = frail.pid().terminated();
        frail.tell(Note::Fail).await.unwrap();
        assert_eq!(ended.await.to_string(), "it failed: out of paper");
    });
}

#[test]
fn a_watch_that_is_dropped_reports_nothing() {
    with_two_nodes(async |_, a, _| {
        let pid = echo_on(&a, "b:1").pid();
        let ((mut dropped, first), (mut kept, _second)) = (watch(&a, &pid), watch(&a, &pid));
        testkit::settle().await;
        drop(first);
        pid.stop();
        assert_eq!(kept.expect().await, Reason::Stopped);
        dropped.expect_none(SECOND).await;
    });
}

#[test]
fn a_report_that_is_lost_with_the_connection_is_sent_again() {
    with_two_nodes(async |world, a, b| {
        let (mut reasons, _watch) = watch(&a, &echo_on(&a, "b:1").pid());
        testkit::settle().await;
        world.silence();
        b.system().lookup("echo").unwrap().stop();
        reasons.expect_none(SECOND).await;
        world.cut();
        world.heal();
        assert_eq!(reasons.expect().await, Reason::Stopped);
    });
}

#[test]
fn a_stop_whose_acknowledgement_is_lost_does_not_stop_the_successor() {
    with_two_nodes(async |world, a, b| {
        let echo = echo_on(&a, "b:1");
        ping(&echo).await.unwrap();
        world.set_latency(SECOND / 100);
        echo.pid().stop();
        b.system().lookup("echo").unwrap().terminated().await;
        world.cut();
        b.system().spawn_named("echo", Props::new(|| Echo)).unwrap();
        testkit::advance(SECOND).await;
        ping(&echo).await.unwrap();
    });
}

#[test]
fn watches_fire_on_both_sides_as_soon_as_a_node_shuts_down() {
    with_two_nodes(async |_, a, b| {
        let (of_b, of_a) = (echo_on(&a, "b:1").pid().terminated(), echo_on(&b, "a:1").pid().terminated());
        testkit::settle().await;
        let start_time = tokio::time::Instant::now();
        b.shutdown().await;
        assert_eq!((of_b.await, of_a.await), (Reason::Unreachable, Reason::Unreachable));
        assert!(start_time.elapsed() < SECOND / 100);
    });
}

#[test]
fn a_watch_that_is_made_while_the_peer_restarts_goes_to_the_new_process() {
    with_two_nodes(async |world, a, _| {
        let echo = echo_on(&a, "b:1");
        ping(&echo).await.unwrap();
        world.crash("b:1");
        testkit::advance(SECOND).await;
        let (mut reasons, _watch) = watch(&a, &echo.pid());
        start(world.node("b:1")).await;
        reasons.expect_none(10 * SECOND).await;
        echo.pid().kill();
        assert_eq!(reasons.expect().await, Reason::Killed);
    });
}

#[test]
fn signals_for_a_node_that_never_answers_end_as_a_report_and_a_dead_letter() {
    with_two_nodes(async |_, a, _| {
        let (mut lost, pid) = (dead_letters(&a), echo_on(&a, "c:1").pid());
        pid.stop();
        assert_eq!(pid.terminated().await, Reason::Unreachable);
        assert_eq!(lost.expect().await, ("c:1/echo".into(), SendError::Unreachable));
    });
}

#[test]
fn a_watch_of_a_name_over_the_size_limit_harms_only_itself() {
    with_two_nodes(async |_, a, _| {
        let (mut reasons, _watch) = watch(&a, &echo_on(&a, "b:1").pid());
        let absurd = a.address::<Note>("b:1", "x".repeat(5 << 20));
        assert_eq!(absurd.pid().terminated().await, Reason::Unreachable);
        reasons.expect_none(SECOND).await;
    });
}
