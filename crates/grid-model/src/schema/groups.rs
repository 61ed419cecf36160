//! The paths of key groups. `/count@2of8` is the third of the eight groups of the partitioned system `/count`.
//!
//! No name that a user gives has an `@`. The number of groups is part of the path because it decides which keys a
//! group has: a build with a different number must not find the old snapshots.

use std::fmt;

/// How many key groups a partitioned system may have. Its caller keeps a session with each.
pub const GROUPS_MAX: usize = 64;

/// One of the inner systems that a partitioned (`Builder::partitioned`) system consists of. It prints its path.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct KeyGroup<'a> {
    /// The path of the partitioned system, such as `/count`.
    pub whole: &'a str,
    /// Counted from 0.
    pub number: usize,
    /// How many groups there are.
    pub count: usize,
}

impl<'a> KeyGroup<'a> {
    #[doc(hidden)]
    pub fn new(whole: &'a str, number: usize, count: usize) -> Self {
        Self { whole, number, count }
    }

    /// `None` unless this is the path of a key group, such as `/count@2of8`.
    pub fn at(path: &'a str) -> Option<Self> {
        let (whole, suffix) = path.rsplit_once('@')?;
        let (number, count) = suffix.split_once("of")?;
        let number = number.parse().ok()?;
        let count = count.parse().ok()?;
        (number < count && count <= GROUPS_MAX).then_some(Self { whole, number, count })
    }

    /// The innermost key group that a path is, or lies in.
    #[doc(hidden)]
    pub fn around(path: &'a str) -> Option<Self> {
        let at = path.rfind('@')?;
        Self::at(&path[..path[at..].find('/').map_or(path.len(), |len| at + len)])
    }

    /// Which of so many hosts runs it. Their shares differ by one group at most, and a host that is added at the end
    /// gets its share without any move between the others.
    #[cfg(feature = "deployment")]
    #[doc(hidden)]
    pub fn host(self, hosts: usize) -> usize {
        let share = |hosts: usize, host: usize| (self.count + hosts - 1 - host) / hosts;
        // Hosts are added one by one. Each takes the last groups of those that now have more than their share.
        let mut host = 0;
        let mut rank = self.number;
        for added in 1..hosts.min(self.count) {
            if let Some(excess) = rank.checked_sub(share(added + 1, host)) {
                let taken_before: usize = (0..host).map(|it| share(added, it) - share(added + 1, it)).sum();
                (host, rank) = (added, taken_before + excess);
            }
        }
        host
    }
}

impl fmt::Display for KeyGroup<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}@{}of{}", self.whole, self.number, self.count)
    }
}
