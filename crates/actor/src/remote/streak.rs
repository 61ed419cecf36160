//! Lets consecutive packets for one actor share a lookup.

use std::cell::OnceCell;

use super::name::Name;
use super::registry::Deliver;
use crate::Pid;

/// Packets for one target that were read together, and of which none has had to wait. They share one lookup.
pub(super) struct Streak {
    pub(super) target: Name,
    /// `None` inside if the target is no plain actor.
    pub(super) actor: OnceCell<Option<(Pid, Deliver)>>,
}

impl Streak {
    pub(super) fn new(target: Name) -> Self {
        Self { target, actor: OnceCell::new() }
    }
}
