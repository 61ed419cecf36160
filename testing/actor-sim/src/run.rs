//! One run: a cluster forms, suffers faults, and has to recover.

use std::collections::BTreeMap;
use std::fmt;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::time::Duration;

use futures_util::future::{OptionFuture, join_all};
use tokio::time::{Instant, sleep};

use crate::counter::identities;
use crate::history::{Entry, Event};
use crate::machines::Machines;
use crate::nemesis;
use crate::plan::{Plan, Trouble};
use crate::properties::{self, Violation};
use crate::rollout::deploy_and_roll_back;
use crate::world::{FOUNDERS, MEMBERS_MAX, World};

/// How long the cluster runs before the first fault, at most. Some runs have faults while it forms.
const PEACE_MS_MAX: u64 = 3000;

/// By then all members have joined, and have heard each other.
const FORMING: Duration = Duration::from_secs(2);

/// How long there are faults: time for a member to be evicted, to return, and to be hit again.
const FAULTS: Duration = Duration::from_secs(14);

/// How long recovery may take: a dial that times out, an eviction, a block and a lease, and all that twice.
const RECOVERY_MAX: Duration = Duration::from_secs(30);

/// How often recovery is checked.
const RECOVERY_POLL: Duration = Duration::from_millis(250);

/// How long the tells of members that were evicted or have left may trail behind the asks that prove the recovery.
const LATE_TELLS: Duration = Duration::from_secs(5);

/// What a run that kept all properties has done.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Summary {
    views: u64,
    activations: usize,
    writes: usize,
    failed_asks: usize,
    recovery: Duration,
    /// A hash of the whole history.
    trace: u64,
}

/// Runs a plan. It needs a runtime of its own, with one thread and a paused clock.
pub async fn run(plan: Plan) -> Result<Summary, Vec<Violation>> {
    let world = World::new(plan);
    let machines = Machines::new(&world);
    machines.start_essentials();
    (FOUNDERS..MEMBERS_MAX).filter(|_| world.one_in(2)).for_each(|machine| machines.start(machine));
    sleep(world.time(0..=PEACE_MS_MAX)).await;
    if plan.only_trouble() == Some(Trouble::Outages) {
        // A member that has missed the last view can't tell an outage from its own eviction.
        sleep(FORMING).await;
    }
    let deployment = OptionFuture::from(plan.deploys().then(|| deploy_and_roll_back(&machines, FAULTS)));
    tokio::join!(biased; nemesis::rage(&machines, FAULTS), deployment);

    tracing::info!("all faults are mended");
    let mended = Instant::now();
    while let Err(problem) = check_recovery(&machines).await {
        tracing::debug!("not recovered: {problem}");
        if mended.elapsed() > RECOVERY_MAX {
            world.history.record(Event::Unrecovered(problem));
            break;
        }
        sleep(RECOVERY_POLL).await;
    }

    let recovery = mended.elapsed();
    if plan.only_trouble().is_some() {
        sleep(LATE_TELLS).await;
    }
    let history = world.history.take();
    let violations = properties::check(&plan, &history);
    if violations.is_empty() { Ok(Summary::of(&history, recovery)) } else { Err(violations) }
}

/// Ends the workload, and checks that the cluster is whole and works.
async fn check_recovery(machines: &Machines) -> Result<(), String> {
    machines.start_essentials();
    machines.members().iter().for_each(|process| process.stop_calls());
    check_views(machines)?;
    // Before the asks, whose writes would make the fence end a second activation.
    check_activations(machines)?;
    // What a member has sent before is handled before these.
    let members = machines.members();
    let clients = members.iter().filter_map(|process| process.client.get());
    let asks = clients.flat_map(|client| {
        identities().into_iter().map(move |to| async move {
            client.ask(to).await.map_err(|error| format!("{:?} asked {to:?}: {error}", client.process))
        })
    });
    join_all(asks).await.into_iter().try_for_each(|answer| answer.map(drop))?;
    check_views(machines)
}

/// All processes have a lease and the same view. It lists them and no others, and no blocks.
fn check_views(machines: &Machines) -> Result<(), String> {
    let (members, mut first) = (machines.members(), None);
    for process in &members {
        let id = process.id;
        let client = process.client.get().ok_or_else(|| format!("{id:?} has not joined"))?;
        let standing = client.cluster.membership().standing().borrow().clone();
        let view = &standing.view;
        let rules = [
            (!process.is_leaving(), "is still leaving"),
            (view.member(&standing.me.id).is_some(), "is not a member"),
            (standing.has_lease(), "has no lease"),
            (view.members.len() == members.len(), "does not list exactly the running processes"),
            (view.blocks().next().is_none(), "lists a block"),
            (first.get_or_insert_with(|| view.clone()) == view, "has a different view than the first member"),
        ];
        if let Some((_, problem)) = rules.iter().find(|(holds, _)| !holds) {
            return Err(format!("{id:?} {problem}: {view:?}"));
        }
    }
    Ok(())
}

/// No identity has two activations, not even after support nodes have let that happen for a while.
fn check_activations(machines: &Machines) -> Result<(), String> {
    let mut hosts = BTreeMap::new();
    for client in machines.members().iter().filter_map(|process| process.client.get()) {
        for activation in client.cluster.activations() {
            let name = format!("{}/{}", activation.kind, activation.identity);
            if let Some(other) = hosts.insert(name.clone(), client.process) {
                return Err(format!("{name} is still active on both {other:?} and {:?}", client.process));
            }
        }
    }
    Ok(())
}

impl Summary {
    fn of(history: &[Entry], recovery: Duration) -> Self {
        let mut summary = Self { views: 0, activations: 0, writes: 0, failed_asks: 0, recovery, trace: 0 };
        let mut trace = DefaultHasher::new();
        for (time, event) in history {
            (time, format!("{event:?}")).hash(&mut trace);
            match event {
                Event::Saw { number, .. } => summary.views = summary.views.max(*number),
                Event::Activated(_) => summary.activations += 1,
                Event::Stored { .. } => summary.writes += 1,
                Event::Asked(_, Err(_)) => summary.failed_asks += 1,
                _ => {}
            }
        }
        Self { trace: trace.finish(), ..summary }
    }
}

impl fmt::Display for Summary {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { views, activations, writes, failed_asks, recovery, trace } = self;
        write!(f, "{views} views, {activations} activations, {writes} writes, {failed_asks} failed asks, ")?;
        write!(f, "recovered in {} ms, trace {trace:016x}", recovery.as_millis())
    }
}
