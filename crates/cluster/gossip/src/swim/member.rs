//! Members, as the table keeps them and as the layer above sees them.

use std::net::SocketAddr;
use std::sync::Arc;

use bytes::Bytes;

use crate::wire::message::{Alive, Condition, Name, Versions};

/// What a member says about itself.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Profile {
    pub node: Name,
    pub address: SocketAddr,
    /// What the layer above says about it: its tags.
    pub meta: Bytes,
    /// The protocols that it speaks.
    pub versions: Versions,
}

impl Profile {
    /// The profile in a message.
    pub fn of(alive: &Alive) -> Self {
        Self { node: alive.node.clone(), address: alive.address, meta: alive.meta.clone(), versions: alive.versions }
    }

    pub(super) fn is_in(&self, alive: &Alive) -> bool {
        self.address == alive.address
            && self.versions == alive.versions
            && self.meta == alive.meta
            && self.node == alive.node
    }

    pub(super) fn alive(&self, incarnation: u32) -> Alive {
        Alive {
            incarnation,
            node: self.node.clone(),
            address: self.address,
            meta: self.meta.clone(),
            versions: self.versions,
        }
    }

    /// Whether it understands a ping over a stream.
    pub(super) fn answers_streams(&self) -> bool {
        self.versions[1] >= 3
    }

    /// Whether it sends a nack when an indirect ping fails.
    pub(super) fn sends_nacks(&self) -> bool {
        self.versions[1] >= 4
    }
}

/// A member, as this one sees it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Member {
    /// What it says about itself.
    pub profile: Arc<Profile>,
    /// Its incarnation number.
    pub incarnation: u32,
    /// What this member thinks of it.
    pub condition: Condition,
}

/// Whether two members understand each other, by the versions of both protocols: each must speak one that the other
/// knows.
pub(super) fn understand_each_other(one: &Versions, other: &Versions) -> bool {
    let [min, max, current, layer_min, layer_max, layer_current] = *one;
    let [other_min, other_max, other_current, other_layer_min, other_layer_max, other_layer_current] = *other;
    (min..=max).contains(&other_current)
        && (other_min..=other_max).contains(&current)
        && (layer_min..=layer_max).contains(&other_layer_current)
        && (other_layer_min..=other_layer_max).contains(&layer_current)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_must_speak_what_the_other_knows() {
        let ours = [1, 5, 2, 2, 5, 4];
        assert!(understand_each_other(&ours, &[1, 5, 2, 2, 5, 5]));
        assert!(!understand_each_other(&ours, &[3, 6, 6, 2, 5, 4]), "it speaks 6");
        assert!(!understand_each_other(&ours, &[3, 6, 5, 2, 5, 4]), "it does not know 2");
        assert!(!understand_each_other(&ours, &[1, 5, 2, 2, 3, 3]), "it does not know 4 of the layer above");
    }
}
