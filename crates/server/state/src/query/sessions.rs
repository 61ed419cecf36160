//! Queries about sessions.

use std::sync::Arc;

use crate::{Session, SessionId, State};

impl State {
    /// The session with this id.
    pub fn session(&self, id: SessionId) -> Option<&Arc<Session>> {
        self.sessions.get(id)
    }

    /// All sessions, by id.
    pub fn sessions(&self) -> impl Iterator<Item = &Arc<Session>> + use<'_> {
        self.sessions.iter()
    }

    /// The sessions of a node, by id.
    pub fn sessions_on(&self, node: &str) -> impl Iterator<Item = &Arc<Session>> + use<'_> {
        self.sessions.on(node)
    }
}
