//! What to simulate.

use clap::ValueEnum;

/// All that decides the course of a run.
#[derive(Clone, Copy, Debug)]
pub struct Plan {
    /// Every random choice follows from it.
    pub seed: u64,
    /// Where the members keep their view.
    pub provider: ProviderKind,
    /// What is broken on purpose.
    pub variant: Variant,
}

/// One in this many seeds is calm.
const CALM_EVERY: u64 = 4;

/// One in this many seeds deploys. It shares no factor with the other periods, so all kinds of run have some.
const DEPLOY_EVERY: u64 = 3;

/// The only trouble in a run. No process crashes and none stays out of reach, so no tell may vanish.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Trouble {
    /// The journal fails, while members join and leave.
    Journal,
    /// Members lose their provider, and are evicted.
    Evictions,
    /// Connections break, while members join and leave.
    Resets,
    /// The register and the journal are down for all members.
    Outages,
}

impl Plan {
    /// One in 16 seeds has each. They are busy, and not calm.
    pub(crate) fn only_trouble(&self) -> Option<Trouble> {
        match self.seed % 16 {
            _ if self.has_only_cuts() => None,
            2 => Some(Trouble::Journal),
            6 => Some(Trouble::Resets),
            10 if self.provider == ProviderKind::Register => Some(Trouble::Evictions),
            14 if self.provider == ProviderKind::Register => Some(Trouble::Outages),
            _ => None,
        }
    }

    /// These variants show only when a live member is evicted. With random faults, their tests would need dozens of seeds.
    pub(crate) fn has_only_cuts(&self) -> bool {
        matches!(self.variant, Variant::Unfenced | Variant::StaleReads | Variant::LongLease | Variant::OnlyCuts)
    }

    /// Whether a changed build is deployed and rolled back. That makes members leave, which some runs rule out.
    pub(crate) fn deploys(&self) -> bool {
        let stay = self.has_only_cuts() || matches!(self.only_trouble(), Some(Trouble::Evictions | Trouble::Outages));
        self.seed.is_multiple_of(DEPLOY_EVERY) && !stay
    }

    /// Whether members only join and leave, and nothing fails.
    pub(crate) fn is_calm(&self) -> bool {
        self.seed.is_multiple_of(CALM_EVERY)
    }

    /// Whether counters have full mailboxes and stashes when they move, and get poison. All calm runs are.
    pub(crate) fn is_busy(&self) -> bool {
        self.seed.is_multiple_of(2)
    }
}

/// Where the members keep their view.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum ProviderKind {
    /// A model of the consul provider.
    Register,
    /// The real support-node provider: one node that only serves, or three that are members too.
    SupportNode,
}

/// Ways to break the cluster from outside, to prove that the properties notice.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Variant {
    /// Nothing is broken.
    Intact,
    /// Nothing is broken, and the only fault is that machines are cut off. The control for variants that need that.
    OnlyCuts,
    /// The journal ignores the fence.
    Unfenced,
    /// The journal acknowledges a write, and then sometimes loses it.
    Forgetful,
    /// A member that can't reach the register reads what it has read before.
    StaleReads,
    /// A swap of the register ignores the version.
    BlindSwap,
    /// The leases of some members are longer than the others think.
    LongLease,
    /// Members that should leave just exit.
    AbruptLeave,
    /// Counters put messages aside in their state, which does not move.
    PrivateStash,
    /// Counters put messages aside in their state, and send them to their own virtual address when they stop.
    ResentStash,
    /// Blocks last for hours.
    EndlessBlock,
    /// The changed build stores a field in a different unit, without a migration.
    ChangedUnit,
}
