//! What the owner of a member decides.

use std::sync::Arc;

use super::member::Profile;
use crate::wire::message::Alive;

/// The members that are alive, except for the one in question.
pub type Others<'a> = &'a mut dyn Iterator<Item = &'a Profile>;

/// Why a node may not be a member. The message follows "member … is not accepted:".
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct NotAdmitted(pub String);

impl From<String> for NotAdmitted {
    fn from(message: String) -> Self {
        Self(message)
    }
}

impl From<&str> for NotAdmitted {
    fn from(message: &str) -> Self {
        Self(message.to_owned())
    }
}

/// Admits a node, or returns the reason for refusing it, as a sentence.
pub type Admit = dyn Fn(&Alive, Others<'_>) -> Result<(), NotAdmitted> + Send + Sync;

/// Decides whether a node at a new address is the member that we know, or merely has the same name.
pub type IsSame = dyn Fn(&Profile, &Alive) -> bool + Send + Sync;

/// Allocates a member's profile.
pub type Keep = dyn Fn(&Alive) -> Arc<Profile> + Send + Sync;

/// What the owner of a [`Swim`](super::Swim) decides.
pub struct Owner {
    /// Asked about each member that is new or has a changed profile, before anything changes.
    pub admit: Box<Admit>,
    /// A member that moves to a new address has to wait for less time if it is the same one.
    pub is_same: Box<IsSame>,
    /// A process with many members keeps equal profiles once.
    pub keep: Box<Keep>,
}

impl Default for Owner {
    /// Admits everyone, and knows members only by their names.
    fn default() -> Self {
        Self {
            admit: Box::new(|_, _| Ok(())),
            is_same: Box::new(|_, _| false),
            keep: Box::new(|alive| Arc::new(Profile::of(alive))),
        }
    }
}
