//! The shape of a system without its closures: plain data that can be checked, drawn and stored.
//!
//! Inner systems are flattened into the same four lists, and all items refer to each other by their positions there.
//! Position 0 has the outermost system, and among the contacts the output for errors that no system handles.
//!
//! A path names an item across builds and processes: `/` is the outermost system, `/parser` a system in it, and
//! `/parser/lines` a contact or a state of that. A contact without a name is numbered within its system: `/parser/#2`.

mod analysis;
mod groups;
mod validate;

use serde::{Deserialize, Serialize};

pub use self::groups::{GROUPS_MAX, KeyGroup};
pub use self::validate::Invalid;

/// The position of the outermost system.
pub const ROOT: usize = 0;

/// The position of the contact for errors that no system handles.
pub const UNHANDLED: usize = 0;

/// See the [module](self). Only a [valid](Self::validate) one is deserialized.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "validate::Unchecked")]
pub struct Schema {
    /// The name of the whole system. It is not part of any path.
    pub name: String,
    /// A system comes before those in it.
    pub systems: Vec<System>,
    /// In the order of their making.
    pub contacts: Vec<Contact>,
    /// In the order of their making. The links out of one contact get each signal in this order.
    pub links: Vec<Link>,
    /// In the order of their making.
    pub states: Vec<State>,
}

/// The outermost system or an inner one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct System {
    /// Such as `/parser`.
    pub path: String,
    /// The system around it.
    pub parent: Option<usize>,
}

/// A typed point.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Contact {
    /// Such as `/parser/lines`.
    pub path: String,
    /// The system that it belongs to.
    pub system: usize,
    /// What it is to that system.
    pub role: Role,
    /// The Rust type of its values, without module paths.
    pub type_name: String,
    /// Whether its signals may cross between hosts.
    pub crosses: bool,
    /// Whether they cross as Protocol Buffers, and not as MessagePack.
    #[serde(default)]
    pub is_protobuf: bool,
    /// Whether its values have a key, by which they can be spread over the instances of its system.
    #[serde(default)]
    pub is_keyed: bool,
}

/// What a contact is to its system.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Role {
    /// Signals come in here.
    Input,
    /// Signals leave here.
    Output,
    /// Only the system's own links use it.
    Internal,
    /// The system gets its errors here, and those of inner systems that have no such contact.
    Errors,
}

/// A step from one contact to others.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Link {
    /// The verb that made it, or the label that it was given.
    pub label: String,
    /// The system that it belongs to.
    pub system: usize,
    /// What it does.
    pub kind: LinkKind,
    /// The contact that it reads.
    pub from: usize,
    /// The contacts that it can put signals on. A link that only changes a state has none.
    pub to: Vec<usize>,
    /// The state that it uses.
    pub state: Option<usize>,
}

/// What a link does.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum LinkKind {
    /// It makes at most one signal of each.
    Map,
    /// It makes any number.
    FlatMap,
    /// It passes each signal on unchanged, and may close a cycle.
    Delay,
    /// It makes a signal on its first contact, or an error on its second.
    Try,
    /// It passes each signal on to one of its contacts.
    Switch {
        /// Whether the last contact takes all that the others don't.
        has_otherwise: bool,
    },
    /// It starts a run at its contact, which ends within one tick of the system.
    Nested {
        /// Where the signals of that run stop, besides the system's outputs.
        stops: Vec<usize>,
    },
}

/// A cell that links read and change.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct State {
    /// Such as `/counter/total`.
    pub path: String,
    /// The system that it belongs to.
    pub system: usize,
    /// Its Rust type without module paths, and its version unless that is 1: `Balance v2`. It describes the state, and
    /// does not decide whether a stored one is restored.
    pub type_name: String,
    /// The paths of the inner systems that may use it too.
    pub shared_with: Vec<String>,
    /// Whether it can move between hosts.
    #[serde(default)]
    pub is_portable: bool,
}

impl Schema {
    /// The schema as JSON, which `serde_json` reads. Let your program print it: `quorate grid plan -schema` then shows
    /// what a new build would change, before that build runs.
    pub fn json(&self) -> String {
        serde_json::to_string(self).expect("a schema is plain data")
    }

    /// The position of the system with this path.
    pub fn system(&self, path: &str) -> Option<usize> {
        self.systems.iter().position(|system| system.path == path)
    }

    /// The position of the contact with this path.
    pub fn contact(&self, path: &str) -> Option<usize> {
        self.contacts.iter().position(|contact| contact.path == path)
    }

    /// A system and those around it, from the inside out.
    pub fn outwards(&self, system: usize) -> impl Iterator<Item = usize> {
        std::iter::successors(Some(system), |system| self.systems[*system].parent)
    }

    /// The system whose links may read a contact. `None` for an output of the outermost.
    pub fn reader(&self, contact: usize) -> Option<usize> {
        let Contact { system, role, .. } = self.contacts[contact];
        if role == Role::Output { self.systems[system].parent } else { Some(system) }
    }

    /// The system whose links may put signals on a contact. `None` for an input of the outermost.
    pub fn writer(&self, contact: usize) -> Option<usize> {
        let Contact { system, role, .. } = self.contacts[contact];
        if role == Role::Input { self.systems[system].parent } else { Some(system) }
    }

    /// For each system, the contact that takes its errors.
    pub fn handlers(&self) -> Vec<usize> {
        let mut own = vec![None; self.systems.len()];
        for (position, contact) in self.contacts.iter().enumerate().filter(|(_, it)| it.role == Role::Errors) {
            own[contact.system] = Some(position);
        }
        (0..own.len()).map(|system| self.outwards(system).find_map(|it| own[it]).unwrap_or(UNHANDLED)).collect()
    }

    /// For each contact, the contacts that one of these links leads to.
    pub fn successors(&self, counts: impl Fn(&Link) -> bool) -> Vec<Vec<usize>> {
        let mut successors = vec![Vec::new(); self.contacts.len()];
        self.links.iter().filter(|link| counts(link)).for_each(|link| successors[link.from].extend(&link.to));
        successors
    }

    /// The paths of these contacts, with arrows between them.
    #[doc(hidden)]
    pub fn way(&self, contacts: &[usize]) -> String {
        contacts.iter().map(|contact| self.contacts[*contact].path.as_str()).collect::<Vec<_>>().join(" -> ")
    }
}

/// The path of an item of the system at `system`.
#[doc(hidden)]
pub fn path_in(system: &str, name: &str) -> String {
    format!("{}/{name}", system.trim_end_matches('/'))
}

/// The name of a type without module paths, which change when code moves.
#[doc(hidden)]
pub fn type_name<T>() -> String {
    without_module_paths(std::any::type_name::<T>())
}

fn without_module_paths(name: &str) -> String {
    let words = name.split_inclusive(|it: char| !(it.is_alphanumeric() || "_:".contains(it)));
    words.filter_map(|word| word.rsplit("::").next()).collect()
}

/// The first cycle that a walk from these contacts finds. Its first contact is also its last.
#[doc(hidden)]
pub fn find_cycle(successors: &[Vec<usize>], starts: impl IntoIterator<Item = usize>) -> Option<Vec<usize>> {
    // The successors that have been tried. A contact that has been left has tried all, and leads to no cycle.
    let mut tried = vec![0; successors.len()];
    let mut is_on_way = vec![false; successors.len()];
    for start in starts {
        let mut way = vec![start];
        while let Some(&contact) = way.last() {
            is_on_way[contact] = true;
            let Some(&next) = successors[contact].get(tried[contact]) else {
                is_on_way[contact] = false;
                way.pop();
                continue;
            };
            tried[contact] += 1;
            way.push(next);
            if is_on_way[next] {
                return Some(way.into_iter().skip_while(|it| *it != next).collect());
            }
        }
    }
    None
}
