//! Estimates whether commands take long, so that those that do can be applied on a thread where nobody has to wait.

use crate::history::{self, History};
use crate::tables::fold;
use crate::{
    AclOperation, Change, Check, ConfigEdit, Deregistration, EXPIRED_TOKENS_MAX, FederationOperation, INGRESS_GATEWAY,
    Key, KeyOperation, KeyVerb, Node, Operation, RestoreStep, Service, SessionId, State, TERMINATING_GATEWAY,
    TxnOperation,
};

/// How many entries the commands of a batch may change in total before it counts as long. Each takes 2 µs to 5 µs, so a
/// batch stays well below 5 ms, which doesn't affect heartbeats.
const SHORT_ENTRIES_MAX: usize = 1_000;

/// How many entries creating a session counts for. It takes some 12 µs among a million sessions.
const SESSION_ENTRIES: usize = 4;

/// How many entries a node, a service, a check or a prepared query counts for. Each of them is in several tables, and
/// registering a service with a check takes some 50 µs among 100,000.
const CATALOG_ENTRIES: usize = 8;

/// How many entries a service counts for when its node changes: two marks, and two tables of the journal.
const SPREAD_ENTRIES: usize = 4;

impl State {
    /// Whether applying these in order may take more than some 5 ms. The estimate itself is quick, because it stops
    /// counting as soon as the answer is yes. It looks at the state before the first of them, so it may be wrong if one
    /// builds on another.
    pub fn is_long<'a>(&self, operations: impl IntoIterator<Item = &'a Operation>) -> bool {
        let mut left = SHORT_ENTRIES_MAX;
        self.history().is_some_and(History::is_slow_soon)
            || operations.into_iter().any(|operation| self.operation_exceeds(operation, &mut left))
    }

    fn operation_exceeds(&self, operation: &Operation, left: &mut usize) -> bool {
        match operation {
            Operation::Key(operation) => self.key_operation_exceeds(operation, left),
            Operation::Txn(steps) => self.steps_exceed(steps, left),
            Operation::Documents(change) => {
                takes(change.documents.len(), left) || self.steps_exceed(&change.steps, left)
            }
            Operation::Federation(operation) => match &**operation {
                FederationOperation::Copy { step: 1.., end, .. } => end.is_some(),
                FederationOperation::Copy { changes, .. } => changes.iter().any(|change| match change {
                    Change::AclGone(_) => true,
                    Change::Config(edit) if is_tagging(edit) => true,
                    _ => takes(CATALOG_ENTRIES, left),
                }),
                FederationOperation::Revoke(tokens) => takes(CATALOG_ENTRIES * tokens.len(), left),
                FederationOperation::Adopt { .. }
                | FederationOperation::OwnAcls(_)
                | FederationOperation::NoteEmptyPrimary(_) => takes(1, left),
            },
            Operation::Config(change) => {
                change.edits.iter().any(|edit| is_tagging(edit) || takes(CATALOG_ENTRIES, left))
            }
            Operation::History(operation) => {
                !matches!(**operation, history::Operation::Note(_) | history::Operation::KeepValuesIfNew)
                    || takes(1, left)
            }
            Operation::SetManualIps(_, addresses) => takes(CATALOG_ENTRIES * addresses.len(), left),
            Operation::SetServiceCa(_) if self.service_ca.is_some() => takes(1, left),
            Operation::ActivateFormat(_) | Operation::SetServiceCa(_) => {
                exceeds(self.services(), left) || exceeds(self.config.iter(), left)
            }
            Operation::SessionCreate(session) => {
                takes(SESSION_ENTRIES + session.all_checks().count(), left)
                    || self.checks_following(session).next().is_some()
            }
            Operation::SessionDestroy(id) => self.session_exceeds(*id, left),
            Operation::Register(registration) => {
                let name = &registration.node.name;
                let writes_node = !registration.skip_node_update && !self.has_same_node(&registration.node);
                let parts = 1 + usize::from(registration.service.is_some()) + registration.checks.len();
                let tags = registration.service.as_ref().map_or(0, |service| self.tags_of(service));
                takes(CATALOG_ENTRIES.saturating_mul(parts).saturating_add(tags), left)
                    || self.rename_exceeds(&registration.node, left)
                    || (writes_node && self.spread_exceeds(name, left))
                    || registration.checks.iter().any(|check| self.new_check_exceeds(name, check, left))
            }
            Operation::Deregister(Deregistration { node, service_id, check_id }) => {
                if !service_id.is_empty() {
                    let mut checks = self.checks_of_instance(node, service_id);
                    checks.any(|check| self.check_exceeds(node, &check.id, left))
                } else if !check_id.is_empty() {
                    self.check_exceeds(node, check_id, left)
                } else {
                    self.node_exceeds(node, left)
                }
            }
            Operation::Reap(up_to) => {
                exceeds(self.keys.tombstones_up_to(*up_to), left)
                    || exceeds(self.marks.dead().take_while(|(index, _)| index <= up_to), left)
                    || exceeds(self.keys.delays(), left)
                    || exceeds(self.virtual_ips.iter(), left)
            }
            Operation::Restore(RestoreStep::Commit { .. } | RestoreStep::Replace(_) | RestoreStep::DiscardKept)
            | Operation::Migrate(..) => true,
            Operation::Folder(change) => self.keys.under(&change.prefix).any(|_| takes(2, left)),
            Operation::Restore(RestoreStep::Add { records, .. }) => takes(records.len(), left),
            Operation::UpdateCoordinates(updates) => takes(updates.len(), left),
            Operation::QueryCreate(_) | Operation::QueryUpdate(_) | Operation::QueryDelete(_) => {
                takes(CATALOG_ENTRIES, left)
            }
            Operation::Acl(AclOperation::Delete(id)) => {
                takes(CATALOG_ENTRIES, left) || self.acl.dependents_of(id).any(|_| takes(CATALOG_ENTRIES, left))
            }
            Operation::Acl(AclOperation::Create(entry) | AclOperation::Update(entry)) => {
                let links = entry.grants().map_or(0, |grants| grants.policies.len() + grants.roles.len());
                takes(CATALOG_ENTRIES + links, left)
            }
            Operation::Acl(AclOperation::Expire) => takes(SESSION_ENTRIES * EXPIRED_TOKENS_MAX, left),
            Operation::Acl(AclOperation::Bootstrap(..)) => takes(CATALOG_ENTRIES, left),
            Operation::Restore(_)
            | Operation::SetAutopilot(..)
            | Operation::AdvanceIndex
            | Operation::SetCa(_)
            | Operation::Roster(_) => takes(1, left),
        }
    }

    fn steps_exceed(&self, steps: &[TxnOperation], left: &mut usize) -> bool {
        steps.iter().any(|step| match step {
            TxnOperation::Key(operation) => self.key_operation_exceeds(operation, left),
            TxnOperation::Node(_, node) => {
                takes(CATALOG_ENTRIES, left) || self.node_exceeds(&node.name, left) || self.rename_exceeds(node, left)
            }
            TxnOperation::Service(_, service) => {
                takes(CATALOG_ENTRIES + self.tags_of(service), left)
                    || exceeds(self.checks_of_instance(&service.node, &service.id), left)
            }
            TxnOperation::Check(_, check) => {
                takes(CATALOG_ENTRIES, left) || self.new_check_exceeds(&check.node, check, left)
            }
        })
    }

    /// How many tags and virtual IPs an instance has.
    fn tags_of(&self, service: &Service) -> usize {
        let entry = (service.kind == TERMINATING_GATEWAY).then(|| self.config.get(&service.kind, &service.name));
        service.tags.len() + entry.flatten().map_or(0, |entry| entry.links.services.len())
    }

    fn key_operation_exceeds(&self, operation: &KeyOperation, left: &mut usize) -> bool {
        let prefix: &Key = &operation.key;
        match operation.verb {
            KeyVerb::DeleteTree | KeyVerb::GetTree => exceeds(self.keys.under(prefix), left),
            _ => takes(1, left),
        }
    }

    /// A node with everything on it, including the locks of its sessions.
    fn node_exceeds(&self, name: &str, left: &mut usize) -> bool {
        self.spread_exceeds(name, left)
            || exceeds(self.checks_on(name), left)
            || exceeds(self.coordinates.of(name), left)
            || self.sessions.on(name).any(|session| self.session_exceeds(session.id, left))
    }

    /// A node whose id is known under a different name is renamed, which removes everything on it.
    fn rename_exceeds(&self, node: &Node, left: &mut usize) -> bool {
        let renamed = self.node_by_id(&node.id).filter(|known| fold(&known.name) != fold(&node.name));
        renamed.is_some_and(|known| self.node_exceeds(&known.name, left))
    }

    /// A change to a node or to its own checks affects every service on it.
    fn spread_exceeds(&self, node: &str, left: &mut usize) -> bool {
        self.services_on(node).any(|_| takes(SPREAD_ENTRIES, left))
    }

    fn is_check_of_node(&self, node: &str, id: &str) -> bool {
        self.check(node, id).is_some_and(|check| check.service_id.is_empty())
    }

    /// A check that is written, and the one that it replaces.
    fn new_check_exceeds(&self, node: &str, check: &Check, left: &mut usize) -> bool {
        let is_new_on_node = check.service_id.is_empty() && !self.is_check_of_node(node, &check.id);
        (is_new_on_node && self.spread_exceeds(node, left)) || self.check_exceeds(node, &check.id, left)
    }

    /// A stored check, and the sessions that depend on it.
    fn check_exceeds(&self, node: &str, id: &str, left: &mut usize) -> bool {
        takes(1, left)
            || (self.is_check_of_node(node, id) && self.spread_exceeds(node, left))
            || self.sessions.depending_on(node, id).any(|session| self.session_exceeds(session.id, left))
    }

    fn session_exceeds(&self, id: SessionId, left: &mut usize) -> bool {
        takes(SESSION_ENTRIES, left)
            // Such a check may end any number of other sessions.
            || self.sessions.get(id).is_some_and(|session| self.checks_following(session).next().is_some())
            || exceeds(self.keys.held_by(id), left)
            || self.queries.owned_by(id).any(|_| takes(CATALOG_ENTRIES, left))
    }
}

/// Whether an edit may index many links, or rewrite the instances of a gateway.
fn is_tagging(edit: &ConfigEdit) -> bool {
    [TERMINATING_GATEWAY, INGRESS_GATEWAY].contains(&edit.target().0)
}

/// Subtracts `entries` from what is left, and returns whether that was too little.
fn takes(entries: usize, left: &mut usize) -> bool {
    match left.checked_sub(entries) {
        Some(fewer) => {
            *left = fewer;
            false
        }
        None => true,
    }
}

/// Subtracts the number of entries from what is left, and returns whether that was too little.
fn exceeds(mut entries: impl Iterator, left: &mut usize) -> bool {
    entries.any(|_| takes(1, left))
}
