//! Props, names, pids and systems.

use std::collections::{BTreeSet, HashSet};

use quorate_actor::{Mailbox, Overflow, Reason, SendError, SpawnError, System};

use crate::kernel::stage::{Order, SECOND, Stage, give, hold, play, within};

#[test]
fn each_sort_of_name_finds_its_actor_until_that_ends() {
    play(async |stage| {
        let (system, props) = (&stage.system, stage.props("a"));
        let parent = system.spawn_named("parent", props.clone()).unwrap();
        let mut actors = vec![system.spawn(props.clone()), system.spawn_prefixed("job", props.clone())];
        actors.extend(
            within(&parent, |cx| {
                [cx.spawn(props.clone()), cx.spawn_prefixed("job", props.clone()), cx.spawn_named("child", props)]
            })
            .await,
        );
        for (actor, start) in actors.into_iter().zip(["$", "job$", "$", "parent/job$", "parent/child"]) {
            let pid = actor.unwrap().pid();
            assert!(pid.name().starts_with(start), "{pid}");
            assert_eq!(system.lookup(&pid.name()), Some(pid.clone()));
            pid.stop();
            pid.terminated().await;
            assert_eq!(system.lookup(&pid.name()), None);
        }
        assert_eq!(system.actors(), [parent.pid()]);
    });
}

#[test]
fn a_name_has_one_actor_at_a_time() {
    play(async |stage| {
        let first = stage.system.spawn_named("one", stage.props("a")).unwrap();
        let refusal = stage.system.spawn_named("one", stage.props("b")).unwrap_err();
        assert_eq!(refusal, SpawnError::NameTaken(first.pid()));
        assert_eq!(stage.seen().await, "a started");

        first.pid().stop();
        first.pid().terminated().await;
        let second = stage.system.spawn_named("one", stage.props("b")).unwrap();
        assert_ne!(first.pid(), second.pid());
        assert_eq!(first.try_tell(Order::Tick), Err(SendError::Stopped));
    });
}

#[test]
fn an_old_name_does_not_find_a_later_actor() {
    play(async |stage| {
        let old = stage.puppet("old").await.pid();
        old.stop();
        old.terminated().await;
        let new = stage.system.spawn_prefixed("job", stage.props("new")).unwrap().pid();
        for name in [&old.name(), &new.name()["job".len()..], "", "$", "$zz", "$ffffffffffffffff"] {
            assert_eq!(stage.system.lookup(name), None, "{name}");
        }
    });
}

#[test]
fn names_are_bounded() {
    play(async |stage| {
        for length in [0, 1_025] {
            let refusal = stage.system.spawn_named(&"n".repeat(length), stage.props("a")).unwrap_err();
            assert_eq!(refusal, SpawnError::NameLength(length));
        }
    });
}

#[test]
fn pids_are_keys_of_sets() {
    play(async |stage| {
        let other = Stage { system: System::new(), log: stage.log.clone() };
        let (a, b, c) = (stage.puppet("a").await, stage.puppet("b").await, other.puppet("c").await);
        let pids = [a.pid(), b.pid(), c.pid(), a.clone().pid(), a.adapt(Order::Note).pid()];
        assert_eq!(BTreeSet::from(pids.clone()).len(), 3);
        let mut set = HashSet::from(pids);
        assert!(set.remove(&a.pid()) && !set.remove(&a.pid()));
        assert_eq!(set.len(), 2);
    });
}

#[test]
fn a_pid_gives_an_address_of_the_right_type_only() {
    play(async |stage| {
        let pid = stage.puppet("a").await.pid();
        assert!(pid.address::<u32>().is_none());
        give(&pid.address().unwrap(), [Order::Note(1)]);
        assert_eq!(stage.seen().await, "a 1");
    });
}

#[test]
fn changing_a_clone_of_props_leaves_the_original() {
    play(async |stage| {
        let original = stage.props("a").stash_capacity(1);
        let small = stage.spawn(original.clone().mailbox(Mailbox::bounded(1, Overflow::Fail))).await;
        let large = stage.spawn(original).await;
        give(&large, [Order::Tick, Order::Tick]);
        give(&small, [Order::Tick]);
        assert_eq!(small.try_tell(Order::Tick), Err(SendError::Full));
    });
}

#[test]
fn parents_and_children_know_each_other() {
    play(async |stage| {
        let parent = stage.puppet("p").await;
        let (a, b) = (stage.child(&parent, stage.props("a")).await, stage.child(&parent, stage.props("b")).await);
        assert_eq!(within(&a, |cx| cx.parent().cloned()).await, Some(parent.pid()));
        assert_eq!(within(&parent, |cx| cx.parent().cloned()).await, None);
        a.pid().stop();
        assert_eq!(stage.seen_with("p ").await, "p saw an end (it was stopped)");
        assert_eq!(within(&parent, |cx| cx.children().cloned().collect::<Vec<_>>()).await, [b.pid()]);
    });
}

#[test]
fn a_shutdown_lets_actors_finish_and_kills_those_that_hang() {
    play(async |stage| {
        let (busy, stuck) = (stage.puppet("busy").await, stage.puppet("stuck").await);
        let _held = hold(&stuck).await;
        give(&busy, [Order::Note(1)]);
        give(&stuck, [Order::Note(2)]);
        stage.system.shutdown_within(SECOND).await;
        assert_eq!(
            stage.seen().await,
            "busy 1, busy stopping, busy stopped, busy dropped, stuck dropped, lost 2 (stopped)"
        );
        assert_eq!(stuck.pid().terminated().await, Reason::Killed);
        assert_eq!(stage.system.spawn(stage.props("late")).unwrap_err(), SpawnError::ShuttingDown);
        assert_eq!(stage.system.actors(), []);
    });
}

#[test]
fn actors_run_on_the_runtime_that_is_given_and_end_with_it() {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build().unwrap();
    let stage = Stage { system: System::builder().runtime(runtime.handle().clone()).build(), log: Default::default() };
    let early = stage.system.spawn(stage.props("early")).unwrap();
    give(&early, [Order::Note(1)]);
    assert_eq!(runtime.block_on(early.ask(Order::Count)), Ok(1));
    drop(runtime);
    let late = stage.system.spawn(stage.props("late")).unwrap();
    assert_eq!([early.try_tell(Order::Tick), late.try_tell(Order::Tick)], [Err(SendError::Stopped); 2]);
    assert_eq!(stage.system.actors(), []);
}

#[test]
fn the_names_of_its_descendants_are_free_when_a_killed_actor_has_ended() {
    play(async |stage| {
        let (system, props) = (stage.system.clone(), stage.props("a"));
        let parent = system.spawn_named("a", props.clone()).unwrap();
        let (for_child, for_grandchild) = (props.clone(), props.clone());
        let child = within(&parent, |cx| cx.spawn_named("b", for_child)).await.unwrap();
        within(&child, |cx| cx.spawn_named("c", for_grandchild)).await.unwrap();

        // A watcher runs before the killed descendants have had their turn.
        let (sender, successors) = tokio::sync::oneshot::channel();
        let _watch = parent.pid().watch(move |_| {
            drop(sender.send(["a/b", "a/b/c"].map(|name| system.spawn_named(name, props.clone()))));
        });
        parent.pid().kill();
        let successors = successors.await.unwrap().map(|successor| successor.unwrap().pid());
        stage.seen().await;
        assert_eq!(["a/b", "a/b/c"].map(|name| stage.system.lookup(name).unwrap()), successors);
    });
}
