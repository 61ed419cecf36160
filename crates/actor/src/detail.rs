//! Texts for errors that are `Copy`, and so can't own one.

use std::collections::VecDeque;
use std::fmt;
use std::sync::{Arc, Mutex};

use crate::lock;

/// How many texts a process keeps, and how long each may be. Together they take at most 4 MiB.
const TEXTS_MAX: usize = 4_096;
const TEXT_BYTES_MAX: usize = 1_024;

/// A text that equals one of so many before it is not stored again. One cause often fails a whole mailbox of requests.
const RECENT_TEXTS: usize = 32;

/// The texts with their numbers, newest first.
static TEXTS: Mutex<VecDeque<(u64, Arc<str>)>> = Mutex::new(VecDeque::new());

/// The text in an [`AskError`](crate::AskError). Display it to read it.
///
/// A process keeps the last 4,096 of them. To store an error for long, turn it into a string.
#[derive(Clone, Copy)]
pub struct Detail(u64);

impl Detail {
    /// Keeps the first 1,024 bytes of a text.
    pub fn new(text: impl fmt::Display) -> Self {
        let text = text.to_string();
        let text = &text[..text.floor_char_boundary(TEXT_BYTES_MAX)];
        let mut texts = lock(&TEXTS);
        if let Some((number, _)) = texts.iter().take(RECENT_TEXTS).find(|(_, known)| **known == *text) {
            return Self(*number);
        }
        let number = texts.front().map_or(0, |(newest, _)| newest + 1);
        texts.truncate(TEXTS_MAX - 1);
        texts.push_front((number, text.into()));
        Self(number)
    }

    fn text(self) -> Option<Arc<str>> {
        let texts = lock(&TEXTS);
        let age = usize::try_from(texts.front()?.0 - self.0).ok()?;
        texts.get(age).map(|(_, text)| text.clone())
    }
}

impl PartialEq for Detail {
    fn eq(&self, other: &Self) -> bool {
        self.0 == other.0 || self.text().is_some_and(|text| Some(text) == other.text())
    }
}

impl Eq for Detail {}

impl fmt::Display for Detail {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.text().as_deref().unwrap_or("(the details have expired)"))
    }
}

impl fmt::Debug for Detail {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(&self.to_string(), f)
    }
}
