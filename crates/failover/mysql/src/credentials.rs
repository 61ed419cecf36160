//! Which accounts are used on which server, and which servers may be sent a password. Both change while we run.

use std::collections::HashSet;
use std::sync::{Arc, Mutex};

use quorate_base::panics::OrAbort as _;
use quorate_topology::InstanceKey;
use regex::Regex;

use crate::Settings;

/// How many untrusted names are remembered at least. That is far more than are probed while one action runs.
const UNTRUSTED_MAX: usize = 100_000;

pub(crate) struct Credentials {
    variants: Mutex<Variants>,
    /// A name stays here after its probes end. Otherwise an action under way could be tricked.
    untrusted: Mutex<Untrusted>,
}

/// Each probe and each action names its server again, so only names that are long out of use are dropped.
#[derive(Default)]
struct Untrusted {
    recent: HashSet<InstanceKey>,
    older: HashSet<InstanceKey>,
}

/// The settings, once for each pair of accounts.
struct Variants {
    usual: Arc<Settings>,
    others: Vec<(Regex, Arc<Settings>)>,
}

impl Variants {
    fn of(settings: Settings) -> Self {
        let others = settings.other_accounts.iter().map(|it| {
            let account = it.account.clone();
            let replication_account = it.replication_account.clone();
            let variant = Settings { account, replication_account, other_accounts: Vec::new(), ..settings.clone() };
            (it.pattern.clone(), Arc::new(variant))
        });
        Self { others: others.collect(), usual: Arc::new(settings) }
    }
}

impl Credentials {
    pub(crate) fn new(settings: &Settings) -> Self {
        Self { variants: Variants::of(settings.clone()).into(), untrusted: Mutex::default() }
    }

    /// The settings with this server's accounts.
    pub(crate) fn settings_for(&self, key: &InstanceKey) -> Arc<Settings> {
        let variants = self.variants.lock().or_abort();
        let other = variants.others.iter().find(|(pattern, _)| pattern.is_match(&key.to_string()));
        other.map_or(&variants.usual, |(_, settings)| settings).clone()
    }

    pub(crate) fn set_accounts(&self, fresh: &Settings) {
        let mut variants = self.variants.lock().or_abort();
        let mut settings = Settings::clone(&variants.usual);
        settings.adopt_accounts(fresh);
        *variants = Variants::of(settings);
    }

    pub(crate) fn is_trusted(&self, key: &InstanceKey) -> bool {
        let untrusted = self.untrusted.lock().or_abort();
        !(untrusted.recent.contains(key) || untrusted.older.contains(key))
    }

    pub(crate) fn set_untrusted(&self, key: &InstanceKey, is_untrusted: bool) {
        let mut untrusted = self.untrusted.lock().or_abort();
        if !is_untrusted {
            untrusted.recent.remove(key);
            untrusted.older.remove(key);
        } else if untrusted.recent.insert(key.clone()) && untrusted.recent.len() >= UNTRUSTED_MAX {
            untrusted.older = std::mem::take(&mut untrusted.recent);
        }
    }
}
