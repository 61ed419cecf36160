//! Three datacenters with partitions between them, crashes, and a primary that moves.
//!
//! In even seeds the primary moves only by plan, so nothing that was acknowledged may be lost. In odd ones it is also
//! moved by force. In every third seed, the last datacenter does without token replication.

mod clients;
mod properties;
mod world;

use std::time::Duration;

use quorate_node::hooks::{self, Hooks};
use quorate_protocol::{Amendment, FederationRequest, Update};
use quorate_state::{Change, OwnedPrefix};
use tokio::time::{Instant, sleep};

use self::clients::{Clients, PREFIX};
use self::properties::Observer;
use self::world::{NAMES, World, violation};
use crate::run::{Plan, Violation};

/// How often the properties are checked, and clients begin something.
const STEP: Duration = Duration::from_millis(50);

/// How long the datacenters may take to agree, at the start and once all faults are repaired.
const RECOVERY: Duration = Duration::from_secs(90);

/// How a federation is broken.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum Variant {
    /// Not at all.
    Intact,
    /// Secondaries don't tell a new primary about the tokens that were deleted.
    HiddenRevocations,
    /// Copies get only a part of a transaction.
    TornCopies,
    /// Copies keep policies that the primary has deleted.
    KeptPolicies,
    /// A planned move doesn't wait for the old primary.
    HastyHandover,
    /// A secondary needs the primary for every request.
    Dependent,
}

impl Hooks for Variant {
    fn before_replication(&self, mut update: Update) -> Update {
        match self {
            Self::HiddenRevocations => update.to_revoke.clear(),
            Self::KeptPolicies => update.changes.retain(|change| !matches!(change, Change::AclGone(_))),
            Self::TornCopies if matches!(update.changes[..], [_, .., Change::Key(..)]) => drop(update.changes.pop()),
            _ => {}
        }
        update
    }
}

/// Runs one seed, and returns a line about it.
pub async fn run(plan: &Plan, variant: Variant) -> Result<String, Violation> {
    hooks::install(variant);
    let mut random = fastrand::Rng::with_seed(plan.seed);
    let may_force = plan.seed % 2 == 1;
    let owner = random.usize(..NAMES.len());
    let copies_tokens = [true, true, !plan.seed.is_multiple_of(3) && variant != Variant::Dependent];
    let mut world = World::start(plan, &mut random, copies_tokens, variant == Variant::Dependent).await?;
    let mut observer = Observer::new(may_force, copies_tokens);
    let mut clients = Clients::new(random.fork(), owner, may_force, variant == Variant::HastyHandover);

    settle(&world, &mut observer, &clients).await?;
    let owned = OwnedPrefix { prefix: PREFIX.into(), owner: NAMES[owner].to_owned() };
    let node = world.node_in(0, &mut random).expect("nothing has crashed yet").0;
    let replicate = clients::serve(&node, FederationRequest::Amend(Amendment::Replicate(owned)).into()).await;
    replicate.map_err(|refusal| violation("start", refusal))?;
    // A forced move may lose an amendment that has not spread yet.
    settle(&world, &mut observer, &clients).await?;
    clients.warm_up(&world).await?;

    let end = Instant::now() + Duration::from_secs(2 * plan.seconds);
    while Instant::now() < end {
        world.disturb(&mut random).await?;
        clients.step(&world);
        sleep(STEP).await;
        observer.check(&world, &clients.history())?;
    }
    world.repair().await?;
    settle(&world, &mut observer, &clients).await?;
    let history = clients.history();
    observer.check_outcome(&history)?;
    let created = history.created.len();
    let deleted = history.deleted.len();
    Ok(format!("{} epochs, {created} tokens and {deleted} deletions kept all properties", observer.epochs()))
}

/// Waits until the clients have finished and all datacenters agree.
async fn settle(world: &World, observer: &mut Observer, clients: &Clients) -> Result<(), Violation> {
    let deadline = Instant::now() + RECOVERY;
    loop {
        sleep(STEP).await;
        observer.check(world, &clients.history())?;
        let busy = || if clients.are_idle() { Ok(()) } else { Err(violation("convergence", "a request never ends")) };
        match busy().and_then(|()| observer.check_agreement(world)) {
            Err(_) if Instant::now() < deadline => {}
            outcome => return outcome,
        }
    }
}
