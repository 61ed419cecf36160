//! What distinguishes two builds of a system, and whether their hosts can work together.

use std::collections::BTreeMap;
use std::fmt::{self, Write as _};
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use super::layout::Layout;
use crate::schema::{Contact, KeyGroup, Link, Role, Schema, State};

/// A hash of the contacts, states and links of a system, written as 16 hexadecimal digits.
///
/// It does not cover closures, limits (`Limits`), or the fields of types. If a closure changes what it sends to a
/// different subsystem, change the label (`Contact::labelled`) of its link too. Then hosts know that the two
/// builds can't repeat each other's work after a death.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub struct BuildId(u64);

/// This text is not a [`BuildId`].
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("a build is named by 16 hexadecimal digits, not by {0:?}")]
pub struct NotABuildId(String);

impl BuildId {
    /// The build with this schema.
    pub fn of(schema: &Schema) -> Self {
        Self(hash(&describe(schema, |_| true)))
    }
}

impl fmt::Display for BuildId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}", self.0)
    }
}

impl FromStr for BuildId {
    type Err = NotABuildId;

    fn from_str(text: &str) -> Result<Self, NotABuildId> {
        let is_valid = text.len() == 16 && text.bytes().all(|it| it.is_ascii_hexdigit());
        u64::from_str_radix(text, 16).ok().filter(|_| is_valid).map(Self).ok_or_else(|| NotABuildId(text.to_owned()))
    }
}

impl TryFrom<String> for BuildId {
    type Error = NotABuildId;

    fn try_from(text: String) -> Result<Self, NotABuildId> {
        text.parse()
    }
}

impl From<BuildId> for String {
    fn from(build: BuildId) -> Self {
        build.to_string()
    }
}

/// An item of a schema, which prints as one line. Links repeat paths, so all lines together may be far longer than the
/// schema. They are hashed without being kept.
enum Item<'a> {
    Contact(&'a Contact),
    State(&'a State),
    Link(&'a Schema, &'a Link),
}

impl fmt::Display for Item<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Contact(it) => {
                let crosses = if it.crosses { " that crosses" } else { "" };
                let key = if it.is_keyed { " with a key" } else { "" };
                write!(f, "the contact {} ({:?} of {}{crosses}{key})", it.path, it.role, values_of(it))
            }
            Self::State(it) => write!(f, "the state {} ({})", it.path, it.type_name),
            Self::Link(schema, it) => {
                let path = |contact: usize| &schema.contacts[contact].path;
                write!(f, "the link {} from {} to [", it.label, path(it.from))?;
                for (position, contact) in it.to.iter().enumerate() {
                    write!(f, "{}{}", if position == 0 { "" } else { " -> " }, path(*contact))?;
                }
                f.write_str("]")?;
                it.state.iter().try_for_each(|state| write!(f, " with {}", schema.states[*state].path))?;
                it.stops().iter().try_for_each(|stop| write!(f, " until {}", path(*stop)))
            }
        }
    }
}

/// The items of these systems.
fn describe(schema: &Schema, counts: impl Fn(usize) -> bool) -> Vec<Item<'_>> {
    let contacts = schema.contacts.iter().filter(|it| counts(it.system)).map(Item::Contact);
    let states = schema.states.iter().filter(|it| counts(it.system)).map(Item::State);
    let links = schema.links.iter().filter(|it| counts(it.system)).map(|it| Item::Link(schema, it));
    contacts.chain(states).chain(links).collect()
}

fn values_of(contact: &Contact) -> String {
    format!("{}{}", contact.type_name, if contact.is_protobuf { " as Protocol Buffers" } else { "" })
}

/// FNV-1a. It only has to catch accidental differences.
struct Fnv(u64);

impl fmt::Write for Fnv {
    fn write_str(&mut self, text: &str) -> fmt::Result {
        self.0 = text.bytes().fold(self.0, |hash, byte| (hash ^ u64::from(byte)).wrapping_mul(0x100_0000_01b3));
        Ok(())
    }
}

fn hash(description: &[Item<'_>]) -> u64 {
    let mut hash = Fnv(0xcbf2_9ce4_8422_2325);
    // Hashing can't fail.
    let _ = description.iter().try_for_each(|item| writeln!(hash, "{item}"));
    hash.0
}

/// A hash of what runs in one subsystem.
#[doc(hidden)]
pub fn shape(layout: &Layout, subsystem: usize) -> u64 {
    hash(&describe(layout.schema(), |system| layout.around(system) == subsystem))
}

#[doc(hidden)]
pub fn first_difference(ours: &Schema, theirs: &Schema) -> String {
    let [ours, theirs] = [ours, theirs].map(|schema| describe(schema, |_| true));
    let same = ours.iter().zip(&theirs).take_while(|(ours, theirs)| ours.to_string() == theirs.to_string()).count();
    let [ours, theirs] = [&ours, &theirs].map(|lines| lines.get(same).map_or("nothing".to_owned(), Item::to_string));
    format!("where this host has {ours}, that one has {theirs}")
}

/// Why a subsystem of one build can't call a subsystem of the other. Anything inside a subsystem may differ.
#[doc(hidden)]
pub fn obstacles(old: &Layout, new: &Layout) -> Vec<String> {
    let mut obstacles = Vec::new();
    if old.schema() == new.schema() {
        return obstacles;
    }
    if old.schema().name != new.schema().name {
        obstacles.push(format!("the name of the system changes from {} to {}", old.schema().name, new.schema().name));
    }
    for KeyGroup { whole, count, .. } in old.partitioned() {
        let changed = new.partitioned().find(|it| it.whole == whole && it.count != count);
        obstacles.extend(changed.map(|it| format!("{whole}: its key groups change from {count} to {}", it.count)));
    }
    for (before, after) in old.subsystems.iter().filter_map(|it| Some((*it, new.subsystem(old.path(*it))?))) {
        let path = old.path(before);
        if let (Some(from), Some(to)) = (old.caller(before), new.caller(after))
            && old.path(from) != new.path(to)
        {
            obstacles.push(format!(
                "{path}: the subsystem around it changes from {} to {}",
                old.path(from),
                new.path(to)
            ));
        }
        let changes = changes(boundary(old, before), boundary(new, after));
        obstacles.extend(changes.into_iter().map(|change| format!("{path}: {change}")));
    }
    obstacles
}

/// The changes to a boundary that an old and a new host can't bridge.
fn changes(before: Boundary<'_>, after: Boundary<'_>) -> Vec<String> {
    let mut changes = Vec::new();
    let mut outputs = [None, None];
    for (side, (ours, theirs, verb)) in
        [(&before, &after, "removed"), (&after, &before, "added")].into_iter().enumerate()
    {
        for (contact, (role, _)) in ours.iter().filter(|(contact, _)| !theirs.contains_key(*contact)) {
            match role {
                // A caller that does not know an output has no link from it, so it can drop those signals.
                Role::Output => outputs[side] = Some(contact),
                Role::Errors => changes.push(format!("the handler of its errors {contact} is {verb}")),
                _ => changes.push(format!("the input {contact} is {verb}")),
            }
        }
    }
    if let [Some(removed), Some(added)] = outputs {
        changes.push(format!(
            "{removed} is removed and {added} is added; if one replaces the other, signals would be lost"
        ));
    }
    for (contact, from, to) in before.iter().filter_map(|(contact, from)| Some((contact, from, after.get(contact)?))) {
        if from.0 != to.0 {
            changes.push(format!("the role of {contact} changes"));
        } else if from.1 != to.1 {
            changes.push(format!("{contact} changes from {} to {}", from.1, to.1));
        }
    }
    changes
}

/// The role and the values of each contact that calls and answers can be on.
type Boundary<'a> = BTreeMap<&'a str, (Role, String)>;

fn boundary(layout: &Layout, subsystem: usize) -> Boundary<'_> {
    let contacts = [layout.inputs(subsystem), layout.outputs(subsystem)].concat();
    let contacts = contacts.into_iter().map(|it| &layout.schema().contacts[it]);
    contacts.map(|it| (it.path.as_str(), (it.role, values_of(it)))).collect()
}
