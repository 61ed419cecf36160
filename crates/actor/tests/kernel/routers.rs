//! Pools and groups.

use std::collections::BTreeSet;

use quorate_actor::router::{ROUTEES_MAX, Relay, RouterError, Routing};
use quorate_actor::testkit::{Probe, settle};
use quorate_actor::{Actor, Address, Context, Failure, Mailbox, Overflow, Pid, Props, Reply};
use quorate_actor::{SendError, SpawnError, Strategy, System};

use crate::kernel::stage::Order::{self, Count, Fail, Note};
use crate::kernel::stage::{SECOND, Stage, directive, give, hold, play, run, within};

async fn three(stage: &Stage) -> [Address<Order>; 3] {
    [stage.puppet("a").await, stage.puppet("b").await, stage.puppet("c").await]
}

fn pids<M: Send + 'static>(addresses: &[Address<M>]) -> Vec<Pid> {
    addresses.iter().map(Address::pid).collect()
}

async fn counts(routees: &[Address<Order>]) -> Vec<u32> {
    let mut counts = Vec::new();
    for routee in routees {
        counts.push(routee.ask(Count).await.unwrap());
    }
    counts
}

/// Who gets each of some notes, sent one by one.
async fn takers(stage: &Stage, router: &Address<Order>, count: usize) -> String {
    let mut takers = String::new();
    for _ in 0..count {
        give(router, [Note(0)]);
        takers += stage.seen().await.trim_end_matches(" 0");
    }
    takers
}

#[test]
fn a_round_robin_skips_nobody_when_routees_come_and_go() {
    play(async |stage| {
        let [a, b, c] = three(&stage).await;
        let group = stage.system.spawn_group(Routing::round_robin(), [a.clone(), b.clone(), c.clone()]).unwrap();
        assert_eq!(takers(&stage, group.address(), 4).await, "abca");
        assert_eq!([group.remove(&a.pid()), group.remove(&a.pid())], [true, false]);
        assert_eq!(takers(&stage, group.address(), 3).await, "bcb");
        assert_eq!([group.add(a.clone()), group.add(a.clone())], [Ok(true), Ok(false)]);
        assert_eq!(takers(&stage, group.address(), 3).await, "cab");
        assert_eq!(pids(&group.routees()), pids(&[b, c, a]));
    });
}

#[test]
fn a_random_router_spreads_evenly_and_follows_the_seed() {
    let mut orders = BTreeSet::new();
    for _ in 0..2 {
        play(async |stage| {
            let group = stage.system.spawn_group(Routing::random(), three(&stage).await).unwrap();
            let takers = takers(&stage, group.address(), 300).await;
            assert!(["a", "b", "c"].iter().all(|name| (70..130).contains(&takers.matches(name).count())), "{takers}");
            assert!(takers.contains("aa") && takers.contains("ba"));
            orders.insert(takers);
        });
    }
    assert_eq!(orders.len(), 1);
}

/// Answers with its own pid.
struct Owner;

impl Actor for Owner {
    type Message = (u32, Reply<Pid>);

    async fn receive(&mut self, cx: &mut Context<Self>, (_, reply): Self::Message) -> Result<(), Failure> {
        reply.send(cx.pid());
        Ok(())
    }
}

fn by_key() -> Routing<(u32, Reply<Pid>)> {
    Routing::consistent_hash(|(key, _): &(u32, _)| key)
}

async fn owners(router: &Address<(u32, Reply<Pid>)>) -> Vec<Pid> {
    let mut owners = Vec::new();
    for key in 0..1_000 {
        owners.push(router.ask(|reply| (key, reply)).await.unwrap());
    }
    owners
}

#[test]
fn a_consistent_hash_moves_only_the_keys_that_it_must() {
    play(async |stage| {
        let routees = [(); 5].map(|()| stage.system.spawn(Props::new(|| Owner)).unwrap());
        let group = stage.system.spawn_group(by_key(), routees[..4].to_vec()).unwrap();
        let (before, newcomer) = (owners(group.address()).await, routees[4].pid());
        group.add(routees[4].clone()).unwrap();
        let after = owners(group.address()).await;
        assert!(before.iter().zip(&after).all(|(before, after)| after == before || *after == newcomer));
        for pid in pids(&routees) {
            assert!((150..250).contains(&after.iter().filter(|owner| **owner == pid).count()));
        }
        let reversed = stage.system.spawn_group(by_key(), routees.into_iter().rev()).unwrap();
        assert_eq!(owners(reversed.address()).await, after);
        group.remove(&newcomer);
        assert_eq!(owners(group.address()).await, before);
    });
}

#[test]
fn a_replacement_in_a_pool_gets_the_keys_of_the_one_that_ended() {
    play(async |stage| {
        let pool = stage.system.spawn_pool(by_key(), 4, Props::new(|| Owner)).await.unwrap();
        let (before, ended) = (owners(pool.address()).await, pool.routees()[1].pid());
        ended.poison();
        pool.resize(4).await.unwrap();
        let new = pool.routees().last().unwrap().pid();
        let expected = Vec::from_iter(before.into_iter().map(|owner| if owner == ended { new.clone() } else { owner }));
        assert_eq!(owners(pool.address()).await, expected);
    });
}

#[test]
fn a_broadcast_reaches_the_others_while_it_waits_for_one() {
    play(async |stage| {
        let slow = stage.spawn(stage.props("slow").mailbox(Mailbox::bounded(1, Overflow::Wait))).await;
        let (gone, fast) = (stage.puppet("gone").await, stage.puppet("fast").await);
        let routees = [&slow, &gone, &fast].map(|routee| routee.adapt(Note));
        let group = stage.system.spawn_group(Routing::broadcast(), routees).unwrap();
        gone.pid().kill();
        let held = hold(&slow).await;
        group.address().tell(1).await.unwrap();
        let waiting = group.address().tell(2);
        assert_eq!((waiting.outcome(), group.address().try_tell(3)), (None, Err(SendError::Full)));
        assert_eq!(stage.seen().await, "gone dropped, lost 3 (full), fast 1, fast 2, fast 3");
        drop(held);
        assert_eq!(waiting.await, Ok(()));
        assert_eq!(stage.seen().await, "slow 1, slow 2");
    });
}

#[test]
fn any_router_can_broadcast() {
    play(async |stage| {
        let group = stage.system.spawn_group(Routing::random(), three(&stage).await).unwrap();
        let pool = stage.system.spawn_pool(Routing::round_robin(), 2, stage.props("p")).await.unwrap();
        group.broadcast(|| Note(1)).await.unwrap();
        pool.broadcast(|| Note(1)).await.unwrap();
        assert_eq!(counts(&[group.routees(), pool.routees()].concat()).await, [1; 5]);
    });
}

#[test]
fn routees_that_end_leave_and_no_message_goes_to_them() {
    play(async |stage| {
        let [a, b, c] = three(&stage).await;
        let group = stage.system.spawn_group(Routing::round_robin(), [a.clone(), b.clone(), c.clone()]).unwrap();
        a.pid().kill();
        let _held = hold(&b).await;
        assert_eq!(pids(&group.routees()), [b.pid(), c.pid()]);
        b.pid().poison();
        stage.seen().await;
        assert_eq!(takers(&stage, group.address(), 2).await, "cc");
        group.add(a).unwrap();
        group.remove(&c.pid());
        assert_eq!(group.address().try_tell(Note(1)), Err(SendError::NoRoute));
        assert_eq!(group.broadcast(|| Note(2)).await, Err(SendError::NoRoute));
        assert_eq!(stage.seen().await, "lost 1 (no_route), lost 2 (no_route)");
    });
}

#[test]
fn a_group_ends_with_its_parent_and_leaves_its_routees_running() {
    play(async |stage| {
        let (parent, a) = (stage.puppet("p").await, stage.puppet("a").await);
        let routees = [a.clone()];
        let group = within(&parent, |cx| cx.spawn_group(Routing::random(), routees).unwrap()).await;
        parent.pid().stop();
        group.address().pid().terminated().await;
        assert_eq!(group.address().try_tell(Note(1)), Err(SendError::Stopped));
        assert_eq!(group.add(a.clone()), Err(RouterError::Stopped));
        assert_eq!(a.ask(Count).await, Ok(0));
    });
}

#[test]
fn a_pool_grows_and_shrinks_without_loss() {
    play(async |stage| {
        let pool = stage.system.spawn_pool(Routing::round_robin(), 2, stage.props("a")).await.unwrap();
        pool.resize(4).await.unwrap();
        let routees = pool.routees();
        assert!(routees.iter().all(|routee| routee.pid().status().unwrap().parent == Some(pool.address().pid())));
        let held = hold(&routees[3]).await;
        give(pool.address(), (0..4).map(|_| Note(7)));
        pool.resize(1).await.unwrap();
        give(pool.address(), [Note(7)]);
        drop(held);
        assert_eq!(stage.seen_with("7").await, ["a 7"; 5].join(", "));
        assert_eq!((pids(&pool.routees()), stage.system.actors().len()), (vec![routees[0].pid()], 2));
        assert_eq!(pool.resize(ROUTEES_MAX + 1).await, Err(RouterError::TooMany(ROUTEES_MAX + 1)));
    });
}

#[test]
fn a_pool_supervises_its_routees() {
    play(async |stage| {
        let props = stage.props("a").supervised(Strategy::one_for_one().decide(directive));
        let pool = stage.system.spawn_pool(Routing::round_robin(), 3, props).await.unwrap();
        let first = pids(&pool.routees());
        give(pool.address(), [Fail("restart"), Fail("stop")]);
        settle().await;
        assert_eq!(pids(&pool.routees()), [first[0].clone(), first[2].clone()]);
        give(pool.address(), [Fail("escalate")]);
        settle().await;
        assert_eq!(pids(&pool.routees()).iter().filter(|pid| !first.contains(pid)).count(), 3);
    });
}

#[test]
fn poisoning_a_pool_drains_its_routees_and_stopping_does_not() {
    for (ends, log) in [
        (&[Pid::poison as fn(&Pid)][..], "a 7"),
        (&[Pid::stop], "lost 7 (stopped)"),
        (&[Pid::poison, Pid::stop], "lost 7 (stopped)"),
    ] {
        play(async |stage| {
            let props = stage.props("a").supervised(Strategy::all_for_one().decided_by_parent());
            let pool = stage.system.spawn_pool(Routing::random(), 1, props).await.unwrap();
            let held = hold(pool.address()).await;
            give(pool.address(), [Fail("oops"), Note(7)]);
            for end in ends {
                end(&pool.address().pid());
                settle().await;
            }
            drop(held);
            assert_eq!(stage.seen_with("7").await, log);
            assert_eq!((stage.system.actors(), pool.resize(1).await), (Vec::new(), Err(RouterError::Stopped)));
        });
    }
}

#[test]
fn a_pool_that_can_not_spawn_its_routees_leaves_nothing_behind() {
    play(async |stage| {
        let system = System::builder().on_spawn(|it| it.parent.map_or(Ok(()), |_| Err("no".to_owned()))).build();
        let refusal = system.spawn_pool(Routing::random(), 2, stage.props("a")).await.unwrap_err();
        assert_eq!(refusal, RouterError::Spawn(SpawnError::Refused("no".to_owned())));
        settle().await;
        assert_eq!(system.actors(), []);
    });
}

#[test]
fn an_actor_can_own_a_pool() {
    struct Boss(Address<Pid>);

    impl Actor for Boss {
        type Message = ();

        async fn receive(&mut self, cx: &mut Context<Self>, (): ()) -> Result<(), Failure> {
            let pool = cx.spawn_pool(by_key(), 2, Props::new(|| Owner)).await?;
            Ok(self.0.tell(pool.address().ask(|reply| (1, reply)).await?).await?)
        }
    }

    play(async |stage| {
        let mut probe = Probe::new(&stage.system);
        let address = probe.address();
        let boss = stage.system.spawn_named("boss", Props::new(move || Boss(address.clone()))).unwrap();
        boss.tell(()).await.unwrap();
        let routee = probe.expect().await;
        assert!(routee.name().starts_with("boss/pool$"), "{routee}");
        boss.pid().stop();
        probe.expect_terminated(&routee).await;
        probe.expect_none(SECOND).await;
    });
}

#[test]
fn a_relay_gives_a_router_a_name_while_that_lasts() {
    play(async |stage| {
        let group = stage.system.spawn_group(Routing::round_robin(), three(&stage).await).unwrap();
        stage.system.spawn_named("workers", Relay::to(group.address())).unwrap();
        let found = stage.system.lookup("workers").unwrap();
        give(&found.address().unwrap(), [Note(1), run(|b, _| b.say("too"))]);
        assert_eq!(stage.seen().await, "a 1, b too");
        group.address().pid().stop();
        found.terminated().await;
    });
}

#[test]
fn a_pool_that_nobody_waits_for_is_stopped() {
    play(async |stage| {
        let starting = stage.system.spawn_pool(Routing::round_robin(), 3, stage.props("a"));
        assert!(futures_util::FutureExt::now_or_never(starting).is_none());
        settle().await;
        assert_eq!(stage.system.actors(), []);
    });
}
