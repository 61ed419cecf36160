//! The ids and names of snapshots.
//!
//! As in Consul Enterprise, a snapshot is named `consul-ID.snap`, and the id reads as Unix time in nanoseconds. Its last
//! six digits are a *mark*, though: a hash of the datacenter's name and the cluster's id. That tells our snapshots from
//! those of other clusters and other programs, without the permission to read them.

use std::time::Duration;

/// How all names begin.
pub(crate) const NAME_PREFIX: &str = "consul-";

const NS_PER_MS: u64 = 1_000_000;

/// The id of a snapshot. Later ones are greater.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, derive_more::Display)]
#[display("{_0:019}")]
pub struct Id(u64);

impl Id {
    pub(crate) fn new(now_ms: u64, datacenter: &str, cluster: &str) -> Self {
        let origin = datacenter.to_ascii_lowercase() + cluster;
        // The mark is odd, because the times of a coarse clock end in zeros.
        let mark = (u64::from(crc32c::crc32c(origin.as_bytes())) % NS_PER_MS) | 1;
        Self(now_ms * NS_PER_MS + mark)
    }

    pub(crate) fn time_ms(self) -> u64 {
        self.0 / NS_PER_MS
    }

    pub(crate) fn name(self) -> String {
        format!("{NAME_PREFIX}{self}.snap")
    }

    /// The id in a name, if that is the name of a snapshot with the same mark.
    pub(crate) fn sibling(self, name: &str) -> Option<Self> {
        let other = Self(name.strip_prefix(NAME_PREFIX)?.strip_suffix(".snap")?.parse().ok()?);
        (other.0 % NS_PER_MS == self.0 % NS_PER_MS && other.name() == name).then_some(other)
    }

    pub(crate) fn since(self, earlier: Self) -> Duration {
        Duration::from_nanos(self.0.saturating_sub(earlier.0))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// With a different mark, a release would no longer delete the snapshots of earlier ones.
    #[test]
    fn the_mark_never_changes() {
        // The published check value of CRC-32C is 3,808,858,755.
        assert_eq!(Id::new(1_700_000_000_123, "1234", "56789").name(), "consul-1700000000123858755.snap");
    }

    #[test]
    fn only_exact_names_of_the_same_cluster_are_siblings() {
        let (new, old) = (Id::new(2, "dc1", "a"), Id::new(1, "DC1", "a"));
        assert_eq!(new.sibling(&old.name()), Some(old));
        assert_eq!(new.sibling(&Id::new(1, "dc2", "a").name()), None);
        assert_eq!(new.sibling(&Id::new(1, "dc1", "b").name()), None);
        for name in ["consul-+#.snap", "consul-0#.snap", "consul-#.snap.keep", "a/consul-#.snap", "consul-.snap"] {
            assert_eq!(new.sibling(&name.replace('#', &old.to_string())), None, "{name}");
        }
    }
}
