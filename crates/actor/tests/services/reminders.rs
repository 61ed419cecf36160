//! Reminders. Tests with one member use no socket, so they run on tokio's paused clock.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::{Duration, SystemTime};

use quorate_actor::cluster::providers::Test;
use quorate_actor::cluster::reminders::{ReminderError, Reminders, RemindersOf, Schedule};
use quorate_actor::cluster::{ClusterBuilder, Kind};
use quorate_actor::persistence::MemoryJournal;
use quorate_actor::remote::Protocol;
use quorate_actor::testkit::Probe;
use quorate_actor::{Actor, Address, Context, Failure, Props, Reply, System};
use tokio::time::{Instant, sleep};

use crate::services::members::{Member, until};

const SECOND: Duration = Duration::from_secs(1);
const DAY: Duration = Duration::from_secs(24 * 60 * 60);

#[derive(Debug, Protocol)]
enum Alarm {
    Ring(String, Reply<()>),
}

/// Leaves the answer to the test.
struct Sleeper(Address<Alarm>);

impl Actor for Sleeper {
    type Message = Alarm;

    async fn receive(&mut self, _: &mut Context<Self>, alarm: Alarm) -> Result<(), Failure> {
        Ok(self.0.tell(alarm).await?)
    }
}

/// What outlasts the members.
struct World {
    provider: Test,
    settings: Reminders,
    alarms: Probe<Alarm>,
    start: Instant,
    /// By how many seconds the wall clock was set forward.
    skipped: Arc<AtomicU64>,
}

impl World {
    fn new() -> Self {
        let (start, skipped) = (Instant::now(), Arc::<AtomicU64>::default());
        let offset = skipped.clone();
        let clock = move || SystemTime::UNIX_EPOCH + start.elapsed() + Duration::from_secs(offset.load(Relaxed));
        let settings = Reminders::new(Arc::new(MemoryJournal::new())).clock(clock);
        Self { provider: Test::new(), settings, alarms: Probe::new(&System::new()), start, skipped }
    }

    fn configure(&self, member: ClusterBuilder) -> ClusterBuilder {
        let alarms = self.alarms.address();
        member.kind(Kind::new("sleeper", move |_| Sleeper(alarms.clone()))).reminders(self.settings.clone())
    }

    async fn member(&self) -> Member {
        Member::start(&self.provider, |member| self.configure(member)).await
    }

    fn skip(&self, time: Duration) {
        self.skipped.fetch_add(time.as_secs(), Relaxed);
    }

    /// Answers the next alarm. Returns its text, and the seconds since the start.
    async fn answer(&mut self) -> (String, u64) {
        let Alarm::Ring(text, reply) = self.alarms.expect().await;
        reply.send(());
        (text, self.start.elapsed().as_secs())
    }
}

async fn set(reminders: &RemindersOf, name: &str, schedule: Schedule) -> Result<(), ReminderError> {
    reminders.set(name, schedule, |reply| Alarm::Ring(name.to_owned(), reply)).await
}

#[tokio::test(start_paused = true)]
async fn a_single_reminder_comes_when_it_is_due_and_is_then_gone() {
    let mut world = World::new();
    let member = world.member().await;
    let ada = member.reminders_of("sleeper", "ada");
    set(&ada, "late", Schedule::at(SystemTime::UNIX_EPOCH + 20 * SECOND)).await.unwrap();
    set(&ada, "early", Schedule::at(SystemTime::UNIX_EPOCH + 10 * SECOND)).await.unwrap();
    let listed: Vec<_> = ada.list().await.unwrap().into_iter().map(|it| (it.name, it.due)).collect();
    assert_eq!(listed[0], ("early".into(), SystemTime::UNIX_EPOCH + 10 * SECOND));
    assert_eq!(member.reminders_of("sleeper", "bob").list().await, Ok(Vec::new()));

    assert_eq!(world.answer().await, ("early".into(), 10));
    assert_eq!(world.answer().await, ("late".into(), 20));
    world.alarms.expect_none(20 * SECOND).await;
    assert_eq!(ada.list().await, Ok(Vec::new()));
}

#[tokio::test(start_paused = true)]
async fn a_periodic_reminder_skips_what_it_has_missed_and_ends_when_it_is_cancelled() {
    let mut world = World::new();
    let member = world.member().await;
    let ada = member.reminders_of("sleeper", "ada");
    set(&ada, "tick", Schedule::at(SystemTime::UNIX_EPOCH + 5 * SECOND).then_every(10 * SECOND)).await.unwrap();
    assert_eq!([world.answer().await.1, world.answer().await.1], [5, 15]);
    sleep(SECOND / 2).await;
    world.skip(DAY);
    assert_eq!([world.answer().await.1, world.answer().await.1], [16, 25]);
    assert_eq!((ada.cancel("tick").await, ada.cancel("tick").await), (Ok(true), Ok(false)));
    world.alarms.expect_none(25 * SECOND).await;
}

#[tokio::test(start_paused = true)]
async fn a_reminder_is_repeated_until_it_is_answered() {
    let mut world = World::new();
    let member = world.member().await;
    set(&member.reminders_of("sleeper", "ada"), "up", Schedule::after(SECOND)).await.unwrap();
    drop(world.alarms.expect().await);
    let _never_answered = world.alarms.expect().await;
    assert_eq!(world.answer().await.0, "up");
    world.alarms.expect_none(20 * SECOND).await;
}

#[tokio::test(start_paused = true)]
async fn the_answer_to_a_reminder_does_not_end_its_replacement() {
    let mut world = World::new();
    let member = world.member().await;
    let ada = member.reminders_of("sleeper", "ada");
    set(&ada, "snooze", Schedule::after(SECOND)).await.unwrap();
    let Alarm::Ring(_, reply) = world.alarms.expect().await;
    set(&ada, "snooze", Schedule::after(9 * SECOND)).await.unwrap();
    reply.send(());
    assert_eq!(world.answer().await.0, "snooze");
}

#[tokio::test(start_paused = true)]
async fn many_reminders_that_are_due_together_all_come_once() {
    let mut world = World::new();
    let member = world.member().await;
    let ada = member.reminders_of("sleeper", "ada");
    let names: Vec<_> = (100..350).map(|number| number.to_string()).collect();
    for name in &names {
        set(&ada, name, Schedule::after(SECOND)).await.unwrap();
    }
    for name in &names {
        assert_eq!(&world.answer().await.0, name);
    }
    world.alarms.expect_none(10 * SECOND).await;
}

#[tokio::test(start_paused = true)]
async fn reminders_that_are_never_answered_do_not_starve_the_others() {
    let mut world = World::new();
    let member = world.member().await;
    let ada = member.reminders_of("sleeper", "ada");
    // More than twice what a shard has under way, so that repetitions alone could keep it busy.
    let hanging = 150;
    for number in 0..hanging {
        set(&ada, &number.to_string(), Schedule::after(SECOND)).await.unwrap();
    }
    set(&ada, "healthy", Schedule::after(2 * SECOND)).await.unwrap();
    let mut unanswered = std::collections::BTreeMap::new();
    while unanswered.len() <= hanging {
        let Alarm::Ring(name, reply) = world.alarms.expect().await;
        assert!(unanswered.insert(name.clone(), reply).is_none(), "{name} came twice before all had come once");
    }
    assert!(unanswered.contains_key("healthy"));
}

#[tokio::test(start_paused = true)]
async fn a_short_period_and_a_full_shard_are_refused() {
    let mut world = World::new();
    world.settings = world.settings.shard_bytes_max(300);
    let member = world.member().await;
    let ada = member.reminders_of("sleeper", "ada");
    let zero = Duration::ZERO;
    assert_eq!(set(&ada, "a", Schedule::every(zero)).await, Err(ReminderError::PeriodTooShort(zero)));
    set(&ada, "a", Schedule::after(Duration::MAX)).await.unwrap();
    set(&ada, "a", Schedule::every(Duration::MAX)).await.unwrap();
    assert!(matches!(set(&ada, "b", Schedule::after(DAY)).await, Err(ReminderError::Full { limit: 300, .. })));
    assert_eq!(ada.list().await.unwrap().len(), 1);
}

#[tokio::test(start_paused = true)]
async fn reminders_outlast_the_death_of_a_member_and_then_of_the_whole_cluster() {
    let mut world = World::new();
    let mut members = Member::many(3, &world.provider, |member| world.configure(member)).await;
    let names: Vec<_> = (10..50).map(|number| number.to_string()).collect();
    for name in &names {
        set(&members[0].reminders_of("sleeper", name), name, Schedule::every(DAY)).await.unwrap();
    }
    let next_day = async |world: &mut World| {
        world.skip(DAY);
        let mut missing = names.clone();
        while !missing.is_empty() {
            let (name, _) = world.answer().await;
            missing.retain(|it| *it != name);
        }
    };

    members.pop();
    next_day(&mut world).await;

    members.clear();
    let _successor = world.member().await;
    next_day(&mut world).await;
}

#[tokio::test(start_paused = true)]
async fn a_reminder_for_an_actor_that_can_never_be_activated_is_refused() {
    let member = World::new().member().await;
    let reminders = member.reminders_of("sleeper", &"x".repeat(1_024));
    let outcome = reminders.set("never", Schedule::after(SECOND), |reply| Alarm::Ring(String::new(), reply)).await;
    assert_eq!(outcome, Err(ReminderError::IdentityTooLong));
    assert_eq!(reminders.list().await, Ok(Vec::new()));
}

/// The protocol of the sleepers, as a later build calls it.
#[derive(Protocol)]
#[protocol(name = "Alarm")]
enum Bell {
    Ring(String, Reply<()>),
}

/// Takes as many seconds as the text says. After a `+`, it takes them in a future.
struct Slow(Arc<AtomicU64>);

impl Actor for Slow {
    type Message = Bell;

    async fn receive(&mut self, cx: &mut Context<Self>, Bell::Ring(text, reply): Bell) -> Result<(), Failure> {
        self.0.fetch_add(1, Relaxed);
        let work = async move |time| {
            sleep(time).await;
            reply.send(());
        };
        let work = work(text.parse::<u32>()? * SECOND);
        if text.starts_with('+') {
            cx.reenter(work, |_, _, ()| Ok(()));
        } else {
            work.await;
        }
        Ok(())
    }
}

async fn slow_member(world: &World, runs: &Arc<AtomicU64>) -> Member {
    let runs = runs.clone();
    let kind = Kind::new("sleeper", move |_| Slow(runs.clone()));
    Member::start(&world.provider, |member| member.kind(kind).reminders(world.settings.clone())).await
}

#[tokio::test(start_paused = true)]
async fn a_reminder_that_takes_long_runs_once() {
    let (world, runs) = (World::new(), Arc::default());
    let members = [slow_member(&world, &runs).await, slow_member(&world, &runs).await];
    sleep(SECOND).await;
    let all = (0..)
        .zip(["6", "+6", "100", "+100", "100", "100"])
        .map(|(number, seconds): (u8, _)| (members[0].reminders_of("sleeper", &number.to_string()), seconds));
    let all = Vec::from_iter(all);
    for (reminders, seconds) in &all {
        reminders.set("up", Schedule::after(SECOND), |reply| Bell::Ring(seconds.to_string(), reply)).await.unwrap();
    }
    sleep(110 * SECOND).await;
    assert_eq!(runs.load(Relaxed), 6);
    for (reminders, _) in &all {
        assert_eq!(reminders.list().await, Ok(Vec::new()));
    }
}

#[tokio::test(start_paused = true)]
async fn a_late_answer_ends_a_reminder_that_was_repeated() {
    let mut world = World::new();
    let member = world.member().await;
    let ada = member.reminders_of("sleeper", "ada");
    set(&ada, "up", Schedule::after(SECOND)).await.unwrap();
    let (Alarm::Ring(_, first), _second) = (world.alarms.expect().await, world.alarms.expect().await);
    first.send(());
    sleep(SECOND).await;
    assert_eq!(ada.list().await, Ok(Vec::new()));
}

#[tokio::test(start_paused = true)]
async fn a_message_that_can_never_be_answered_is_refused() {
    let member = World::new().member().await;
    let ada = member.reminders_of("sleeper", "ada");
    let outcome = ada.set("up", Schedule::after(SECOND), |_: Reply<()>| crate::remote::Note::Number(1)).await;
    assert!(outcome.unwrap_err().to_string().contains("no Reply"));
    assert_eq!(ada.list().await, Ok(Vec::new()));
}

#[tokio::test(start_paused = true)]
async fn a_stored_reminder_outlasts_the_renaming_of_its_protocol() {
    let (world, runs) = (World::new(), Arc::default());
    let old = world.member().await;
    set(&old.reminders_of("sleeper", "ada"), "0", Schedule::after(10 * SECOND)).await.unwrap();
    old.leave().await.unwrap();
    let new = slow_member(&world, &runs).await;
    sleep(15 * SECOND).await;
    assert_eq!((runs.load(Relaxed), new.reminders_of("sleeper", "ada").list().await), (1, Ok(Vec::new())));
}

/// Passes each reminder to a permanent child. After the text `hold`, it keeps the reply and never answers.
struct Delegator {
    runs: Arc<AtomicU64>,
    child: Option<Address<Bell>>,
    held: Vec<Reply<()>>,
}

impl Actor for Delegator {
    type Message = Bell;

    async fn started(&mut self, cx: &mut Context<Self>) -> Result<(), Failure> {
        let runs = self.runs.clone();
        self.child = Some(cx.spawn(Props::new(move || Slow(runs.clone())))?);
        Ok(())
    }

    async fn receive(&mut self, _: &mut Context<Self>, Bell::Ring(text, reply): Bell) -> Result<(), Failure> {
        if text == "hold" {
            self.runs.fetch_add(1, Relaxed);
            self.held.push(reply);
            return Ok(());
        }
        Ok(self.child.as_ref().unwrap().tell(Bell::Ring(text, reply)).await?)
    }
}

#[tokio::test(start_paused = true)]
async fn only_a_child_that_works_holds_off_a_repetition_and_not_for_ever() {
    for (text, seconds, expected) in [("hold", 30, 2), ("100", 110, 1), ("+100", 110, 1), ("+9999", 630, 2)] {
        let (world, runs) = (World::new(), Arc::<AtomicU64>::default());
        let counted = runs.clone();
        let kind = Kind::new("sleeper", move |_| Delegator { runs: counted.clone(), child: None, held: Vec::new() });
        let kind = kind.stay_active();
        let member = Member::start(&world.provider, |it| it.kind(kind).reminders(world.settings.clone())).await;
        set(&member.reminders_of("sleeper", "ada"), text, Schedule::after(SECOND)).await.unwrap();
        sleep(seconds * SECOND).await;
        assert_eq!(runs.load(Relaxed), expected, "{text}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_reminder_that_is_being_handled_runs_once_although_its_shard_stops() {
    for event in ["join", "leave", "outage"] {
        let world = World::new();
        let runs = Arc::default();
        let mut members = vec![slow_member(&world, &runs).await, slow_member(&world, &runs).await];
        sleep(SECOND).await;
        let all = Vec::from_iter((0..16).map(|number| members[0].reminders_of("sleeper", &number.to_string())));
        for (reminders, seconds) in all.iter().zip(6u32..) {
            set(reminders, &seconds.min(15).to_string(), Schedule::after(SECOND)).await.unwrap();
        }
        until(|| runs.load(Relaxed) == 16).await;
        match event {
            "join" => members.push(slow_member(&world, &runs).await),
            "leave" => members.remove(1).leave().await.unwrap(),
            _ => {
                members.iter().for_each(|member| world.provider.cut_off(member.remote().node()));
                sleep(25 * SECOND).await;
                members.iter().for_each(|member| world.provider.reconnect(member.remote().node()));
            }
        }
        sleep(16 * SECOND).await;
        assert_eq!(runs.load(Relaxed), 16, "{event}");
        for reminders in &all {
            assert_eq!(reminders.list().await, Ok(Vec::new()), "{event}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_periodic_reminder_goes_on_after_the_clock_was_ahead() {
    let mut world = World::new();
    let member = world.member().await;
    let ada = member.reminders_of("sleeper", "ada");
    set(&ada, "tick", Schedule::at(SystemTime::UNIX_EPOCH + 10 * SECOND).then_every(10 * SECOND)).await.unwrap();
    set(&ada, "distant", Schedule::after(1_000 * DAY).then_every(SECOND)).await.unwrap();
    world.skip(365 * DAY);
    world.answer().await;
    sleep(2 * SECOND).await;
    world.skipped.store(0, Relaxed);
    for second in [10, 20, 30] {
        assert_eq!(world.answer().await, ("tick".into(), second));
    }
}

#[tokio::test(start_paused = true)]
async fn a_clock_that_is_behind_for_a_moment_changes_no_reminder() {
    let mut world = World::new();
    world.skip(365 * DAY);
    let member = world.member().await;
    let ada = member.reminders_of("sleeper", "ada");
    set(&ada, "daily", Schedule::every(DAY)).await.unwrap();
    let before = ada.list().await.unwrap();
    world.skipped.store(60, Relaxed);
    sleep(3 * SECOND).await;
    world.skip(365 * DAY);
    world.alarms.expect_none(3 * SECOND).await;
    assert_eq!(ada.list().await, Ok(before));
}

#[derive(Protocol)]
#[protocol(name = "Bill")]
enum OldBill {
    Charge {
        total: Option<u64>,
        reply: Reply<()>,
    },
    #[protocol(json)]
    Refund {
        total: Option<u64>,
        reply: Reply<()>,
    },
    #[protocol(json)]
    Tip {
        total: Option<u64>,
        reply: Reply<()>,
    },
    Close {
        total: Option<u64>,
        reply: Reply<()>,
    },
}

#[derive(Protocol)]
enum Bill {
    Charge {
        cents: Option<u64>,
        reply: Reply<()>,
    },
    #[protocol(json)]
    Refund {
        cents: Option<u64>,
        reply: Reply<()>,
    },
    Tip {
        cents: Option<u64>,
        reply: Reply<()>,
    },
    Close {
        reply: Reply<()>,
    },
}

#[derive(Protocol)]
#[protocol(name = "Bill")]
enum ToldBill {
    Charge { total: Option<u64> },
}

struct Till;

impl Actor for Till {
    type Message = Bill;

    async fn receive(&mut self, _: &mut Context<Self>, bill: Bill) -> Result<(), Failure> {
        let (Bill::Charge { reply, .. } | Bill::Refund { reply, .. } | Bill::Tip { reply, .. } | Bill::Close { reply }) =
            bill;
        reply.send(());
        Ok(())
    }
}

#[tokio::test(start_paused = true)]
async fn a_reminder_that_would_lose_an_argument_is_kept() {
    let world = World::new();
    let keeper = world.member().await;
    let _host = Member::start(&world.provider, |member| member.kind(Kind::new("till", |_| Till))).await;
    let till = keeper.reminders_of("till", "1");
    let soon = Schedule::after(SECOND);
    let total = Some(500);
    till.set("charge", soon, |reply| OldBill::Charge { total, reply }).await.unwrap();
    till.set("close", soon, |reply| OldBill::Close { total, reply }).await.unwrap();
    till.set("refund", soon, |reply| OldBill::Refund { total, reply }).await.unwrap();
    till.set("tip", soon, |reply| OldBill::Tip { total, reply }).await.unwrap();
    till.set("empty", soon, |reply| OldBill::Charge { total: None, reply }).await.unwrap();
    till.set("new", soon, |reply| Bill::Refund { cents: total, reply }).await.unwrap();
    sleep(5 * SECOND).await;
    let kept = Vec::from_iter(till.list().await.unwrap().into_iter().map(|it| it.name));
    assert_eq!(kept, ["charge", "close", "refund", "tip"]);
    // An ordinary message may still have fields that its receiver does not know.
    assert_eq!(keeper.address("till", "1").ask(|reply| OldBill::Charge { total, reply }).await, Ok(()));
}

#[tokio::test(start_paused = true)]
async fn a_check_finds_the_reminders_that_a_new_build_would_refuse() {
    let reminders = Reminders::new(Arc::new(MemoryJournal::new()));
    let keeper = Member::start(&World::new().provider, |member| member.reminders(reminders.clone())).await;
    let later = Schedule::after(1_000 * SECOND);
    let charge = |total| move |reply| OldBill::Charge { total, reply };
    keeper.reminders_of("till", "1").set("empty", later, charge(None)).await.unwrap();
    keeper.reminders_of("shop", "1").set("other", later, charge(Some(500))).await.unwrap();
    assert!(reminders.check_stored::<Bill>(keeper.remote(), "till").await.unwrap().is_ok());

    assert!(!reminders.check_stored::<Bill>(keeper.remote(), "renamed").await.unwrap().is_ok());
    let check = reminders.check_stored::<ToldBill>(keeper.remote(), "till").await.unwrap();
    assert!(check.to_string().contains("has no Reply"), "{check}");

    keeper.reminders_of("till", "2").set("rent", later, charge(Some(500))).await.unwrap();
    assert!(reminders.check_stored::<OldBill>(keeper.remote(), "till").await.unwrap().is_ok());
    let check = reminders.check_stored::<Bill>(keeper.remote(), "till").await.unwrap();
    assert_eq!(check.failed, 1);
    assert!(
        [r#""rent" of "2""#, r#""total" would be lost"#].iter().all(|it| check.to_string().contains(it)),
        "{check}"
    );
}
