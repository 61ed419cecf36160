//! Dry runs: a transaction is applied to a copy of the state, and the two are compared.
//!
//! It takes the same way through `State::apply` as the real one. So it fails for the same reasons, and it finds what
//! follows from a step, such as the sessions that end with a node.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use quorate_state::history::Action;
use quorate_state::{Changes, Command, Operation, Response, State, Topic, TxnError};

use crate::permissions::{AclFilter, Permissions};
use crate::txn::Txn;

/// How many changes a dry run lists. It counts all of them.
pub const DRY_RUN_CHANGES_MAX: usize = 1_000;

/// What a transaction would do.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DryRun {
    /// Why it would fail; empty if it would succeed.
    pub errors: Vec<TxnError>,
    /// Its first changes, without those that the caller may not read.
    pub changes: Vec<PlannedChange>,
    /// How many such changes there are.
    pub count: usize,
}

/// What would happen to one entry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PlannedChange {
    pub kind: EntryKind,
    /// Whether it would be created, changed or deleted.
    pub action: Action,
    /// The key, the name of the node, or the id of anything else.
    pub name: Box<[u8]>,
    /// The node that it is on; empty for a key or a node.
    pub node: String,
}

/// What a transaction can change.
#[derive(Clone, Copy, Debug, PartialEq, Eq, strum::IntoStaticStr)]
pub enum EntryKind {
    #[strum(serialize = "KV")]
    Key,
    Node,
    /// An instance of a service.
    Service,
    Check,
    Session,
}

impl DryRun {
    /// Tries a transaction at this time. The caller must be allowed to take all its steps.
    pub fn of(txn: &Txn, before: &State, now_ms: u64, permissions: &Permissions) -> Self {
        let failed = |errors| Self { errors, ..Self::default() };
        let errors = txn.check_targets(before).err().unwrap_or_else(|| txn.errors_before(before));
        if !errors.is_empty() {
            return failed(errors);
        }
        let mut after = before.clone();
        let mut touched = Changes::default();
        let command = Command::new(now_ms, Operation::Txn(txn.operations.clone()));
        match after.apply(before.index() + 1, command, &mut touched) {
            Response::Txn(Err(errors)) => return failed(errors),
            Response::Refused(refusal) => return failed(vec![TxnError { operation: 0, reason: refusal.to_string() }]),
            _ => {}
        }
        let mut comparison =
            Comparison { before, after: &after, filter: AclFilter::new(permissions), found: Self::default() };
        comparison.compare(&touched.topics);
        comparison.found
    }
}

/// Two states, and the differences that were found so far.
struct Comparison<'a> {
    before: &'a State,
    after: &'a State,
    filter: AclFilter<'a>,
    found: DryRun,
}

impl Comparison<'_> {
    fn compare(&mut self, topics: &BTreeSet<Topic>) {
        let mut nodes = BTreeSet::new();
        for topic in topics {
            match topic {
                Topic::Key(key) => {
                    if let Some((action, _)) = change(self.before.key(key.as_bytes()), self.after.key(key.as_bytes()))
                        && self.filter.key(key)
                    {
                        self.add(EntryKind::Key, action, key.as_bytes(), "");
                    }
                }
                Topic::Session(id) => {
                    if let Some((action, session)) = change(self.before.session(*id), self.after.session(*id))
                        && self.filter.session(session)
                    {
                        self.add(EntryKind::Session, action, id.to_string().as_bytes(), &session.node);
                    }
                }
                Topic::Node(name) | Topic::NodeChecks(name) => nodes.extend([name]),
                _ => {}
            }
        }
        nodes.into_iter().for_each(|name| self.compare_node(name));
    }

    fn compare_node(&mut self, name: &str) {
        let Self { before, after, .. } = *self;
        if let Some((action, node)) = change(before.node(name), after.node(name))
            && self.filter.node(&node.name)
        {
            self.add(EntryKind::Node, action, node.name.as_bytes(), "");
        }
        for (action, service) in changes(before.services_on(name), after.services_on(name), |it| &it.id) {
            if self.filter.service(&service.name) {
                self.add(EntryKind::Service, action, service.id.as_bytes(), &service.node);
            }
        }
        for (action, check) in changes(before.checks_on(name), after.checks_on(name), |it| &it.id) {
            if self.filter.check(check) {
                self.add(EntryKind::Check, action, check.id.as_bytes(), &check.node);
            }
        }
    }

    fn add(&mut self, kind: EntryKind, action: Action, name: &[u8], node: &str) {
        self.found.count += 1;
        if self.found.changes.len() < DRY_RUN_CHANGES_MAX {
            self.found.changes.push(PlannedChange { kind, action, name: name.into(), node: node.to_owned() });
        }
    }
}

/// What has happened to an entry, with its last version.
fn change<'a, T: PartialEq>(old: Option<&'a Arc<T>>, new: Option<&'a Arc<T>>) -> Option<(Action, &'a T)> {
    match (old, new) {
        (None, Some(new)) => Some((Action::Created, new)),
        (Some(old), None) => Some((Action::Deleted, old)),
        (Some(old), Some(new)) if old != new => Some((Action::Changed, new)),
        _ => None,
    }
}

/// What has happened to the entries of a list.
fn changes<'a, T: PartialEq + 'a>(
    old: impl Iterator<Item = &'a Arc<T>>,
    new: impl Iterator<Item = &'a Arc<T>>,
    id: fn(&T) -> &str,
) -> impl Iterator<Item = (Action, &'a T)> {
    let mut versions = BTreeMap::from_iter(old.map(|entry| (id(entry), (Some(entry), None))));
    for entry in new {
        versions.entry(id(entry)).or_default().1 = Some(entry);
    }
    versions.into_values().filter_map(|(old, new)| change(old, new))
}
