//! Texts for errors that are `Copy`, and so can't own memory.
//!
//! A short text is part of the error. A long one is stored once, for the life of the process. No text ever changes or
//! expires.

use std::collections::BTreeSet;
use std::fmt;
use std::sync::Mutex;

use crate::lock;

/// The longest text that is part of the error. With more, an `AskError` would be large enough for clippy to complain.
const INLINE_BYTES_MAX: usize = 101;
const TEXT_BYTES_MAX: usize = 1_024;

/// How much memory the long texts of a process may take, and what each takes besides its bytes.
const STORED_BYTES_MAX: usize = 16 << 20;
const ENTRY_BYTES: usize = 48;

/// What stands for the middle of a text that found no room, and how much of its start is kept. The cause is at its end.
const ELLIPSIS: &str = "…";
const HEAD_BYTES: usize = 32;

static STORE: Mutex<Store> = Mutex::new(Store { texts: BTreeSet::new(), room: STORED_BYTES_MAX });

struct Store {
    texts: BTreeSet<&'static str>,
    room: usize,
}

/// The text in an [`AskError`](crate::AskError). It lasts as long as the error does.
///
/// Texts of more than 101 bytes are stored for the life of the process, equal ones once. After 16 MiB of them, new ones
/// are shortened. The [`Explained`](crate::Explained) error of a failed activation owns the whole cause even then.
#[derive(Clone, Copy)]
pub struct Detail(Text);

#[derive(Clone, Copy)]
enum Text {
    Inline { is_shortened: bool, len: u8, bytes: [u8; INLINE_BYTES_MAX] },
    Stored(&'static str),
}

impl Text {
    fn inline(text: &str, is_shortened: bool) -> Self {
        let mut bytes = [0; INLINE_BYTES_MAX];
        bytes[..text.len()].copy_from_slice(text.as_bytes());
        Self::Inline { is_shortened, len: text.len() as u8, bytes }
    }
}

impl Store {
    fn keep(&mut self, text: &str) -> Text {
        if let Some(known) = self.texts.get(text) {
            return Text::Stored(known);
        }
        let Some(room) = self.room.checked_sub(ENTRY_BYTES + text.len()) else {
            let head = &text[..text.floor_char_boundary(HEAD_BYTES)];
            let tail = &text[text.ceil_char_boundary(text.len() + head.len() + ELLIPSIS.len() - INLINE_BYTES_MAX)..];
            return Text::inline(&[head, ELLIPSIS, tail].concat(), true);
        };
        let text: &'static str = Box::leak(text.into());
        self.room = room;
        self.texts.insert(text);
        Text::Stored(text)
    }
}

impl Detail {
    /// Keeps the first 1,024 bytes of a text.
    pub fn new(text: impl fmt::Display) -> Self {
        let text = text.to_string();
        let text = &text[..text.floor_char_boundary(TEXT_BYTES_MAX)];
        Self(if text.len() <= INLINE_BYTES_MAX { Text::inline(text, false) } else { lock(&STORE).keep(text) })
    }

    /// The text.
    pub fn as_str(&self) -> &str {
        match &self.0 {
            Text::Inline { len, bytes, .. } => str::from_utf8(&bytes[..usize::from(*len)]).expect("it was a text"),
            Text::Stored(text) => text,
        }
    }

    pub(crate) fn is_shortened(&self) -> bool {
        matches!(self.0, Text::Inline { is_shortened: true, .. })
    }
}

impl PartialEq for Detail {
    fn eq(&self, other: &Self) -> bool {
        self.as_str() == other.as_str()
    }
}

impl Eq for Detail {}

impl fmt::Display for Detail {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

impl fmt::Debug for Detail {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self.as_str(), f)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_full_store_keeps_its_texts_and_shortens_new_ones() {
        let mut store = Store { texts: BTreeSet::new(), room: 300 };
        let [first, second] = ["a", "é"].map(|letter| format!("alice {} the disk is full", letter.repeat(150)));
        let [kept, shortened, again] = [&first, &second, &first].map(|text| Detail(store.keep(text)));
        assert_eq!((kept.as_str(), again.as_str()), (&*first, &*first));
        assert!(shortened.is_shortened() && !again.is_shortened());
        assert!(shortened.as_str().starts_with("alice é") && shortened.as_str().ends_with("é the disk is full"));
        assert!(size_of::<crate::AskError>() < 128);
    }
}
