//! Makes sure that a schema from outside can be indexed by the positions in it.

use serde::Deserialize;

use super::{Contact, Link, LinkKind, ROOT, Role, Schema, State, System, UNHANDLED};

/// No builder can have made this schema. The text names the first item that is wrong.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the schema is invalid: {0}")]
pub struct Invalid(String);

/// A schema as it was read.
#[derive(Deserialize)]
pub(super) struct Unchecked {
    name: String,
    systems: Vec<System>,
    contacts: Vec<Contact>,
    links: Vec<Link>,
    states: Vec<State>,
}

impl TryFrom<Unchecked> for Schema {
    type Error = Invalid;

    fn try_from(Unchecked { name, systems, contacts, links, states }: Unchecked) -> Result<Self, Invalid> {
        let schema = Self { name, systems, contacts, links, states };
        schema.validate().map(|()| schema)
    }
}

impl Schema {
    /// Checks that each position in it exists, and that its systems form a tree. Then its methods end, and panic only
    /// if they are given a position that does not exist.
    ///
    /// A schema that was built or deserialized is valid. Call this for one whose fields you have set yourself.
    ///
    /// # Errors
    /// The first item that is wrong.
    pub fn validate(&self) -> Result<(), Invalid> {
        let is_unhandled = |contact: &Contact| (contact.system, contact.role) == (ROOT, Role::Output);
        if self.systems.is_empty() || !self.contacts.get(UNHANDLED).is_some_and(is_unhandled) {
            return Err(Invalid("the outermost system or its output for errors is missing".into()));
        }
        let is_system = |system| system < self.systems.len();
        let has_place =
            |(position, system): (usize, &System)| system.parent.map_or(position == ROOT, |it| it < position);
        all("system", self.systems.iter().enumerate().map(has_place), "does not come after its parent")?;
        all("contact", self.contacts.iter().map(|it| is_system(it.system)), "belongs to no system")?;
        all("state", self.states.iter().map(|it| is_system(it.system)), "belongs to no system")?;
        all("link", self.links.iter().map(|it| is_system(it.system)), "belongs to no system")?;
        let is_wired = |link: &Link| {
            [link.from].iter().chain(&link.to).chain(link.stops()).all(|it| *it < self.contacts.len())
                && link.state.is_none_or(|it| it < self.states.len())
        };
        all("link", self.links.iter().map(is_wired), "uses a contact or a state that does not exist")?;
        let has_both_targets = |link: &Link| link.kind != LinkKind::Try || link.to.len() == 2;
        all("link", self.links.iter().map(has_both_targets), "needs one contact for results and one for errors")
    }
}

fn all(item: &str, mut verdicts: impl Iterator<Item = bool>, problem: &str) -> Result<(), Invalid> {
    verdicts.position(|holds| !holds).map_or(Ok(()), |position| Err(Invalid(format!("{item} {position} {problem}"))))
}
