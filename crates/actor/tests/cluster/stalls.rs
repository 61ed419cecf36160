//! A handler outlasts an outage of a journal that it uses through a reminder or through other actors.

use std::iter::repeat_with;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use quorate_actor::cluster::membership::MembershipError;
use quorate_actor::cluster::reminders::{Reminders, Schedule};
use quorate_actor::cluster::{Cluster, Kind, Placing};
use quorate_actor::persistence::{Change, Durable, Journal as _};
use quorate_actor::remote::Protocol;
use quorate_actor::{ASK_TIMEOUT, Actor, Address, Ask, AskError, Context, Epoch, Failure, Reply, SendError};
use tokio::time::{Instant, sleep};

use crate::cluster::members::{World, until};
use crate::cluster::workers::{LONG, SECOND};
use crate::persistence::holders::{Fate, Flaky};

#[derive(Protocol)]
enum Errand {
    /// It is passed on so many times, and the last clerk saves.
    Save(u32, Reply<()>),
    /// The next clerk saves, and this one sets a time-out.
    SaveInTime(Reply<()>),
    /// It is passed on so many times, and the last clerk sleeps.
    Sleep(u32, Reply<()>),
    /// Answers how many reminders it has afterwards.
    Set(Reply<usize>),
    Cancel(Reply<bool>),
    /// It is passed on so many times, and the last clerk saves now and then without answering.
    Dawdle(u32, Reply<()>),
    /// Asks the next clerk after this time, and turns an error into text.
    AskLater(Duration, Reply<()>),
    /// After 50 ms, it is passed on with its reply, so many times.
    Relay(u32, Reply<()>),
    /// This clerk is asked to save.
    Delegate(Address<Errand>, Reply<()>),
}

struct Clerk {
    cluster: Cluster,
    identity: String,
    state: Durable<u64>,
}

impl Actor for Clerk {
    type Message = Errand;

    async fn started(&mut self, cx: &mut Context<Self>) -> Result<(), Failure> {
        // As text, so that the host can't go by the type of the error.
        Ok(self.state.open(self.identity.clone(), cx.epoch()).await.map_err(|error| error.to_string())?)
    }

    async fn receive(&mut self, _: &mut Context<Self>, errand: Errand) -> Result<(), Failure> {
        let next: Address<Errand> = self.cluster.address("clerk", &format!("{}x", self.identity));
        let reminders = self.cluster.reminders_of("clerk", &self.identity);
        let reply = match errand {
            Errand::Save(0, reply) => self.state.save(1).await.map(|_| reply)?,
            Errand::Save(hops, reply) => next.ask(|it| Errand::Save(hops - 1, it)).await.map(|()| reply)?,
            Errand::SaveInTime(reply) => {
                next.ask(|it| Errand::Save(0, it)).timeout(ASK_TIMEOUT).await.map(|()| reply)?
            }
            Errand::Sleep(0, reply) => {
                sleep(2 * ASK_TIMEOUT).await;
                reply
            }
            Errand::Sleep(hops, reply) => next.ask(|it| Errand::Sleep(hops - 1, it)).await.map(|()| reply)?,
            Errand::Dawdle(0, _reply) => loop {
                self.state.save(1).await?;
                sleep(2 * SECOND).await;
            },
            Errand::Dawdle(hops, reply) => next.ask(|it| Errand::Dawdle(hops - 1, it)).await.map(|()| reply)?,
            Errand::AskLater(delay, reply) => {
                sleep(delay).await;
                next.ask(|it| Errand::Save(0, it)).await.map_err(|error| error.to_string())?;
                reply
            }
            Errand::Delegate(to, reply) => to.ask(|it| Errand::Save(0, it)).await.map(|()| reply)?,
            Errand::Relay(0, reply) => reply,
            Errand::Relay(hops, reply) => {
                sleep(SECOND / 20).await;
                return Ok(next.tell(Errand::Relay(hops - 1, reply)).await?);
            }
            Errand::Set(reply) => {
                reminders.set("call", Schedule::after(10 * LONG), Errand::Cancel).await?;
                reply.send(reminders.list().await?.len());
                return Ok(());
            }
            Errand::Cancel(reply) => {
                reply.send(reminders.cancel("call").await?);
                return Ok(());
            }
        };
        reply.send(());
        Ok(())
    }
}

fn clerks(journal: &Arc<Flaky>) -> Kind<Clerk> {
    let journal = journal.clone();
    Kind::new("clerk", move |activation| Clerk {
        cluster: activation.cluster().clone(),
        identity: activation.identity().to_owned(),
        state: Durable::new(journal.clone()),
    })
}

fn outage(writes: usize) -> impl Iterator<Item = Fate> {
    repeat_with(|| Fate::IsLost).take(writes)
}

fn ask<T>(member: &Cluster, identity: usize, errand: fn(Reply<T>) -> Errand) -> Ask<T> {
    member.address("clerk", &identity.to_string()).ask(errand).timeout(LONG)
}

/// Returns when all of them route by the same view.
async fn hosts(count: usize, kind: impl Fn() -> Kind<Clerk>) -> Vec<Cluster> {
    let world = World::default();
    let mut members = Vec::new();
    for _ in 0..count {
        members.push(world.member().await.kind(kind()).start().await.unwrap());
    }
    let homes = |member: &Cluster| Vec::from_iter((0..64).map(|it| Some(member.home("clerk", &it.to_string())?.id)));
    let agree = |member: &Cluster| homes(member) == homes(&members[count - 1]);
    until("all host clerks", || members.iter().all(agree)).await;
    members
}

/// There are more of them than the search for cycles admits.
#[tokio::test(start_paused = true)]
async fn chains_of_asks_wait_for_the_journal_at_their_end() {
    const CHAINS: usize = 200;
    let journal = Flaky::new(outage(25 * CHAINS));
    let members = hosts(2, || clerks(&journal)).await;
    let a = &members[0];
    let began = Instant::now();
    for answer in Vec::from_iter((0..CHAINS).map(|chain| ask(a, chain, |reply| Errand::Save(3, reply)))) {
        assert_eq!(answer.await, Ok(()));
    }
    assert!(began.elapsed() > 3 * ASK_TIMEOUT);
}

#[tokio::test(start_paused = true)]
async fn a_slow_journal_does_not_keep_an_ask_from_timing_out() {
    let journal = Flaky::new(repeat_with(|| Fate::Takes(Duration::from_millis(1_100))).take(100));
    let a = World::default().member().await.kind(clerks(&journal)).start().await.unwrap();
    let began = Instant::now();
    assert_eq!(ask(&a, 0, |reply| Errand::Dawdle(1, reply)).await, Err(AskError::Unanswered));
    assert_eq!(began.elapsed().as_secs(), 10);
}

#[tokio::test(start_paused = true)]
async fn a_handler_waits_for_an_actor_that_can_not_start_without_its_journal() {
    let placed = |kind: Kind<Clerk>| kind.placement(|it: &Placing<'_>| (it.home + 1) % it.candidates.len());
    for placement in [|kind| kind, placed] {
        let journal = Flaky::new([]);
        let members = hosts(3, || placement(clerks(&journal))).await;
        for clerk in 0..8 {
            ask(&members[0], clerk, |reply| Errand::Save(0, reply)).await.unwrap();
        }
        journal.set_opens_fail_after(Some(Duration::ZERO));
        let answers = join_all((0..80).map(|it| ask(&members[0], it % 8, |reply| Errand::Save(2, reply))));
        sleep(10 * SECOND).await;
        let from_outside = members[1].address("clerk", "0x").ask(|reply| Errand::Save(0, reply)).await;
        assert!(matches!(from_outside, Err(AskError::Activation(_))), "{from_outside:?}");
        sleep(50 * SECOND).await;
        journal.set_opens_fail_after(None);
        assert_eq!(answers.await, vec![Ok(()); 80]);
    }
}

#[tokio::test(start_paused = true)]
async fn a_handler_also_waits_through_an_address_that_came_in_a_message() {
    let journal = Flaky::new([]);
    let a = &hosts(1, || clerks(&journal)).await[0];
    ask(a, 0, |reply| Errand::Save(0, reply)).await.unwrap();
    journal.set_opens_fail_after(Some(Duration::ZERO));
    let answer = a.address("clerk", "0").ask(|reply| Errand::Delegate(a.address("clerk", "1"), reply)).timeout(LONG);
    sleep(30 * SECOND).await;
    journal.set_opens_fail_after(None);
    assert_eq!(answer.await, Ok(()));
}

/// The last of these outlasts the hang time-out.
#[tokio::test(start_paused = true)]
async fn a_handler_waits_however_slowly_the_journal_fails() {
    for (failing_after, outage) in [(SECOND / 2, 20 * SECOND), (10 * SECOND, 100 * SECOND), (LONG, 50 * SECOND)] {
        let journal = Flaky::new([]);
        let members = hosts(2, || clerks(&journal).hang_timeout(30 * SECOND)).await;
        for clerk in 0..8 {
            ask(&members[0], clerk, |reply| Errand::Save(0, reply)).await.unwrap();
        }
        journal.set_opens_fail_after(Some(failing_after));
        let answers = join_all((0..24).map(|it| ask(&members[0], it % 8, |reply| Errand::Save(1, reply))));
        sleep(outage).await;
        journal.set_opens_fail_after(None);
        assert_eq!(answers.await, vec![Ok(()); 24], "{failing_after:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_handler_does_not_wait_for_an_actor_that_can_not_read_its_state() {
    let journal = Flaky::new([]);
    journal.write("0x", Epoch::default(), 0, Change::Replace(b"no number".into())).await.unwrap();
    let members = hosts(1, || clerks(&journal)).await;
    let began = Instant::now();
    assert_eq!(ask(&members[0], 0, |reply| Errand::Save(1, reply)).await, Err(AskError::Unanswered));
    assert!(began.elapsed() < ASK_TIMEOUT);
}

#[tokio::test(start_paused = true)]
async fn members_that_leave_together_finish_the_handlers_that_send() {
    for count in 1..=4 {
        let journal = Flaky::new([]);
        let members = hosts(count, || clerks(&journal)).await;
        for clerk in 0..16 {
            ask(&members[0], clerk, |reply| Errand::Save(0, reply)).await.unwrap();
        }
        let answers =
            join_all((0..80).map(|it| ask(&members[0], it % 16, |reply| Errand::AskLater(2 * SECOND, reply))));
        sleep(SECOND / 10).await;
        let left = join_all(members.iter().map(Cluster::leave)).await;
        assert!(left.iter().all(Result::is_ok), "{left:?}");
        assert_eq!(answers.await, vec![Ok(()); 80]);
    }
}

#[tokio::test(start_paused = true)]
async fn a_member_that_works_off_one_kind_may_become_the_last_host_of_another() {
    for extra in 0..2 {
        let world = World::default();
        let journal = Flaky::new([]);
        let mut members = Vec::new();
        for member in 0..2 {
            let builder = world.member().await.kind(clerks(&journal));
            let builder = if member == extra { builder.kind(world.counters()) } else { builder };
            members.push(builder.start().await.unwrap());
        }
        until("both have the view", || members.iter().all(|it| it.membership().view().members.len() == 2)).await;
        let answers = join_all((0..160).map(|it| ask(&members[0], it % 16, |reply| Errand::Relay(2, reply))));
        let left = join_all(members.iter().map(Cluster::leave)).await;
        assert!(left.iter().all(Result::is_ok), "{left:?}");
        assert_eq!(answers.await, vec![Ok(()); 160]);
    }
}

#[tokio::test(start_paused = true)]
async fn the_last_host_waits_for_a_message_that_is_passed_on() {
    let members = hosts(1, || clerks(&Flaky::new([]))).await;
    let answer = ask(&members[0], 0, |reply| Errand::Relay(240, reply));
    members[0].leave().await.unwrap();
    assert_eq!(answer.await, Ok(()));
}

#[tokio::test(start_paused = true)]
async fn the_last_host_reports_what_a_handler_sends_too_late() {
    let journal = Flaky::new([]);
    let members = hosts(1, || clerks(&journal)).await;
    let _answer = ask(&members[0], 0, |reply| Errand::AskLater(15 * SECOND, reply));
    let left = members[0].leave().await;
    assert!(matches!(left, Err(MembershipError::Lost { .. })), "{left:?}");
}

#[tokio::test(start_paused = true)]
async fn other_asks_time_out_and_the_message_is_reported() {
    let errands: [fn(Reply<()>) -> Errand; 2] = [Errand::SaveInTime, |reply| Errand::Sleep(1, reply)];
    for errand in errands {
        let a = World::default().member().await.kind(clerks(&Flaky::new(outage(25)))).start().await.unwrap();
        let began = Instant::now();
        assert_eq!(ask(&a, 0, errand).await, Err(AskError::Unanswered));
        assert!((ASK_TIMEOUT..ASK_TIMEOUT + SECOND).contains(&began.elapsed()));
        assert_eq!(a.system().metrics().dead_letters.get(&SendError::Stopped), Some(&1));
    }
}

#[tokio::test(start_paused = true)]
async fn a_handler_changes_its_reminders_through_an_outage() {
    let journal = Flaky::new(outage(12).chain([Fate::Succeeds, Fate::IsLost, Fate::LosesItsAnswer]));
    let kind = clerks(&journal).hang_timeout(2 * SECOND);
    let a = World::default().member().await.kind(kind).reminders(Reminders::new(journal)).start().await.unwrap();
    assert_eq!(ask(&a, 0, Errand::Set).await, Ok(1));
    assert_eq!(ask(&a, 0, Errand::Cancel).await, Ok(true));
    assert_eq!(ask(&a, 0, Errand::Cancel).await, Ok(false));
}

#[tokio::test(start_paused = true)]
async fn a_handler_does_not_wait_for_reminders_that_no_member_keeps() {
    let a = World::default().member().await.kind(clerks(&Flaky::new([]))).start().await.unwrap();
    assert_eq!(ask(&a, 0, Errand::Set).timeout(Duration::from_secs(60)).await, Err(AskError::Unanswered));
}
