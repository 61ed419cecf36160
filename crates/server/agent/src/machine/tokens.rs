//! Which token a write to the catalog is made with. Each entry keeps the one that it was registered with.

use quorate_state::Secret;

use super::sync::Entry;
use super::*;

/// On whose behalf a write is made. An empty secret stands for the agent's token for that purpose.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Writer {
    /// The agent's, about its own node.
    Agent,
    /// The client that registered an entry, from this source.
    Owner(Secret, Source),
    /// The client that had registered an entry that is gone. Its token may be gone, too; then the agent's counts.
    FormerOwner(Secret),
}

impl Machine {
    /// On whose behalf a step is taken. All entries in one step have the same writer.
    pub fn writer_of(&self, step: &Step) -> Writer {
        match step {
            Step::Register(registration) => match (&registration.service, registration.checks.first()) {
                (Some(service), _) => self.writer_of_service(&service.id),
                (None, Some(check)) => self.writer_of_check(&check.id),
                (None, None) => Writer::Agent,
            },
            Step::Deregister(what) => {
                Writer::FormerOwner(self.sync.former_tokens.get(&Entry::removed_by(what)).cloned().unwrap_or_default())
            }
        }
    }

    pub(super) fn writer_of_service(&self, id: &str) -> Writer {
        self.services.get(id).map_or(Writer::Agent, |entry| Writer::Owner(entry.token.clone(), entry.source))
    }

    pub(super) fn writer_of_check(&self, id: &str) -> Writer {
        self.checks.get(id).map_or(Writer::Agent, |entry| Writer::Owner(entry.definition.token.clone(), entry.source))
    }

    /// Keeps the token of an entry until the catalog has removed it, too.
    pub(super) fn keep_former_token(&mut self, entry: Entry, token: &Secret) {
        if !token.exposed.is_empty() {
            self.sync.former_tokens.insert(entry, token.clone());
        }
    }
}
