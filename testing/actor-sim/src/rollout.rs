//! Deploys a changed build, one member after the other, and then rolls it back in the same way.

use std::time::Duration;

use tokio::time::{Instant, sleep, timeout_at};

use crate::builds::Build;
use crate::machines::Machines;
use crate::plan::Variant;
use crate::world::MEMBERS_MAX;

/// How often it looks whether a member has left or joined.
const POLL: Duration = Duration::from_millis(50);

/// Gives half of the time to each direction. Faults may keep either from finishing, and then the builds stay mixed.
pub(crate) async fn deploy_and_roll_back(machines: &Machines, time: Duration) {
    let changed = if machines.world.plan.variant == Variant::ChangedUnit { Build::Careless } else { Build::Second };
    let began = Instant::now();
    for (build, end) in [(changed, began + time / 2), (Build::First, began + time)] {
        machines.deploy(build);
        let _ = timeout_at(end, roll(machines, build)).await;
    }
}

async fn roll(machines: &Machines, build: Build) {
    for machine in 0..MEMBERS_MAX {
        if machines.running(machine).is_none_or(|process| process.build == build) {
            continue;
        }
        until(|| machines.running(machine).is_none() || machines.ask_to_leave(machine)).await;
        until(|| machines.running(machine).is_none_or(|process| !process.is_leaving())).await;
        machines.start(machine);
        until(|| machines.running(machine).is_none_or(|process| process.client.get().is_some())).await;
    }
}

async fn until(holds: impl Fn() -> bool) {
    while !holds() {
        sleep(POLL).await;
    }
}
