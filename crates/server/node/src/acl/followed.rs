//! A client agent enforces at least what its servers do, whatever its own configuration says.
//!
//! It learns their default policy from each answer about a token, and keeps it on disk for a start during an outage.

use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU8, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use quorate_base::{Host, text_file};
use quorate_gossip::Gossip;
use quorate_gossip::pool::Member;
use quorate_protocol::{ACLS_TAG, Caller, DefaultPolicy, Holder, Refusal};
use tokio::sync::watch;
use tokio::time::sleep;

use super::{Acl, AclConfig};

/// It has one of the [`WORDS`].
const FILE: &str = "acl-policy";
const WORDS: [&str; 3] = ["off", "allow", "deny"];
const OFF: u8 = 0;
const ALLOW: u8 = 1;
const DENY: u8 = 2;
/// Not a policy of the servers: see [`Acl::relax`].
const RELAXED: u8 = 3;

/// The pause after a server was asked, which may not have answered.
const PAUSE: Duration = Duration::from_secs(1);

/// How this node enforces ACLs.
pub(super) struct Followed {
    /// For each policy of the servers.
    configs: [Option<AclConfig>; 4],
    policy: AtomicU8,
    changes: watch::Sender<()>,
}

impl Followed {
    pub(super) fn new(own: Option<AclConfig>) -> Self {
        let on = own.clone().unwrap_or_default();
        let denying = AclConfig { default_policy: DefaultPolicy::Deny, ..on.clone() };
        let allowing = AclConfig { default_policy: DefaultPolicy::Allow, ..on.clone() };
        let configs = [own, Some(on), Some(denying), Some(allowing)];
        Self { configs, policy: AtomicU8::new(OFF), changes: watch::Sender::new(()) }
    }

    pub(super) fn get(&self) -> Option<&AclConfig> {
        self.configs[usize::from(self.policy())].as_ref()
    }

    fn policy(&self) -> u8 {
        self.policy.load(Ordering::Relaxed)
    }
}

impl Acl {
    /// Has a server allow by default. It secures a cluster that is in use, whose anonymous token has no policy yet.
    pub(crate) fn relax(&self) {
        self.config.policy.store(RELAXED, Ordering::Relaxed);
    }

    /// Has a server follow its own configuration again.
    pub(crate) fn enforce(&self) {
        self.config.policy.store(OFF, Ordering::Relaxed);
        self.cache.forget_all();
    }

    /// On a client agent, notes what a server's answer says about its policy.
    pub(super) fn follow(&self, reply: &Result<Holder, Refusal>) {
        match reply {
            _ if self.role.is_server() => {}
            Ok(holder) => self.set_policy(if holder.allows_by_default { ALLOW } else { DENY }),
            Err(Refusal::AclsDisabled) => self.set_policy(OFF),
            Err(_) => {}
        }
    }

    fn set_policy(&self, policy: u8) {
        let before = self.config();
        if self.config.policy.swap(policy, Ordering::Relaxed) != policy {
            self.config.changes.send_replace(());
        }
        if self.config() != before {
            tracing::info!(default_policy = WORDS[usize::from(policy)], "following the servers' ACL policy");
            self.cache.forget_all();
        }
    }

    /// Has a client agent follow its servers from now on. Call this before it serves anybody.
    pub(crate) fn follow_servers(self: &Arc<Self>, gossip: &Gossip, directory: Option<PathBuf>) {
        let host = &self.local.host;
        if let Some(directory) = directory {
            self.set_policy(load(host, &directory));
            host.spawn(save(Arc::downgrade(self), self.config.changes.subscribe(), host.clone(), directory));
        }
        host.spawn(ask(Arc::downgrade(self), gossip.changes_of(enforces)));
    }
}

fn enforces(member: &Member) -> bool {
    member.has_tag(ACLS_TAG, "1")
}

/// A file that can't be read denies, until a server answers.
fn load(host: &Host, directory: &Path) -> u8 {
    match text_file::read(&*host.disk, &directory.join(FILE), 64) {
        Ok(None) => OFF,
        Ok(Some(text)) => (OFF..DENY).find(|policy| WORDS[usize::from(*policy)] == text.trim()).unwrap_or(DENY),
        Err(_) => DENY,
    }
}

async fn save(acl: Weak<Acl>, mut changes: watch::Receiver<()>, host: Host, directory: PathBuf) {
    while changes.changed().await.is_ok() {
        let Some(policy) = acl.upgrade().map(|acl| acl.config.policy()) else { return };
        let disk = host.disk.clone();
        let directory = directory.clone();
        let text = format!("{}\n", WORDS[usize::from(policy)]);
        if let Some(Err(error)) = host.offload(move || text_file::replace(&*disk, &directory, FILE, &text)).await {
            tracing::warn!(%error, "can't save the servers' ACL policy");
        }
    }
}

/// Asks whenever the servers with ACLs change. An agent without ACLs of its own would never ask otherwise.
async fn ask(acl: Weak<Acl>, mut servers: watch::Receiver<()>) {
    while let Some(acl) = acl.upgrade() {
        servers.mark_unchanged();
        let is_answered = !acl.is_cluster_closed() || {
            let reply = acl.send_lookup(&Caller::anonymous()).await;
            acl.follow(&reply);
            matches!(reply, Ok(_) | Err(Refusal::AclsDisabled | Refusal::Denied(_)))
        };
        drop(acl);
        if !is_answered {
            sleep(PAUSE).await;
        } else if servers.changed().await.is_err() {
            return;
        }
    }
}
