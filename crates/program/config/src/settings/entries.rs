//! `config_entries.bootstrap` and `default_intention_policy`.

use quorate_mesh::{Entry, Kind};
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
    pub(super) fn entries(&self, is_server: bool, has_connect: bool) -> EntrySettings {
        let bootstrap = self.bootstrap_entries(has_connect || !is_server);
        let allows_by_default = self.intention_policy();
        if is_server {
            if !has_connect {
                self.require(POLICY, "connect.enabled");
            }
            return EntrySettings { bootstrap, allows_by_default: allows_by_default.filter(|_| has_connect) };
        }
        // A client agent may share its file with the servers. But it must not seem to deny what they may allow.
        const PROBLEM: &str = "only servers apply it; it belongs in their configuration";
        let has_intentions = bootstrap.iter().any(|entry| entry.kind() == Kind::Intentions);
        for (path, denies) in [(BOOTSTRAP, has_intentions), (POLICY, allows_by_default == Some(false))] {
            if denies && self.is_read("server") {
                self.report(path, PROBLEM);
            } else if self.entry(path).is_some() {
                self.warn(path, PROBLEM);
            }
        }
        EntrySettings::default()
    }

    fn intention_policy(&self) -> Option<bool> {
        let word = self.text(POLICY).filter(|word| !word.is_empty())?;
        if !matches!(word, "allow" | "deny") {
            self.report(POLICY, "it must be \"allow\" or \"deny\"");
        }
        Some(word == "allow")
    }

    fn bootstrap_entries(&self, has_connect: bool) -> Vec<Entry> {
        let given = match self.entry(BOOTSTRAP).map(|entry| &entry.value) {
            Some(Value::Array(list)) => list.as_slice(),
            Some(Value::Null) | None => &[],
            Some(one) => std::slice::from_ref(one),
        };
        let mut entries = Vec::new();
        for (at, value) in given.iter().enumerate() {
            match Entry::from_value(value).and_then(|entry| quorate_mesh::validate(&entry).map(|()| entry)) {
                Ok(entry) if entry.kind() == Kind::Intentions && !has_connect => {
                    self.report(BOOTSTRAP, format_args!("entry {}: it needs connect.enabled", at + 1));
                }
                Ok(entry) => {
                    quorate_mesh::warnings(&entry).iter().for_each(|warning| self.warn(BOOTSTRAP, warning));
                    entries.push(entry);
                }
                Err(error) => {
                    let error = error.to_string().split_whitespace().collect::<Vec<_>>().join(" ");
                    self.report(BOOTSTRAP, format_args!("entry {}: {error}", at + 1));
                }
            }
        }
        entries
    }
}
