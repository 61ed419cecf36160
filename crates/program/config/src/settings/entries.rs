//! `config_entries.bootstrap` and `default_intention_policy`.
//!
//! Earlier releases started with any value in them, so a wrong one is a warning.

use quorate_mesh::Entry;
use serde_json::Value;

use super::Resolver;

const BOOTSTRAP: &str = "config_entries.bootstrap";
const POLICY: &str = "default_intention_policy";

/// What a server's configuration says about config entries and intentions.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct EntrySettings {
    /// The entries that it creates whenever it becomes the leader, unless they exist.
    pub bootstrap: Vec<Entry>,
    /// Whether a connection without an intention is allowed. `None` follows the default policy of the ACLs.
    pub allows_by_default: Option<bool>,
}

impl Resolver<'_> {
    pub(super) fn entries(&self, serves_them: bool) -> EntrySettings {
        if serves_them {
            return EntrySettings { bootstrap: self.bootstrap_entries(), allows_by_default: self.intention_policy() };
        }
        for key in [BOOTSTRAP, POLICY].into_iter().filter(|key| self.entry(key).is_some()) {
            self.warn(key, "it has no effect: only servers with connect.enabled use it");
        }
        EntrySettings::default()
    }

    fn intention_policy(&self) -> Option<bool> {
        let word = self.text(POLICY).filter(|word| !word.is_empty())?;
        if !matches!(word, "allow" | "deny") {
            self.warn(POLICY, format_args!("{word:?} is neither \"allow\" nor \"deny\", so \"deny\" applies"));
        }
        Some(word == "allow")
    }

    fn bootstrap_entries(&self) -> Vec<Entry> {
        let given = match self.entry(BOOTSTRAP).map(|entry| &entry.value) {
            Some(Value::Array(list)) => list.as_slice(),
            Some(Value::Null) | None => &[],
            Some(one) => std::slice::from_ref(one),
        };
        let mut entries = Vec::new();
        for (at, value) in given.iter().enumerate() {
            match Entry::from_value(value).and_then(|entry| quorate_mesh::validate(&entry).map(|()| entry)) {
                Ok(entry) => {
                    quorate_mesh::warnings(&entry).iter().for_each(|warning| self.warn(BOOTSTRAP, warning));
                    entries.push(entry);
                }
                Err(error) => {
                    let error = error.split_whitespace().collect::<Vec<_>>().join(" ");
                    self.warn(BOOTSTRAP, format_args!("entry {} is not created: {error}", at + 1));
                }
            }
        }
        entries
    }
}
