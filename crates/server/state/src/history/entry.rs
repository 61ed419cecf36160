//! What the history records.

use std::sync::Arc;

use uuid::Uuid;

use super::Log;
use crate::redact::Secrets;
use crate::{
    AclEntry, AclId, Check, CheckStatus, ConfigEntry, Grants, Index, Key, KeyEntry, Secret, Service, Session,
    SessionId, Token,
};

/// What an entry counts for besides its texts. Like the next four, it is part of the format.
const ENTRY_BYTES: usize = 112;
/// What an old value counts for besides its bytes.
const OLD_VALUE_BYTES: usize = 96;
/// What an event counts for besides its entry and its texts.
const EVENT_BYTES: usize = 256;
/// What each grant of an old token or role counts for.
const GRANT_BYTES: usize = 128;
/// What each link to a deleted policy or role counts for.
const LINK_BYTES: usize = 32;

/// The kind of config entry whose old values are never kept.
const KIND_WITH_PRIVATE_KEY: &str = "inline-certificate";

/// How much is kept of a text that has no limit of its own: a check's id, name or output, or the prefix of a gap.
const TEXT_BYTES_MAX: usize = 1_024;
/// A secret may begin in the part of an output that is kept, and end after it.
const OUTPUT_BYTES_SEARCHED: usize = 4 * TEXT_BYTES_MAX;

/// The start of a text.
fn clipped(text: &str) -> String {
    text[..text.floor_char_boundary(TEXT_BYTES_MAX)].to_owned()
}

/// The start of a check's output, without the secrets of tokens. No UUID is safe: it may be a token that was deleted, or
/// that another datacenter has issued.
fn without_secrets(output: &str, chosen: Vec<&str>) -> String {
    let searched = &output[..output.floor_char_boundary(OUTPUT_BYTES_SEARCHED)];
    let secrets = Secrets { chosen, is_public: &|_| false, value_ends: b"& \t\r\n" };
    clipped(&secrets.hide(searched, TEXT_BYTES_MAX))
}

/// Who has asked for a command.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Author {
    /// A client, while ACLs are off.
    #[default]
    Unknown,
    /// The servers themselves.
    Cluster,
    /// The token with this accessor.
    Token(Uuid),
}

/// One change. A command may make several.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    /// The command's index.
    pub index: Index,
    /// Its time by the leader's wall clock, in milliseconds since the Unix epoch.
    pub time_ms: u64,
    /// Its time by the state's clock, which never goes back. This decides when it expires.
    pub clock_ms: u64,
    /// Who asked for it.
    pub author: Author,
    /// Whether the earlier changes of its subject were dropped, because there were too many.
    pub follows_gap: bool,
    /// What happened.
    pub what: What,
}

/// What happened.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum What {
    Key(KeyChange),
    /// Anything else.
    Event(Arc<Event>),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeyChange {
    pub key: Key,
    /// What was done.
    pub action: Action,
    /// The entry before the command; `None` if there was none, or old values aren't kept.
    pub old: Option<Arc<KeyEntry>>,
    /// Whether it was deleted while held by a session whose keys go with it.
    pub was_ephemeral: bool,
    /// How many keys the command changed, including excluded ones.
    pub keys_in_command: u32,
}

/// What was done to something.
#[derive(Clone, Copy, Debug, PartialEq, Eq, strum::IntoStaticStr)]
#[strum(serialize_all = "lowercase")]
pub enum Action {
    /// It is new.
    Created,
    /// It was replaced.
    Changed,
    /// It is gone.
    Deleted,
    /// A session acquired this key.
    Locked,
    /// A session released this key, or ended.
    Unlocked,
}

impl Action {
    /// Its name in the API.
    pub fn word(self) -> &'static str {
        self.into()
    }

    /// What turns one entry of a key into another; `None` if there is neither.
    pub(crate) fn between(old: Option<&KeyEntry>, new: Option<&KeyEntry>) -> Option<Self> {
        Some(match (old, new) {
            (None, None) => return None,
            (None, Some(_)) => Self::Created,
            (Some(_), None) => Self::Deleted,
            (Some(old), Some(new)) if old.session == new.session => Self::Changed,
            (Some(_), Some(new)) if new.session.is_some() => Self::Locked,
            (Some(_), Some(_)) => Self::Unlocked,
        })
    }
}

/// Something other than a change to one key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Event {
    /// Keys with this prefix may have had changes up to now that the history lacks.
    KeysUnknown(Key, Gap),
    /// A config entry changed.
    Config {
        kind: String,
        name: String,
        /// What was done.
        action: Action,
        /// The entry before; `None` if there was none, or it wasn't kept.
        old: Option<Arc<ConfigEntry>>,
    },
    /// An ACL entry changed.
    Acl {
        id: AclId,
        /// The name of a policy or a role, or a token's name or else its description; otherwise empty.
        name: String,
        /// What was done.
        action: Action,
        before: AclBefore,
    },
    /// The node with this name entered or left the catalog.
    Node(String, Action),
    /// An instance was registered, changed or deregistered.
    Instance {
        node: String,
        id: String,
        service: String,
        /// What was done.
        action: Action,
    },
    /// A check changed its status.
    Check(CheckChange),
    /// A session lost a lock that it had not released.
    LockLost {
        key: Key,
        session: SessionId,
        /// The session's node.
        node: String,
        /// Why.
        cause: LockLoss,
    },
    /// A server became leader.
    Elected { server: String, term: u64 },
    /// A snapshot replaced the state.
    Restored,
    /// The history's settings changed.
    Configured,
    /// A recovery of a database began or ended.
    Recovery {
        /// The database cluster.
        cluster: String,
        /// What happened, for people.
        text: String,
    },
}

/// What it takes to undo a change to an ACL entry. Exists since format 22.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AclBefore {
    /// The entry; `None` if there was none, or it wasn't kept. A token's secret is empty.
    pub entry: Option<AclEntry>,
    /// The tokens and roles that lost their links to it.
    pub linked_from: Vec<AclId>,
}

impl AclBefore {
    fn bytes(&self) -> usize {
        let of_grants = |grants: &Grants| {
            let Grants { policies, roles, services, nodes, templates } = grants;
            GRANT_BYTES * (policies.len() + roles.len() + services.len() + nodes.len() + templates.len())
        };
        let of_entry = self.entry.as_ref().map(|entry| match entry {
            AclEntry::Token(token) => token.description.len() + of_grants(&token.grants),
            AclEntry::Policy(policy) => policy.description.len() + policy.rules.len(),
            AclEntry::Role(role) => role.description.len() + of_grants(&role.grants),
            AclEntry::BindingRule(rule) => rule.description.len() + rule.selector.len() + rule.bind_name.len(),
            AclEntry::AuthMethod(_) => 0,
        });
        of_entry.map_or(0, |bytes| EVENT_BYTES + bytes) + LINK_BYTES * self.linked_from.len()
    }
}

/// Why the history lacks changes to keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Gap {
    /// One command changed this many keys, which was too much to keep.
    TooLarge(u64),
    /// An operator had them forgotten.
    Purged,
    /// They were excluded until now.
    Excluded,
}

/// A new status of a check. One that passes when it comes or goes is not recorded.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CheckChange {
    pub node: String,
    pub id: String,
    pub name: String,
    /// Its service; empty for a check of the node.
    pub service: String,
    /// The status before; `None` if the check is new.
    pub from: Option<CheckStatus>,
    /// The status now; `None` if the check is gone.
    pub to: Option<CheckStatus>,
    /// The start of its output.
    pub output: String,
}

/// Why a session lost a lock.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LockLoss {
    /// A client destroyed the session.
    Destroyed,
    /// The servers ended the session: its TTL passed, or it held a database's lease that a recovery revoked.
    Expired,
    /// The check with this id turned critical.
    CheckFailed(String),
    /// The check with this id was removed.
    CheckRemoved(String),
    /// The session's node was removed.
    NodeRemoved,
    /// A client deleted the key.
    KeyDeleted,
}

impl LockLoss {
    pub(crate) fn check_failed(id: &str) -> Self {
        Self::CheckFailed(clipped(id))
    }

    pub(crate) fn check_removed(id: &str) -> Self {
        Self::CheckRemoved(clipped(id))
    }
}

/// What an entry is about: a kind, and up to two names.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Subject<'a>(u8, &'a [u8], &'a [u8]);

impl What {
    /// What it is about.
    pub fn subject(&self) -> Subject<'_> {
        let event = match self {
            Self::Key(change) => return Subject(0, change.key.as_bytes(), &[]),
            Self::Event(event) => &**event,
        };
        match event {
            Event::KeysUnknown(prefix, _) => Subject(1, prefix.as_bytes(), &[]),
            Event::Config { kind, name, .. } => Subject(2, kind.as_bytes(), name.as_bytes()),
            Event::Acl { id: AclId::AuthMethod(name), .. } => Subject(3, &[], name.as_bytes()),
            Event::Acl {
                id: AclId::Token(id) | AclId::Policy(id) | AclId::Role(id) | AclId::BindingRule(id), ..
            } => Subject(3, id.as_bytes(), &[]),
            Event::Node(name, _) => Subject(4, name.as_bytes(), &[]),
            Event::Instance { node, id, .. } => Subject(5, node.as_bytes(), id.as_bytes()),
            Event::Check(check) => Subject(6, check.node.as_bytes(), check.id.as_bytes()),
            Event::LockLost { key, .. } => Subject(7, key.as_bytes(), &[]),
            Event::Elected { .. } => Subject(8, &[], &[]),
            Event::Restored => Subject(9, &[], &[]),
            Event::Configured => Subject(10, &[], &[]),
            Event::Recovery { cluster, .. } => Subject(11, cluster.as_bytes(), &[]),
        }
    }

    /// The event, unless it is a change to one key.
    pub fn event(&self) -> Option<&Event> {
        if let Self::Event(event) = self { Some(event) } else { None }
    }

    /// The key that it names, if any.
    pub fn key(&self) -> Option<&Key> {
        match (self, self.event()) {
            (Self::Key(KeyChange { key, .. }), _) | (_, Some(Event::LockLost { key, .. })) => Some(key),
            _ => None,
        }
    }

    /// What was done, if it is a change to something.
    pub fn action(&self) -> Option<Action> {
        match (self, self.event()) {
            (Self::Key(KeyChange { action, .. }), _)
            | (_, Some(Event::Config { action, .. } | Event::Acl { action, .. }))
            | (_, Some(Event::Node(_, action) | Event::Instance { action, .. })) => Some(*action),
            _ => None,
        }
    }

    /// How many bytes its entry counts for.
    pub fn bytes(&self) -> u64 {
        let Subject(_, first, second) = self.subject();
        let rest = match self {
            Self::Key(change) => change.old.as_ref().map_or(0, |old| OLD_VALUE_BYTES + old.value.len()),
            Self::Event(event) => EVENT_BYTES + event.bytes_besides_subject(),
        };
        (ENTRY_BYTES + first.len() + second.len() + rest) as u64
    }

    /// A copy without the old value, or without a check's output; `None` if there is neither.
    pub fn without_value(&self) -> Option<Self> {
        match (self, self.event()) {
            (Self::Key(change @ KeyChange { old: Some(_), .. }), _) => {
                Some(Self::Key(KeyChange { old: None, ..change.clone() }))
            }
            (_, Some(Event::Config { kind, name, action, old: Some(_) })) => {
                let event = Event::Config { kind: kind.clone(), name: name.clone(), action: *action, old: None };
                Some(Self::Event(event.into()))
            }
            (_, Some(Event::Acl { id, name, action, before: AclBefore { entry: Some(_), .. } })) => {
                let event =
                    Event::Acl { id: id.clone(), name: name.clone(), action: *action, before: AclBefore::default() };
                Some(Self::Event(event.into()))
            }
            (_, Some(Event::Check(check))) if !check.output.is_empty() => {
                Some(Self::Event(Event::Check(CheckChange { output: String::new(), ..check.clone() }).into()))
            }
            _ => None,
        }
    }
}

impl Event {
    /// The logs that it goes into.
    pub(super) fn logs(&self) -> &'static [Log] {
        match self {
            Self::KeysUnknown(..) => &[Log::Keys],
            Self::Config { .. } => &[Log::Config],
            Self::Acl { .. } => &[Log::Acl],
            Self::Node(..) | Self::Instance { .. } | Self::Check(_) | Self::LockLost { .. } => &[Log::Catalog],
            Self::Elected { .. } | Self::Configured | Self::Recovery { .. } => &[Log::Cluster],
            // It breaks the chain of versions of every key and entry.
            Self::Restored => &[Log::Cluster, Log::Keys, Log::Config],
        }
    }

    fn bytes_besides_subject(&self) -> usize {
        match self {
            Self::Config { old, .. } => old.as_ref().map_or(0, |old| OLD_VALUE_BYTES + old.body.len()),
            Self::Check(check) => check.name.len() + check.service.len() + check.output.len(),
            Self::LockLost { node, cause: LockLoss::CheckFailed(id) | LockLoss::CheckRemoved(id), .. } => {
                node.len() + id.len()
            }
            Self::Acl { name, before, .. } => name.len() + before.bytes(),
            Self::Instance { service: text, .. }
            | Self::LockLost { node: text, .. }
            | Self::Elected { server: text, .. }
            | Self::Recovery { text, .. } => text.len(),
            Self::KeysUnknown(..) | Self::Node(..) | Self::Restored | Self::Configured => 0,
        }
    }

    /// A shorter prefix only makes the gap wider.
    pub(super) fn of_gap(prefix: &Key, gap: Gap) -> Self {
        let bytes = prefix.as_bytes();
        Self::KeysUnknown(bytes[..bytes.len().min(TEXT_BYTES_MAX)].into(), gap)
    }

    pub(crate) fn of_config(kind: &str, name: &str, action: Action, old: Option<Arc<ConfigEntry>>) -> Self {
        let old = old.filter(|_| kind != KIND_WITH_PRIVATE_KEY);
        Self::Config { kind: kind.to_owned(), name: name.to_owned(), action, old }
    }

    pub(crate) fn of_acl(entry: &AclEntry, action: Action) -> Self {
        let name = match entry {
            AclEntry::Policy(policy) => policy.name.clone(),
            AclEntry::Role(role) => role.name.clone(),
            AclEntry::Token(token) => clipped(token.label()),
            AclEntry::AuthMethod(_) | AclEntry::BindingRule(_) => String::new(),
        };
        Self::Acl { id: entry.id(), name, action, before: AclBefore::default() }
    }

    /// Adds the old entry to a change of one. An auth method's settings may have credentials, and its tokens are not worth
    /// keeping, since their holders can log in again.
    pub(crate) fn replacing(mut self, old: &AclEntry, linked_from: impl FnOnce() -> Vec<AclId>) -> Self {
        let entry = match old {
            AclEntry::Token(token) if token.auth_method.is_empty() => {
                Token { secret: Secret::default(), ..Token::clone(token) }.into()
            }
            AclEntry::Token(_) | AclEntry::AuthMethod(_) => return self,
            AclEntry::Policy(_) | AclEntry::Role(_) | AclEntry::BindingRule(_) => old.clone(),
        };
        if let Self::Acl { before, .. } = &mut self {
            *before = AclBefore { entry: Some(entry), linked_from: linked_from() };
        }
        self
    }

    pub(crate) fn of_lock(key: &Key, session: &Session, cause: LockLoss) -> Self {
        Self::LockLost { key: key.clone(), session: session.id, node: session.node.clone(), cause }
    }

    pub(crate) fn of_instance(service: &Service, action: Action) -> Self {
        Self::Instance { node: service.node.clone(), id: service.id.clone(), service: service.name.clone(), action }
    }

    pub(crate) fn of_check(
        check: &Check,
        from: Option<CheckStatus>,
        to: Option<CheckStatus>,
        chosen_secrets: Vec<&str>,
    ) -> Self {
        Self::Check(CheckChange {
            node: check.node.clone(),
            id: clipped(&check.id),
            name: clipped(&check.name),
            service: check.service_name.clone(),
            from,
            to,
            // A check that is gone has said nothing new, and what it said before may have been forgotten on purpose.
            output: to.map(|_| without_secrets(&check.output, chosen_secrets)).unwrap_or_default(),
        })
    }
}
