//! Counts the keys of all structs and maps in a value.

use std::collections::{BTreeMap, BTreeSet};

use crate::encoding::RECURSION_MAX;
use crate::encoding::token::{self, ESCAPE, Token, VERSION};

/// What tells the structs of one type or variant from others, as far as their bytes show it.
#[derive(Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Signature<'a> {
    /// Its keys, sorted.
    pub(super) names: Vec<&'a str>,
    /// Its first value if that is text, like the tag of a variant.
    pub(super) tag: &'a str,
}

impl<'a> Signature<'a> {
    /// The entries have the bytes from their values on.
    pub(super) fn of(entries: &[(&'a str, &'a [u8])]) -> Self {
        let mut names = Vec::from_iter(entries.iter().map(|(name, _)| *name));
        names.sort_unstable();
        Self { names, tag: entries.first().and_then(|(_, value)| text(value)).unwrap_or_default() }
    }
}

#[derive(Default)]
pub(super) struct Census<'a> {
    names: BTreeMap<&'a str, usize>,
    /// How many have each signature, and the bytes from the first of them on.
    signatures: BTreeMap<Signature<'a>, (usize, &'a [u8])>,
    /// For each name, the sets of keys that have it.
    companions: BTreeMap<&'a str, Vec<usize>>,
    key_sets: Vec<BTreeSet<&'a str>>,
}

impl<'a> Census<'a> {
    pub(super) fn of(bytes: &'a [u8]) -> Self {
        let mut census = Self::default();
        census.add(&mut bytes.strip_prefix(&[ESCAPE, VERSION]).unwrap_or(bytes), 0);
        for names in BTreeSet::from_iter(census.signatures.keys().map(|signature| &signature.names)) {
            names.iter().for_each(|name| census.companions.entry(name).or_default().push(census.key_sets.len()));
            census.key_sets.push(names.iter().copied().collect());
        }
        census
    }

    fn add(&mut self, rest: &mut &'a [u8], depth: u32) -> Option<()> {
        if depth > RECURSION_MAX {
            return token::skip(rest).ok();
        }
        let start = *rest;
        match Token::try_read(rest)? {
            Token::Some => self.add(rest, depth + 1)?,
            Token::Array(length) => (0..length).try_for_each(|_| self.add(rest, depth + 1))?,
            Token::Map(length) => {
                let mut entries = Vec::new();
                for _ in 0..length {
                    let name = text(rest);
                    self.add(rest, depth + 1)?;
                    entries.extend(name.map(|name| (name, *rest)));
                    self.add(rest, depth + 1)?;
                }
                entries.iter().for_each(|(name, _)| *self.names.entry(name).or_default() += 1);
                self.signatures.entry(Signature::of(&entries)).or_insert((0, start)).0 += 1;
            }
            _ => {}
        }
        Some(())
    }

    pub(super) fn count(&self, name: &str) -> usize {
        self.names.get(name).copied().unwrap_or(0)
    }

    pub(super) fn count_alike(&self, signature: &Signature<'a>) -> usize {
        self.signatures.get(signature).map_or(0, |(count, _)| *count)
    }

    /// One struct or map of each signature that has all these keys, as the bytes from it on.
    pub(super) fn samples_with(&self, names: &[&str]) -> impl Iterator<Item = &'a [u8]> {
        let fitting =
            self.signatures.iter().filter(|(signature, _)| names.iter().all(|it| signature.names.contains(it)));
        fitting.map(|(_, (_, rest))| *rest)
    }

    /// Whether one struct or map has all these keys.
    pub(super) fn has_together(&self, names: &[&str]) -> bool {
        let sets_with = |name: &&str| self.companions.get(*name).map_or(&[][..], Vec::as_slice);
        let Some(fewest) = names.iter().map(sets_with).min_by_key(|sets| sets.len()) else { return true };
        fewest.iter().any(|set| names.iter().all(|name| self.key_sets[*set].contains(name)))
    }
}

pub(super) fn text(mut bytes: &[u8]) -> Option<&str> {
    if let Token::Text(text) = Token::try_read(&mut bytes)? { Some(text) } else { None }
}
