//! The documents of the failover controller: opaque bytes by name, apart from the keys that clients see.

use std::sync::Arc;

use super::Table;
use crate::{Index, Key};

/// All documents.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Documents {
    pub(crate) contents: Table<Key, Arc<[u8]>>,
    /// When one was last written or deleted; `None` if that hasn't happened since the last restore.
    pub(crate) changed: Option<Index>,
}

impl Documents {
    /// Writes a document, or deletes it. Returns whether that changed anything.
    pub(crate) fn set(&mut self, key: Key, content: Option<Arc<[u8]>>) -> bool {
        if self.contents.get(&key) == content.as_ref() {
            return false;
        }
        match content {
            Some(content) => self.contents.insert(key, content),
            None => self.contents.remove(&key),
        };
        true
    }
}
