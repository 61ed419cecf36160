//! Queries about keys.

use std::sync::Arc;

use memchr::memmem;

use crate::{Key, KeyEntry, State};

impl State {
    /// The entry of a key.
    pub fn key(&self, key: &[u8]) -> Option<&Arc<KeyEntry>> {
        self.keys.get(&Key::from(key))
    }

    /// All keys with this prefix, in order.
    pub fn keys_under<'a>(&'a self, prefix: &[u8]) -> impl Iterator<Item = (&'a Key, &'a Arc<KeyEntry>)> + use<'a> {
        self.keys.under(&Key::from(prefix))
    }

    /// The keys that sessions hold, by session. Other keys are not looked at.
    pub fn held_keys(&self) -> impl Iterator<Item = (&Key, &Arc<KeyEntry>)> + use<'_> {
        self.keys.holds().filter_map(|(_, key)| Some((key, self.keys.get(key)?)))
    }

    /// The names of the keys with this prefix, each cut off after the first separator that follows the prefix; in
    /// order, each once. Keys that share a name are skipped quickly, however many there are.
    pub fn key_names(&self, prefix: &[u8], separator: &[u8]) -> Vec<Key> {
        self.key_names_where(prefix, separator, None)
    }

    /// Lists names like [`Self::key_names`], for the keys that pass a test. Each key is tested, so nothing is skipped.
    pub fn key_names_where(&self, prefix: &[u8], separator: &[u8], passes: Option<&dyn Fn(&Key) -> bool>) -> Vec<Key> {
        /// Once this many keys had the same name, a search for the next name is quicker than visiting the rest.
        const STEPS_MAX: usize = 32;
        // Takes linear time, however long the separator is.
        let finder = memmem::Finder::new(separator);
        let prefix_key = Key::from(prefix);
        let mut keys = self.keys.under_from(&prefix_key, &prefix_key).peekable();
        let mut names: Vec<Key> = Vec::new();
        while let Some((key, _)) = keys.next() {
            if passes.is_some_and(|passes| !passes(key)) {
                continue;
            }
            let key_bytes = key.as_bytes();
            let place = if separator.is_empty() { None } else { finder.find(&key_bytes[prefix.len()..]) };
            let Some(place) = place else {
                names.push(key.clone());
                continue;
            };
            let name = &key_bytes[..prefix.len() + place + separator.len()];
            if names.last().is_none_or(|last| last.as_bytes() != name) {
                names.push(Key::from(name));
            }
            if passes.is_some() {
                continue;
            }
            let is_same = |next: &(&Key, _)| next.0.as_bytes().starts_with(name);
            let passed = std::iter::from_fn(|| keys.next_if(is_same)).take(STEPS_MAX).count();
            if passed == STEPS_MAX {
                let Some(next) = after_all_under(name) else { break };
                keys = self.keys.under_from(&prefix_key, &next).peekable();
            }
        }
        names
    }

    /// How many keys there are.
    pub fn key_count(&self) -> usize {
        self.keys.count()
    }
}

/// The first possible key after all keys that start with `name`; `None` if no key is larger.
fn after_all_under(name: &[u8]) -> Option<Key> {
    let last = name.iter().rposition(|byte| *byte < u8::MAX)?;
    let mut next = name[..=last].to_vec();
    next[last] += 1;
    Some(Key::from(&*next))
}
