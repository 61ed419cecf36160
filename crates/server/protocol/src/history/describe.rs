//! What an entry of the history is about, who may see it, and how it reads.
//!
//! No match here has a wildcard arm, so a new event doesn't compile until it says all three.

#![deny(clippy::wildcard_enum_match_arm)]

use quorate_state::history::{Action, CheckChange, Entry, Event, Gap, LockLoss, Log, What, common_prefix};
use quorate_state::{AclId, CheckStatus, Key, MEMBERSHIP_CHECK};

use super::line::{Kind, Line};
use crate::lease::LEASE_PREFIX;
use crate::permissions::{Access, Permissions, Resource};

/// How much of a name a line's text shows. Its other fields have the whole name.
const QUOTED_BYTES_MAX: usize = 256;

/// What filters look at.
pub(super) struct Facts<'a> {
    pub(super) kind: Kind,
    pub(super) node: &'a str,
    pub(super) service: &'a str,
    pub(super) key: Option<&'a Key>,
    /// Whether the key stands for all that start with it.
    pub(super) is_prefix: bool,
    /// Whether several of these may become one line. Each step of a recovery matters, however close they are.
    pub(super) forms_runs: bool,
}

impl<'a> Facts<'a> {
    pub(super) fn of(what: &'a What) -> Self {
        let plain = |kind| Self { kind, node: "", service: "", key: what.key(), is_prefix: false, forms_runs: true };
        let Some(event) = what.event() else { return plain(Kind::Key) };
        match event {
            Event::KeysUnknown(prefix, _) => {
                Self { key: Some(prefix), is_prefix: true, forms_runs: false, ..plain(Kind::Key) }
            }
            Event::Config { name, .. } => Self { service: name, ..plain(Kind::Config) },
            Event::Acl { .. } => plain(Kind::Acl),
            Event::Node(node, _) => Self { node, ..plain(Kind::Member) },
            Event::Instance { node, service, .. } => Self { node, service, ..plain(Kind::Service) },
            Event::Check(check @ CheckChange { node, service, .. }) => {
                Self { node, service, ..plain(if is_of_membership(check) { Kind::Member } else { Kind::Health }) }
            }
            Event::LockLost { node, .. } => Self { node, ..plain(Kind::Lock) },
            Event::Elected { server, .. } => Self { node: server, forms_runs: false, ..plain(Kind::Election) },
            Event::Restored | Event::Configured => Self { forms_runs: false, ..plain(Kind::Cluster) },
            Event::Recovery { cluster, .. } => Self { service: cluster, forms_runs: false, ..plain(Kind::Database) },
        }
    }
}

fn is_of_membership(check: &CheckChange) -> bool {
    check.id == MEMBERSHIP_CHECK && check.service.is_empty()
}

/// Whether [`is_shown`] can be true of any entry in a log. If not, the log needs no scan.
pub(super) fn may_show_any(log: Log, permissions: &Permissions, key_access: Access) -> bool {
    let reads_any = |resource| permissions.allows_any_under(resource, Access::Read, b"");
    let finds_keys = || permissions.allows_any_under(Resource::Key, key_access, b"");
    match log {
        Log::Keys => finds_keys(),
        // Anybody may read some kinds.
        Log::Config => true,
        Log::Catalog => reads_any(Resource::Node) || finds_keys() && reads_any(Resource::Session),
        Log::Acl => permissions.allows(Resource::Acl, Access::Read, ""),
        Log::Cluster => permissions.allows(Resource::Operator, Access::Read, ""),
    }
}

/// Whether the caller may learn of it.
pub(super) fn is_shown(what: &What, permissions: &Permissions, key_access: Access) -> bool {
    let finds = |key: &Key| permissions.allows(Resource::Key, key_access, key.as_bytes());
    let reads = |resource, name: &str| permissions.allows(resource, Access::Read, name);
    let event = match what {
        What::Key(change) => return finds(&change.key),
        What::Event(event) => &**event,
    };
    match event {
        Event::KeysUnknown(prefix, _) => permissions.allows_any_under(Resource::Key, key_access, prefix.as_bytes()),
        Event::Config { kind, name, .. } => {
            quorate_mesh::read_need(kind, name).is_none_or(|need| reads(need.resource, &need.name))
        }
        Event::Acl { .. } => reads(Resource::Acl, ""),
        Event::Node(node, _) => reads(Resource::Node, node),
        Event::Instance { node, service, .. } | Event::Check(CheckChange { node, service, .. }) => {
            reads(Resource::Node, node) && (service.is_empty() || reads(Resource::Service, service))
        }
        Event::LockLost { key, node, .. } => finds(key) && reads(Resource::Session, node),
        Event::Elected { .. } | Event::Restored | Event::Configured | Event::Recovery { .. } => {
            reads(Resource::Operator, "")
        }
    }
}

pub(super) fn describe(entry: &Entry) -> Line {
    let facts = Facts::of(&entry.what);
    let mut line = Line {
        index: entry.index,
        time_ms: entry.time_ms,
        author: entry.author,
        kind: facts.kind,
        text: String::new(),
        node: facts.node.to_owned(),
        service: facts.service.to_owned(),
        name: String::new(),
        key: facts.key.cloned(),
        keys: 0,
        from: None,
        to: None,
        output: String::new(),
        count: 1,
        first_ms: entry.time_ms,
        follows_gap: entry.follows_gap,
    };
    let event = match &entry.what {
        What::Key(change) => {
            return Line {
                text: format!("key {} {}", quote(change.key.as_bytes()), change.action.word()),
                keys: 1,
                ..line
            };
        }
        What::Event(event) => &**event,
    };
    match event {
        Event::Config { kind, name, .. } => line.name = format!("{kind}/{name}"),
        Event::Instance { id: name, .. } | Event::Recovery { cluster: name, .. } => line.name.clone_from(name),
        Event::Check(check) => {
            line =
                Line { name: check.id.clone(), from: check.from, to: check.to, output: check.output.clone(), ..line };
        }
        Event::KeysUnknown(..)
        | Event::Acl { .. }
        | Event::Node(..)
        | Event::LockLost { .. }
        | Event::Elected { .. }
        | Event::Restored
        | Event::Configured => {}
    }
    Line { text: text_of(event), ..line }
}

/// The line for what one command did to several keys, which are in descending order.
pub(super) fn describe_keys(entries: &[&Entry]) -> Option<Line> {
    let prefix = common_prefix(entries.first()?.what.key()?, entries.last()?.what.key()?);
    let count = |action| {
        let has_it = |entry: &&&Entry| matches!(&entry.what, What::Key(change) if change.action == action);
        (action, entries.iter().filter(has_it).count())
    };
    let counts = [Action::Deleted, Action::Changed, Action::Created, Action::Locked, Action::Unlocked].map(count);
    let counts = Vec::from_iter(counts.into_iter().filter(|(_, count)| *count > 0));
    let keys = entries.len();
    let text = match counts[..] {
        [(action, _)] => format!("{keys} keys{} {}", under(&prefix), action.word()),
        _ => {
            let parts = Vec::from_iter(counts.iter().map(|(action, count)| format!("{count} {}", action.word())));
            format!("{keys} keys{}: {}", under(&prefix), parts.join(", "))
        }
    };
    Some(Line { text, key: Some(prefix), keys, follows_gap: false, ..describe(entries.first()?) })
}

fn quote(name: impl AsRef<[u8]>) -> String {
    let name = name.as_ref();
    match name.split_at_checked(QUOTED_BYTES_MAX) {
        Some((start, [_, ..])) => format!("{}...", quorate_state::quote(start)),
        _ => quorate_state::quote(name),
    }
}

fn under(prefix: &Key) -> String {
    if prefix.as_bytes().is_empty() { String::new() } else { format!(" under {}", quote(prefix.as_bytes())) }
}

fn text_of(event: &Event) -> String {
    match event {
        Event::KeysUnknown(prefix, Gap::TooLarge(keys)) => {
            format!("{keys} keys{} changed or deleted", under(prefix))
        }
        Event::KeysUnknown(prefix, Gap::Purged) => format!("history of all keys{} purged", under(prefix)),
        Event::KeysUnknown(prefix, Gap::Excluded) => {
            format!("keys{} no longer excluded from the history", under(prefix))
        }
        Event::Config { kind, name, action, .. } => format!("{kind} {} {}", quote(name), action.word()),
        Event::Acl { id, name, action, .. } => {
            let entry = match id {
                AclId::Token(accessor) if name.is_empty() => format!("token {accessor}"),
                AclId::Token(accessor) => format!("token {accessor} ({})", quote(name)),
                AclId::Policy(_) => format!("policy {}", quote(name)),
                AclId::Role(_) => format!("role {}", quote(name)),
                AclId::AuthMethod(name) => format!("auth method {}", quote(name)),
                AclId::BindingRule(id) => format!("binding rule {id}"),
            };
            format!("{entry} {}", action.word())
        }
        Event::Node(node, Action::Deleted) => format!("node {} left", quote(node)),
        Event::Node(node, _) => format!("node {} joined", quote(node)),
        Event::Instance { node, id, service, action } => {
            let verb = match action {
                Action::Created => "registered",
                Action::Deleted => "deregistered",
                Action::Changed | Action::Locked | Action::Unlocked => "changed",
            };
            format!("instance {} of {} on {} {verb}", quote(id), quote(service), quote(node))
        }
        Event::Check(check) => text_of_check(check),
        Event::LockLost { key, session, node, cause } => {
            format!(
                "lock {} lost by session {session} on {}: {}",
                quote(key.as_bytes()),
                quote(node),
                text_of_loss(key, cause)
            )
        }
        Event::Elected { server, term } => format!("server {} became leader in term {term}", quote(server)),
        Event::Restored => "snapshot restored".to_owned(),
        Event::Configured => "settings of the history changed".to_owned(),
        Event::Recovery { cluster, text } => format!("database {}: {text}", quote(cluster)),
    }
}

fn text_of_check(check: &CheckChange) -> String {
    let node = quote(&check.node);
    let of_service = if check.service.is_empty() { String::new() } else { format!(" of {}", quote(&check.service)) };
    let subject =
        format!("check {}{of_service} on {node}", quote(if check.name.is_empty() { &check.id } else { &check.name }));
    match (check.from, check.to) {
        (_, Some(CheckStatus::Critical)) if is_of_membership(check) => format!("node {node} failed"),
        (_, Some(CheckStatus::Passing)) if is_of_membership(check) => format!("node {node} is alive again"),
        (Some(from), Some(to)) => format!("{subject} changed from {} to {}", from.as_str(), to.as_str()),
        (None, Some(to)) => format!("{subject} added as {}", to.as_str()),
        (_, None) => format!("{subject} removed"),
    }
}

fn text_of_loss(key: &Key, cause: &LockLoss) -> String {
    match cause {
        LockLoss::Destroyed => "the session was destroyed".to_owned(),
        LockLoss::Expired if key.as_bytes().starts_with(LEASE_PREFIX.as_bytes()) => {
            "its TTL passed, or a recovery revoked the lease".to_owned()
        }
        LockLoss::Expired => "its TTL passed without a renewal".to_owned(),
        LockLoss::CheckFailed(id) => format!("check {} turned critical", quote(id)),
        LockLoss::CheckRemoved(id) => format!("check {} was removed", quote(id)),
        LockLoss::NodeRemoved => "the node was removed".to_owned(),
        LockLoss::KeyDeleted => "the key was deleted".to_owned(),
    }
}
