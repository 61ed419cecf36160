//! Notes what a type does with the bytes that a [`Reader`](super::reader::Reader) gives it.

use std::collections::BTreeSet;

use super::standard::is_standard;
use super::token::{NIL, Token, take_value};

/// A map that has become a struct may lose any number of fields.
const SKIPPED_MAX: usize = 256;

/// What stands for a value that is in no field.
const ROOT: &str = "(the whole value)";

/// A struct or a variant: the name of its type, and the fields that it reads.
pub(super) type Owner = (&'static str, &'static [&'static str]);

#[derive(Default)]
pub(super) struct Watch<'a> {
    /// Whether the bytes were converted from JSON.
    pub(super) is_json: bool,
    /// Whether a field that is nil counts as skipped. In stored data, it is no loss.
    counts_nil: bool,
    pub(super) skipped: BTreeSet<(Owner, &'a str)>,
    /// The fields of whose values the type holds only a part.
    pub(super) narrowed: BTreeSet<&'a str>,
    /// The structs and maps that serde has buffered. What becomes of their fields can't be seen.
    pub(super) buffered: Vec<Buffered<'a>>,
    /// Those of the struct that is about to be read.
    pub(super) next_fields: &'static [&'static str],
    /// The structs and maps around the next value.
    open: Vec<Open<'a>>,
}

pub(super) struct Buffered<'a> {
    /// The bytes from its start on.
    pub(super) rest: &'a [u8],
    /// The key that it is under.
    pub(super) key: &'a str,
}

struct Open<'a> {
    owner: Owner,
    rest: &'a [u8],
    /// The bytes from its current key on.
    key: &'a [u8],
    is_buffered: bool,
    /// The variants that its keys were read as.
    variants: BTreeSet<u64>,
}

impl<'a> Open<'a> {
    fn key(&self) -> &'a str {
        if let Some(Token::Text(name)) = Token::try_read(&mut { self.key }) { name } else { "?" }
    }
}

impl<'a> Watch<'a> {
    pub(super) fn of_json(is_json: bool) -> Self {
        Self { is_json, ..Self::default() }
    }

    /// For what a type has just written, to learn which fields it never reads.
    pub(super) fn of_written() -> Self {
        Self { counts_nil: true, ..Self::default() }
    }

    /// Whether these bytes start with a key, and JSON has made it text.
    pub(super) fn is_quoted_key(&self, rest: &[u8]) -> bool {
        self.is_json && self.open.last().is_some_and(|map| map.key.len() == rest.len())
    }

    pub(super) fn begin_map(&mut self, type_name: &'static str, rest: &'a [u8]) {
        let owner = (type_name, std::mem::take(&mut self.next_fields));
        self.open.push(Open { owner, rest, key: &[], is_buffered: false, variants: BTreeSet::new() });
    }

    pub(super) fn end_map(&mut self) {
        if let Some(Open { rest, is_buffered: true, .. }) = self.open.pop() {
            self.buffered.push(Buffered { rest, key: self.open.last().map_or(ROOT, Open::key) });
        }
    }

    pub(super) fn note_key(&mut self, rest: &'a [u8]) {
        if let Some(map) = self.open.last_mut() {
            map.key = rest;
        }
    }

    /// serde reads the fields of flattened, untagged and internally tagged types into a tree of its own first.
    pub(super) fn note_value(&mut self, type_name: &str) {
        if let Some(map) = self.open.last_mut() {
            map.is_buffered |= type_name.starts_with("serde") && type_name.contains("::content::Content");
        }
    }

    pub(super) fn note_skip(&mut self, rest: &[u8]) {
        if (self.counts_nil || rest.first() != Some(&NIL)) && self.skipped.len() < SKIPPED_MAX {
            self.skipped.insert(self.open.last().map_or((Owner::default(), ROOT), |map| (map.owner, map.key())));
        }
    }

    pub(super) fn note_f32(&mut self, rest: &[u8]) {
        self.note_float(rest, |number| f64::from(number as f32));
    }

    pub(super) fn note_f64(&mut self, rest: &[u8]) {
        self.note_float(rest, |number| number);
    }

    fn note_float(&mut self, mut rest: &[u8], round: fn(f64) -> f64) {
        let is_rounded = match Token::try_read(&mut rest) {
            Some(Token::F64(number)) => number.is_finite() && round(number) != number,
            other => other.and_then(Token::integer).is_some_and(|number| round(number as f64) as i128 != number),
        };
        if is_rounded {
            self.note_narrowing();
        }
    }

    /// A set of a type of the program's own may have written an item twice itself.
    pub(super) fn note_sequence(&mut self, type_name: &str, mut rest: &[u8]) {
        let is_set = type_name.split('<').next().is_some_and(|path| path.contains("::set::"));
        if is_set
            && is_standard(type_name)
            && let Some(Token::Array(length)) = Token::try_read(&mut rest)
        {
            let mut seen = BTreeSet::new();
            if (0..length).map_while(|_| take_value(&mut rest)).any(|item| !seen.insert(item)) {
                self.note_narrowing();
            }
        }
    }

    /// An alias or `#[serde(other)]` can make two keys of a map the same variant. `name` is the bytes from its name on.
    pub(super) fn note_variant(&mut self, name: &[u8], variant: u64) {
        let is_key = |map: &&mut Open<'_>| map.key.len() == name.len() && map.owner.0.contains("Map<");
        if self.open.last_mut().filter(is_key).is_some_and(|map| !map.variants.insert(variant)) {
            self.note_narrowing();
        }
    }

    fn note_narrowing(&mut self) {
        self.narrowed.insert(self.open.iter().rfind(|map| !map.owner.1.is_empty()).map_or(ROOT, Open::key));
    }
}
