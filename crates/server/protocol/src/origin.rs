//! Tells whether two clusters hold the same ACLs and config entries, by what survives Consul's replication and its
//! snapshots. Consul has no [lineage](quorate_state::Replica::lineage), so this is stored as that of a copy from there.

use quorate_state::{ANONYMOUS_TOKEN, State, Token};
use uuid::Uuid;

/// The first half of every origin. No random UUID begins like this.
const MARK: u64 = 1;

/// Identifies the cluster in which a federation's global data was first written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Origin(pub Uuid);

impl Origin {
    /// That of any cluster without ACLs and without a CA.
    pub const UNKNOWN: Self = Self::new(0);
    /// That of such a cluster which never had a config entry either.
    pub const UNUSED: Self = Self::new(1);

    const fn new(number: u64) -> Self {
        Self(Uuid::from_u64_pair(MARK, number))
    }

    /// By the nanosecond in which the anonymous token was created.
    pub fn of_acls(anonymous: &Token) -> Self {
        Self::new(anonymous.created_ns.cast_unsigned())
    }

    /// Without ACLs, by the trust domain.
    pub fn of_ca(cluster_id: &str) -> Self {
        cluster_id.parse().map_or(Self::UNKNOWN, |id: Uuid| Self::new(id.as_u64_pair().1))
    }

    /// The origin that a lineage stands for, if the copy came from Consul.
    pub fn of_lineage(lineage: Uuid) -> Option<Self> {
        (lineage.as_u64_pair().0 == MARK).then_some(Self(lineage))
    }

    /// Whether a state's data has this origin. A secondary that copies no tokens has no anonymous one in Consul, so
    /// this may not be known.
    pub fn matches(self, state: &State) -> Option<bool> {
        let by_ca = state.service_ca().map_or(Self::UNKNOWN, |ca| Self::of_ca(&ca.cluster_id));
        match state.token(ANONYMOUS_TOKEN) {
            Some(anonymous) => Some(self == Self::of_acls(anonymous)),
            None => state.policies().next().is_none().then_some(self == by_ca),
        }
    }
}
