//! An answer with its index, and estimates of its size.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::{Arc, OnceLock};

use quorate_base::account::{Account, COUNTED_BYTES_MIN, Charge};
use quorate_state::{Index, KeyEntry, Length, bytes_of};

use super::Answer;

/// An answer with its index.
#[derive(Debug)]
pub struct Indexed {
    /// The index that a client passes to wait for the next change: that of the last change to anything the query
    /// depends on. At least 1.
    pub index: Index,
    pub answer: Answer,
    /// Whether to report that entries were left out, because the caller may not read them.
    pub is_filtered: bool,
    /// Changes with what the answer doesn't show, but its waiters must be woken for.
    signal: u64,
    fingerprint: OnceLock<u64>,
    /// Counts the answer as memory held for clients.
    _charge: Option<Charge>,
}

/// How much memory each entry of an answer counts for: its place in the list, and some of the data that the answer
/// keeps alive after the state has let go of it.
pub(super) const ENTRY_BYTES: usize = 96;

impl PartialEq for Indexed {
    fn eq(&self, other: &Self) -> bool {
        (self.index, self.is_filtered) == (other.index, other.is_filtered) && self.answer == other.answer
    }
}

impl Indexed {
    /// An answer with its index.
    pub fn new(index: Index, answer: Answer) -> Self {
        Self { index, answer, is_filtered: false, signal: 0, fingerprint: OnceLock::new(), _charge: None }
    }

    /// Records whether entries were left out of the answer.
    pub fn filtered(self, is_filtered: bool) -> Self {
        Self { is_filtered, ..self }
    }

    /// Attaches a number to the answer. Two answers with different numbers count as different.
    pub(crate) fn with_signal(self, signal: u64) -> Self {
        Self { signal, ..self }
    }

    pub(crate) fn signal(&self) -> u64 {
        self.signal
    }

    /// Roughly how much memory it takes.
    pub fn weight_bytes(&self) -> usize {
        self.answer.entries() * ENTRY_BYTES
    }

    /// Charges the answer to `account` until it is dropped. While it waits to be encoded, many more may be computed.
    pub fn counted(self, account: &Arc<Account>) -> Self {
        let bytes = self.weight_bytes();
        Self { _charge: (bytes >= COUNTED_BYTES_MIN).then(|| account.count(bytes)), ..self }
    }

    /// A number that differs between different answers to a query, regardless of their index. Computing it takes a
    /// long time the first time if the answer is long.
    pub fn fingerprint(&self) -> u64 {
        *self.fingerprint.get_or_init(|| {
            let mut hasher = DefaultHasher::new();
            self.answer.hash_content(&mut hasher);
            self.signal.hash(&mut hasher);
            hasher.finish()
        })
    }
}

/// An answer with more entries than this is long.
const LONG_ENTRIES: usize = 1_000;
/// So is an answer with more bytes than this.
pub const LONG_BYTES: usize = 256 << 10;

/// Whether an answer of this size is long. The bytes of many entries are not even counted.
pub(crate) fn is_long(entries: usize, bytes: impl FnOnce() -> usize) -> bool {
    entries > LONG_ENTRIES || bytes() > LONG_BYTES
}

impl Answer {
    /// Whether it takes about 2 ms or more to go through all of the answer, as encoding it does. This is a quick
    /// estimate.
    pub fn is_long(&self) -> bool {
        is_long(self.entries(), || self.bytes())
    }

    /// Roughly how many bytes of text and values there are.
    pub fn bytes(&self) -> usize {
        if let Self::Changes(batch) = self {
            return batch.patches.iter().map(|it| bytes_of(&it.removed) + it.written.answer.bytes()).sum();
        }
        let mut length = Length(0);
        self.hash_content(&mut length);
        let Length(texts) = length;
        texts
            + match self {
                Self::Key(entry) => entry.iter().map(|entry| entry.value.len()).sum(),
                Self::Keys(keys) => keys.iter().map(|(_, entry)| entry.value.len()).sum(),
                _ => 0,
            }
    }

    fn hash_content(&self, hasher: &mut impl Hasher) {
        // An entry's stamp changes whenever the entry does, and its value may be large.
        let entry = |entry: &KeyEntry, hasher: &mut _| entry.stamp.hash(hasher);
        match self {
            Self::Key(None) => {}
            Self::Key(Some(found)) => entry(found, hasher),
            Self::Keys(keys) => keys.iter().for_each(|(key, found)| {
                key.as_bytes().hash(hasher);
                entry(found, hasher);
            }),
            Self::Names(names) => names.iter().for_each(|name| name.as_bytes().hash(hasher)),
            Self::Nodes(nodes) => nodes.hash(hasher),
            Self::Services(services) => services.hash(hasher),
            Self::Instances(instances) => instances.hash(hasher),
            Self::NodeServices(node) => node.hash(hasher),
            Self::Checks(checks) => checks.hash(hasher),
            Self::Health(instances) => instances.hash(hasher),
            Self::Summary(summary) => summary.hash(hasher),
            Self::NodeEntries(entries) => entries.hash(hasher),
            Self::Sessions(sessions) => sessions.hash(hasher),
            // Like an entry, a coordinate gets a new index whenever it changes.
            Self::Coordinates(coordinates) => coordinates.iter().for_each(|coordinate| {
                (&coordinate.node, &coordinate.segment, coordinate.modified).hash(hasher);
            }),
            Self::Autopilot(autopilot) => autopilot.hash(hasher),
            Self::Changes(batch) => batch.cursor.hash(hasher),
            Self::Change(index) => index.hash(hasher),
            Self::Queries(queries) => queries.hash(hasher),
            Self::ServiceRoots(roots) => roots.hash(hasher),
            Self::Json(text) => text.hash(hasher),
            Self::Acl(entries) => entries.hash(hasher),
            Self::Execution(execution) => execution.hash(hasher),
        }
    }
}

#[cfg(test)]
mod tests {
    use quorate_base::metrics::Registry;
    use quorate_state::{Check, Stamp};

    use super::*;

    #[test]
    fn a_few_large_entries_make_a_long_answer() {
        let checks = |count, output: &str| {
            let check = Arc::new(Check { output: output.to_owned(), ..Check::default() });
            Answer::Checks(vec![check; count])
        };
        assert!(!checks(100, "ok").is_long());
        assert!(checks(LONG_ENTRIES + 1, "").is_long());
        assert!(checks(1, &"x".repeat(LONG_BYTES)).is_long());
        let value = vec![0; LONG_BYTES + 1].into();
        let entry = KeyEntry { value, flags: 0, session: None, lock_index: 0, stamp: Stamp::default() };
        assert!(Answer::Keys(vec![("a".into(), Arc::new(entry))]).is_long());
    }

    #[test]
    fn a_long_answer_counts_until_its_last_holder_drops_it() {
        let account = Account::new(1 << 30, &Registry::default());
        let names = |count: usize| Answer::Names(vec!["a".into(); count]);
        let long = Arc::new(Indexed::new(1, names(1_000)).counted(&account));
        let short = Indexed::new(1, names(1)).counted(&account);
        let other = long.clone();
        drop((long, short));
        assert_eq!(account.bytes(), 1_000 * ENTRY_BYTES);
        drop(other);
        assert_eq!(account.bytes(), 0);
    }
}
