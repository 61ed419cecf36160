//! Finds the fields that a flattened, untagged or internally tagged type drops.
//!
//! serde buffers the fields of such a type, so the reader never learns which were skipped. A field is a suspect if the
//! value writes it less often than it is stored, or no longer beside the same fields. It may still be read under an
//! alias, so we *probe*: we put nonsense in its place, and read the value again. If that changes nothing, it is lost.

use std::collections::{BTreeMap, BTreeSet};

use super::Type;
use super::census::{Census, Signature, text};
use crate::encoding::token::{NIL, Token, take_value};
use crate::encoding::watch::Buffered;

/// Each probe reads the whole value. More than so many are for the keys of a map that the type has tidied.
const PROBES_MAX: usize = 1_024;

/// For each name, how many sets of keys are probed, and how many structs with each. They may be different variants.
const SAMPLES_MAX: usize = 16;

/// An extension of a reserved kind. serde can buffer it, but not even a `serde_json::Value` takes it.
const NONSENSE: [u8; 3] = [0xd4, 0x80, 0xff];

struct Suspect<'a> {
    name: &'a str,
    value: &'a [u8],
    parent: &'a [u8],
    /// The key that its struct is under, and the tag of that.
    context: (&'a str, &'a str),
}

/// By name, and then by the keys of their structs that are still written.
type Suspects<'a> = BTreeMap<&'a str, BTreeMap<Vec<&'a str>, Vec<Suspect<'a>>>>;

/// `written` is what the type writes after it has read `stored`.
pub(super) fn lost_fields(stored: &[u8], maps: &[Buffered<'_>], written: &[u8], reader: &Type<'_>) -> BTreeSet<String> {
    let before = Census::of(stored);
    let after = Census::of(written);
    let suspects = suspects(maps, &before, &after);
    // In rounds, so that each name is probed before any is probed again.
    let mut queue = Vec::new();
    for (name, by_keys) in &suspects {
        let samples = by_keys.iter().flat_map(|(kept, samples)| samples.iter().map(move |sample| (kept, sample)));
        let is_as_frequent = after.count(name) >= before.count(name);
        queue.extend(samples.enumerate().map(|(round, sample)| ((is_as_frequent, round), sample)));
    }
    queue.sort_by_key(|(order, _)| *order);

    let probe = Probe { reader, tokens: count_tokens(written) };
    let mut lost = BTreeSet::new();
    for (_, (kept, Suspect { name, value, parent, .. })) in queue.into_iter().take(PROBES_MAX) {
        // A struct that is ignored as a whole is derived, and so is a field that the type writes and ignores.
        if !lost.contains(*name)
            && probe.is_ignored(stored, value)
            && !probe.is_ignored(stored, parent)
            && !probe.has_ignored(written, name, kept)
            && !(reader.reveal)(name).is_some_and(|revealed| probe.has_ignored(&revealed, name, kept))
        {
            lost.insert((*name).to_owned());
        }
    }
    lost
}

struct Probe<'a> {
    reader: &'a Type<'a>,
    /// How many the value writes. Its bytes may differ, by the order of a `HashMap` or a default that reads the clock.
    tokens: usize,
}

impl Probe<'_> {
    /// Whether the value stays the same with nonsense in the place of this slice of `whole`.
    fn is_ignored(&self, whole: &[u8], part: &[u8]) -> bool {
        let start = part.as_ptr().addr() - whole.as_ptr().addr();
        let spoiled = [&whole[..start], &NONSENSE, &whole[start + part.len()..]].concat();
        (self.reader.rewrite)(&spoiled).is_some_and(|written| count_tokens(&written) == self.tokens)
    }

    /// Whether `whole` has a field of this name beside those others, which the type ignores.
    fn has_ignored(&self, whole: &[u8], name: &str, others: &[&str]) -> bool {
        let names = [others, &[name]].concat();
        let census = Census::of(whole);
        let entries = census.samples_with(&names).take(SAMPLES_MAX).filter_map(entries_of).flat_map(|(_, all)| all);
        entries.filter(|(key, _)| *key == name).any(|(_, value)| self.is_ignored(whole, value))
    }
}

fn suspects<'a>(maps: &[Buffered<'a>], before: &Census<'a>, after: &Census<'a>) -> Suspects<'a> {
    let is_rarer = |name: &str| after.count(name) < before.count(name);
    let mut suspects = Suspects::new();
    for map in maps {
        let Some((parent, entries)) = entries_of(map.rest) else { continue };
        let signature = Signature::of(&entries);
        if after.count_alike(&signature) >= before.count_alike(&signature) {
            continue;
        }
        let kept = Vec::from_iter(signature.names.iter().copied().filter(|name| !is_rarer(name)));
        let is_split = !after.has_together(&kept);
        let context = (map.key, signature.tag);
        for (name, value) in entries.into_iter().filter(|(name, value)| *value != [NIL] && (is_split || is_rarer(name)))
        {
            let by_keys = suspects.entry(name).or_default();
            if !by_keys.contains_key(&kept) && by_keys.len() < SAMPLES_MAX {
                by_keys.insert(kept.clone(), Vec::new());
            }
            let Some(samples) = by_keys.get_mut(&kept) else { continue };
            // Two, because a pair of structs may differ only in their types.
            if samples.len() < SAMPLES_MAX && samples.iter().filter(|it| it.context == context).count() < 2 {
                samples.push(Suspect { name, value, parent, context });
            }
        }
    }
    suspects
}

type Entries<'a> = Vec<(&'a str, &'a [u8])>;

/// The map at the start of these bytes, and its entries that have text as their key.
fn entries_of(mut rest: &[u8]) -> Option<(&[u8], Entries<'_>)> {
    let map = take_value(&mut { rest })?;
    let Token::Map(length) = Token::try_read(&mut rest)? else { return None };
    let mut entries = Vec::new();
    for _ in 0..length {
        let name = text(take_value(&mut rest)?);
        let value = take_value(&mut rest)?;
        entries.extend(name.map(|name| (name, value)));
    }
    Some((map, entries))
}

fn count_tokens(mut bytes: &[u8]) -> usize {
    std::iter::from_fn(|| Token::try_read(&mut bytes)).count()
}
