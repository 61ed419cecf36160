//! Queries that programs use as signals: they wait for a wake-up or a new index, and then read something else. These
//! must wake as they do in Consul, even if their answer stays the same.
//!
//! - The list of services, for any change of an instance. Spring Boot Admin reads the instances again only then.
//! - The names of keys, for any change of a value. Spring Cloud Config watches its whole tree that way.
//! - A prefix without keys. Its index is that of all keys, and a write nearby wakes it. Spring Cloud Consul waits on
//!   several prefixes in turn, and would otherwise spend the whole wait on each empty one.

use std::hash::{DefaultHasher, Hash as _, Hasher as _};

use quorate_state::{Index, Key, State, Topic};

use super::Query;
use crate::permissions::{Access, Permissions, Resource};

impl Query {
    /// The prefix that the query lists, if no key has it. The list of all keys has no neighbours, and doesn't count.
    pub(super) fn empty_prefix(&self, state: &State) -> Option<&[u8]> {
        let (Self::Keys(prefix) | Self::KeyNames { prefix, .. }) = self else { return None };
        Some(prefix.as_bytes()).filter(|prefix| !prefix.is_empty() && !has_keys(state, prefix))
    }

    /// The topics that a waiter watches. They are those of the answer, except that an empty prefix sleeps through
    /// writes to distant keys.
    pub fn watched_topics(&self, state: &State) -> Vec<Topic> {
        match self.empty_prefix(state) {
            Some(prefix) => vec![Topic::KeysUnder(Key::from(neighbourhood(state, prefix)))],
            None => self.topics(state),
        }
    }

    /// Whether the index has passed `seen` through a change that the [watched topics](Self::watched_topics) may have
    /// missed.
    pub fn has_moved_unwatched(&self, state: &State, seen: Index) -> bool {
        self.empty_prefix(state).is_some() && self.index(state) > seen
    }

    /// A number that changes whenever waiters must be woken although the answer, which has this index, may be the same.
    /// `None` if that depends on what the evaluation selected, or never happens.
    pub(super) fn signal(&self, state: &State, permissions: &Permissions, index: Index) -> Option<u64> {
        match self {
            Self::Services { meta, filter } if meta.is_empty() && filter.is_empty() => Some(index),
            Self::Keys(_) | Self::KeyNames { .. } if self.empty_prefix(state).is_some() => Some(index),
            Self::KeyNames { prefix, .. }
                if permissions.allows_all_under(Resource::Key, Access::Read, prefix.as_bytes()) =>
            {
                Some(index)
            }
            Self::KeyNames { prefix, .. } => Some(readable_versions(state, permissions, prefix.as_bytes())),
            _ => None,
        }
    }
}

fn has_keys(state: &State, prefix: &[u8]) -> bool {
    state.keys_under(prefix).next().is_some()
}

/// The start of the keys near an empty prefix: its parent directory, or as much of that as any key has. In Consul it is
/// as much of the whole prefix as any key has.
fn neighbourhood<'a>(state: &State, prefix: &'a [u8]) -> &'a [u8] {
    let name = prefix.strip_suffix(b"/").unwrap_or(prefix);
    let parent = name.iter().rposition(|byte| *byte == b'/').map(|slash| slash + 1);
    // A binary search: if a key starts with some bytes, it also starts with fewer of them.
    let mut shared = 0;
    let mut at_most = parent.unwrap_or(prefix.len());
    while shared < at_most {
        let middle = (shared + at_most).div_ceil(2);
        if has_keys(state, &prefix[..middle]) {
            shared = middle;
        } else {
            at_most = middle - 1;
        }
    }
    &prefix[..shared]
}

/// A hash of the versions of those keys with a prefix that a caller may read.
fn readable_versions(state: &State, permissions: &Permissions, prefix: &[u8]) -> u64 {
    let mut hasher = DefaultHasher::new();
    let readable =
        state.keys_under(prefix).filter(|(key, _)| permissions.allows(Resource::Key, Access::Read, key.as_bytes()));
    readable.for_each(|(_, entry)| entry.stamp.hash(&mut hasher));
    hasher.finish()
}
