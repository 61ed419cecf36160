//! What a move would lose. The operator accepts each loss by its id.

use std::collections::{BTreeMap, BTreeSet};

use crate::listing::listed;

/// Something that would not arrive, or is not known to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Loss {
    /// Names it on the command line. It has no characters that a shell interprets.
    pub id: String,
    /// What would be lost.
    pub text: String,
}

/// The ids of the losses that the operator has accepted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Accepted(pub Vec<String>);

impl Accepted {
    /// No loss is accepted.
    pub const NONE: Self = Self(Vec::new());

    /// Whether this one is accepted.
    pub fn covers(&self, loss: &Loss) -> bool {
        self.0.contains(&loss.id)
    }
}

/// Collects losses, and lists those with one id together.
#[derive(Default)]
pub(crate) struct Losses(BTreeMap<String, (String, BTreeSet<String>)>);

impl Losses {
    /// Adds one thing of a kind. The id may come from outside.
    pub(crate) fn add(&mut self, id: &str, description: &str, name: String) {
        let id = id.replace(|it: char| !it.is_ascii_alphanumeric() && !matches!(it, '.' | '_'), "-");
        self.0.entry(id).or_insert_with(|| (description.to_owned(), BTreeSet::new())).1.insert(name);
    }

    pub(crate) fn into_list(self) -> impl Iterator<Item = Loss> {
        let loss = |(id, (description, names))| Some(Loss { id, text: format!("{description}: {}", listed(&names)?) });
        self.0.into_iter().filter_map(loss)
    }
}
