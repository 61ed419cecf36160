//! How two states differ, for an operator. Indices don't count, and nor does the health of checks, which agents report
//! again anyway.

use std::sync::Arc;

use quorate_state::{
    AclEntry, Autopilot, ConfigEntry, Key, KeyEntry, Node, PreparedQuery, Service, ServiceCa, Session, State,
};

use super::name_of_token;

/// How many entries are named for each kind of change.
const NAMED_MAX: usize = 10;
/// How much of a name is shown.
const NAME_BYTES_MAX: usize = 256;

/// How the entries of one kind differ.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Difference {
    /// The kind, in the plural.
    pub kind: String,
    pub added: Names,
    pub changed: Names,
    pub removed: Names,
}

/// Some entries.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Names {
    pub count: usize,
    /// The names of the first few.
    pub first: Vec<String>,
}

impl Names {
    pub(super) fn add(&mut self, name: impl FnOnce() -> String) {
        self.count += 1;
        if self.first.len() < NAMED_MAX {
            let mut name = name();
            name.truncate(name.floor_char_boundary(NAME_BYTES_MAX));
            self.first.push(name);
        }
    }
}

/// An entry that can be compared.
trait Entry<'a>: Sized {
    /// The entry of a state that has this one's place.
    fn counterpart(&self, state: &'a State) -> Option<Self>;
    fn is_same(&self, other: &Self) -> bool;
    fn name(&self) -> String;
}

/// The kinds that differ.
pub(super) fn differences(old: &State, new: &State) -> Vec<Difference> {
    let states = [old, new];
    let all = [
        compare("keys", states, |state| state.keys_under(b"")),
        compare("nodes", states, State::nodes),
        compare("service instances", states, State::services),
        compare("sessions", states, State::sessions),
        compare("prepared queries", states, State::queries),
        compare("config entries", states, State::config_entries),
        compare("tokens", states, |state| state.tokens().cloned().map(AclEntry::Token)),
        compare("policies", states, |state| state.policies().cloned().map(AclEntry::Policy)),
        compare("roles", states, |state| state.roles().cloned().map(AclEntry::Role)),
        compare("auth methods", states, |state| state.auth_methods().cloned().map(AclEntry::AuthMethod)),
        compare("binding rules", states, |state| state.binding_rules().cloned().map(AclEntry::BindingRule)),
        compare("failover records", states, State::documents),
        compare("CAs for services", states, |state| state.service_ca().into_iter()),
        compare("autopilot configurations", states, |state| state.autopilot().into_iter()),
    ];
    all.into_iter().filter(|it| it.added.count + it.changed.count + it.removed.count > 0).collect()
}

fn compare<'a, E: Entry<'a>, I: Iterator<Item = E>>(
    kind: &str,
    [old, new]: [&'a State; 2],
    entries: impl Fn(&'a State) -> I,
) -> Difference {
    let mut found = Difference { kind: kind.to_owned(), ..Difference::default() };
    for entry in entries(old) {
        match entry.counterpart(new) {
            None => found.removed.add(|| entry.name()),
            Some(other) if !entry.is_same(&other) => found.changed.add(|| entry.name()),
            Some(_) => {}
        }
    }
    entries(new).filter(|entry| entry.counterpart(old).is_none()).for_each(|entry| found.added.add(|| entry.name()));
    found
}

fn text_of(key: &Key) -> String {
    String::from_utf8_lossy(key.as_bytes()).into_owned()
}

impl<'a> Entry<'a> for (&'a Key, &'a Arc<KeyEntry>) {
    fn counterpart(&self, state: &'a State) -> Option<Self> {
        Some((self.0, state.key(self.0.as_bytes())?))
    }

    fn is_same(&self, (_, other): &Self) -> bool {
        let (_, own) = self;
        own.flags == other.flags && own.session == other.session && own.value == other.value
    }

    fn name(&self) -> String {
        text_of(self.0)
    }
}

impl<'a> Entry<'a> for (&'a Key, &'a Arc<[u8]>) {
    fn counterpart(&self, state: &'a State) -> Option<Self> {
        Some((self.0, state.document(self.0)?))
    }

    fn is_same(&self, other: &Self) -> bool {
        self == other
    }

    fn name(&self) -> String {
        text_of(self.0)
    }
}

/// Implements [`Entry`] for a type that has a stamp.
macro_rules! stamped_entry {
    ($type:ident, |$own:ident, $state:ident| $counterpart:expr, $name:expr) => {
        impl<'a> Entry<'a> for &'a Arc<$type> {
            fn counterpart(&self, $state: &'a State) -> Option<Self> {
                let $own = self;
                $counterpart
            }

            fn is_same(&self, other: &Self) -> bool {
                $type { stamp: other.stamp, ..$type::clone(self) } == ***other
            }

            fn name(&self) -> String {
                let $own = self;
                $name
            }
        }
    };
}

stamped_entry!(Node, |node, state| state.node(&node.name), node.name.clone());
stamped_entry!(Service, |it, state| state.service_on(&it.node, &it.id), format!("{} on {}", it.id, it.node));
stamped_entry!(Session, |it, state| state.session(it.id), format!("{} on {}", it.id, it.node));
stamped_entry!(PreparedQuery, |it, state| state.query(it.id), format!("{} {}", it.id, it.name).trim_end().to_owned());
stamped_entry!(ConfigEntry, |it, state| state.config_entry(&it.kind, &it.name), format!("{}/{}", it.kind, it.name));
stamped_entry!(Autopilot, |_it, state| state.autopilot(), "autopilot".to_owned());

impl<'a> Entry<'a> for &'a Arc<ServiceCa> {
    fn counterpart(&self, state: &'a State) -> Option<Self> {
        state.service_ca()
    }

    fn is_same(&self, other: &Self) -> bool {
        let certificates = |ca: &'a ServiceCa| ca.roots.iter().map(|root| (&root.id, root.is_active));
        certificates(self).eq(certificates(other))
    }

    fn name(&self) -> String {
        self.cluster_id.clone()
    }
}

impl<'a> Entry<'a> for AclEntry {
    fn counterpart(&self, state: &'a State) -> Option<Self> {
        state.acl_entry(&self.id())
    }

    fn is_same(&self, other: &Self) -> bool {
        self.is_same_as(other)
    }

    fn name(&self) -> String {
        match self {
            Self::Token(token) => name_of_token(token),
            Self::Policy(policy) => policy.name.clone(),
            Self::Role(role) => role.name.clone(),
            Self::AuthMethod(method) => method.name.clone(),
            Self::BindingRule(rule) => format!("{} of {}", rule.id, rule.auth_method),
        }
    }
}
