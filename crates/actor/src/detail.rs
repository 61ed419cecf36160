//! The texts in errors.

use std::fmt;
use std::sync::Arc;

/// The text may come from a different node, and goes to everybody who was waiting.
const TEXT_BYTES_MAX: usize = 1_024;

/// The text in an [`AskError`](crate::AskError). Clones share it.
#[derive(Clone, PartialEq, Eq)]
pub struct Detail(Arc<str>);

impl Detail {
    /// Keeps the first 1,024 bytes of a text.
    pub fn new(text: impl fmt::Display) -> Self {
        let text = text.to_string();
        Self(text[..text.floor_char_boundary(TEXT_BYTES_MAX)].into())
    }

    /// The text.
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl fmt::Display for Detail {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl fmt::Debug for Detail {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(&self.0, f)
    }
}
