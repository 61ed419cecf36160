//! Compares stored bytes with the [outline](crate::encoding::token::Mark) of the value that was read from them.
//!
//! Both are divided into *places*. A place is what one part of the type stands for: a field of a struct, say, with its
//! values in all the items of a list. So neither the order of a set nor a namesake in a different place matters.
//!
//! A stored field that its place no longer writes may still be read, under an alias. serde doesn't say, so we *probe*:
//! we put nonsense in the field, and read the value again. If that changes nothing, the field is lost.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

use super::nodes::{Entry, Node, Syntax, tokens};
use crate::encoding::token::{Mark, Marks, Token};

/// Each probe reads the whole value. More than so many are for the keys of a map that the type treats in its own way.
const PROBES_MAX: usize = 1_024;

/// In both kinds of nonsense, and in no real data.
const NONSENSE_KEY: &str = "?probe?";

/// What stands for the whole value in the result.
const ROOT: &str = "(the whole value)";

/// The values at one place.
type Column<'a> = Vec<&'a [u8]>;

/// Which variants a struct stands for: the names and the values of its tags.
type Tags<'a> = Vec<(Cow<'a, str>, Cow<'a, str>)>;

type Fields<'a> = BTreeMap<Cow<'a, str>, Column<'a>>;

struct Place<'a> {
    /// That of the innermost field.
    name: Cow<'a, str>,
    stored: Column<'a>,
    written: Column<'a>,
}

/// What the type writes at one place.
#[derive(Default)]
struct Shape<'a> {
    has_f32: bool,
    has_f64: bool,
    /// Whether some number is written without rounding.
    has_integers: bool,
    has_sets: bool,
    /// Whether some array may have an item twice.
    has_lists: bool,
    /// Those of all sets and sequences.
    items: Column<'a>,
    /// Those of all tuples, by position.
    positions: Vec<Column<'a>>,
    /// Those of all maps. `None` if there is no map.
    entries: Option<Vec<Entry<'a>>>,
    /// A variant with the default tagging counts as a struct with one field.
    structs: BTreeMap<Tags<'a>, Fields<'a>>,
    has_variants: bool,
}

/// What a type does with nonsense in place of some values.
#[derive(PartialEq, Eq)]
enum Probe {
    /// It fails, or reads something else.
    Parsed,
    /// It takes any value, and keeps it.
    Kept,
    Ignored,
}

/// Reads bytes, and returns the outline of their value.
type Reread<'a> = &'a dyn Fn(&[u8]) -> Option<Vec<u8>>;

struct Comparison<'a> {
    syntax: Syntax,
    stored: &'a [u8],
    outline: &'a [u8],
    reread: Reread<'a>,
    probes_left: usize,
    places: VecDeque<Place<'a>>,
    lost: BTreeSet<String>,
}

pub(super) fn lost_fields(syntax: Syntax, stored: &[u8], outline: &[u8], reread: Reread<'_>) -> BTreeSet<String> {
    let root = Place {
        name: ROOT.into(),
        stored: vec![syntax.root(stored)],
        written: vec![Syntax::MessagePack.root(outline)],
    };
    let mut comparison = Comparison {
        syntax,
        stored,
        outline,
        reread,
        probes_left: PROBES_MAX,
        places: VecDeque::from([root]),
        lost: BTreeSet::new(),
    };
    while let Some(place) = comparison.places.pop_front() {
        comparison.compare(&place);
    }
    comparison.lost
}

impl<'a> Shape<'a> {
    fn of(written: &[&'a [u8]]) -> Self {
        let mut shape = Self::default();
        for value in written {
            let marks = Marks::of(value);
            match Syntax::MessagePack.parse(value) {
                Node::Integer(_) => shape.has_integers = true,
                Node::F32 => shape.has_f32 = true,
                Node::F64(_) => shape.has_f64 = true,
                Node::Array(items) => shape.add_array(marks, items),
                Node::Map(entries) if marks.has(Mark::Map) => shape.entries.get_or_insert_default().extend(entries),
                Node::Map(fields) => shape.add_struct(marks, fields),
                Node::Null | Node::Other => {}
            }
        }
        shape
    }

    fn add_array(&mut self, marks: Marks, items: Column<'a>) {
        self.has_sets |= marks.has(Mark::Set);
        self.has_lists |= !marks.has(Mark::Set);
        if marks.has(Mark::Sequence) {
            return self.items.extend(items);
        }
        self.positions.resize(self.positions.len().max(items.len()), Vec::new());
        self.positions.iter_mut().zip(items).for_each(|(column, item)| column.push(item));
    }

    fn add_struct(&mut self, marks: Marks, entries: Vec<Entry<'a>>) {
        self.has_variants |= marks.has(Mark::Variant);
        let tags = tags_of(Syntax::MessagePack, &entries, |entry| Marks::of(entry.value).has(Mark::Tag));
        add_fields(self.structs.entry(tags).or_default(), entries);
    }

    /// Whether the type would round this stored value.
    fn rounds(&self, node: &Node<'_>) -> bool {
        match *node {
            _ if self.has_integers => false,
            Node::Integer(number) if self.has_f64 => number as f64 as i128 != number,
            Node::Integer(number) if self.has_f32 => number as f32 as i128 != number,
            Node::F64(number) if self.has_f32 && !self.has_f64 => {
                number.is_finite() && f64::from(number as f32) != number
            }
            _ => false,
        }
    }

    /// Whether the type would drop items of this stored value.
    fn merges(&self, node: &Node<'_>) -> bool {
        let Node::Array(items) = node else { return false };
        self.has_sets && !self.has_lists && BTreeSet::from_iter(items).len() < items.len()
    }

    /// The written fields of the structs with these tags, or else of those that they may be an alias of.
    fn fields(&self, tags: &Tags<'a>, is_stored: impl Fn(&Tags<'a>) -> bool) -> Fields<'a> {
        self.structs.get(tags).cloned().unwrap_or_else(|| {
            let mut all = Fields::new();
            for (name, column) in renamed(&self.structs, is_stored).flatten() {
                all.entry(name.clone()).or_default().extend(column);
            }
            all
        })
    }
}

impl<'a> Comparison<'a> {
    fn compare(&mut self, place: &Place<'a>) {
        let shape = Shape::of(&place.written);
        let mut narrowed = Column::new();
        let mut maps = Column::new();
        let mut items = Column::new();
        let mut positions = vec![Column::new(); shape.positions.len()];
        for value in &place.stored {
            let node = self.syntax.parse(value);
            if shape.rounds(&node) || shape.merges(&node) {
                narrowed.push(value);
            }
            match node {
                Node::Map(_) => maps.push(value),
                Node::Array(array) if positions.is_empty() || !shape.items.is_empty() => items.extend(array),
                Node::Array(array) => positions.iter_mut().zip(array).for_each(|(column, item)| column.push(item)),
                _ => {}
            }
        }
        if !narrowed.is_empty() && self.probe(&narrowed) == Probe::Parsed {
            self.lost.insert(place.name.to_string());
        }
        match &shape.entries {
            Some(written) => self.compare_maps(&place.name, &maps, written),
            None => self.compare_structs(&maps, &shape),
        }
        for (stored, written) in positions.into_iter().zip(shape.positions).chain([(items, shape.items)]) {
            self.schedule(Place { name: place.name.clone(), stored, written });
        }
    }

    fn compare_maps(&mut self, name: &Cow<'a, str>, maps: &[&'a [u8]], written: &[Entry<'a>]) {
        let stored = Vec::from_iter(maps.iter().flat_map(|map| self.syntax.entries(map)));
        if stored.len() > written.len() {
            let known = BTreeSet::from_iter(written.iter().map(|entry| &entry.name));
            let gone = Vec::from_iter(stored.iter().filter(|entry| !known.contains(&entry.name)));
            let gone = Column::from_iter(gone.iter().map(|entry| entry.value));
            // An alias or `#[serde(other)]` can make two variants one key. Any other key is the type's to drop, once read.
            let has_variant_keys = written.iter().any(|entry| Marks::of(entry.key).has(Mark::Variant));
            if !gone.is_empty()
                && self.probe(maps) == Probe::Parsed
                && (has_variant_keys || self.probe(&gone) == Probe::Ignored)
            {
                self.lost.insert(name.to_string());
            }
        }
        let parts: [fn(&Entry<'a>) -> &'a [u8]; 2] = [|entry| entry.key, |entry| entry.value];
        for part in parts {
            let column = |entries: &[Entry<'a>]| entries.iter().map(part).collect();
            self.schedule(Place { name: name.clone(), stored: column(&stored), written: column(written) });
        }
    }

    fn compare_structs(&mut self, structs: &[&'a [u8]], shape: &Shape<'a>) {
        let tag_names = BTreeSet::from_iter(shape.structs.keys().flatten().map(|(name, _)| name));
        let mut variants = BTreeMap::<Tags<'a>, (Column<'a>, Fields<'a>)>::new();
        for value in structs {
            let entries = self.syntax.entries(value);
            let tags = tags_of(self.syntax, &entries, |entry| tag_names.contains(&entry.name));
            let (parents, fields) = variants.entry(tags).or_default();
            parents.push(value);
            add_fields(fields, entries);
        }
        let stored_tags = BTreeSet::from_iter(variants.keys().cloned());
        for (tags, (parents, stored)) in variants {
            let mut written = shape.fields(&tags, |tags| stored_tags.contains(tags));
            // Two variants can become one, but two fields can't.
            let is_stored = |name: &Cow<'a, str>| stored.contains_key(name);
            let has_candidates = shape.has_variants || !written.keys().all(is_stored);
            let candidates = renamed(&written, is_stored).filter(|_| has_candidates);
            let candidates = Column::from_iter(candidates.flatten().copied());
            let mut unwritten = Fields::new();
            for (name, stored) in stored {
                match written.remove(&name) {
                    Some(written) => self.schedule(Place { name, stored, written }),
                    None => drop(unwritten.insert(name, stored)),
                }
            }
            self.probe_fields(&parents, unwritten, &candidates);
        }
    }

    /// `candidates` is what a field that is read under an alias may have become.
    fn probe_fields(&mut self, parents: &[&'a [u8]], mut fields: Fields<'a>, candidates: &[&'a [u8]]) {
        fields.retain(|_, values| values.iter().any(|value| !matches!(self.syntax.parse(value), Node::Null)));
        // A struct that is ignored as a whole is derived from other fields.
        if fields.is_empty() || self.probe(parents) != Probe::Parsed {
            return;
        }
        for (name, stored) in fields {
            match self.probe(&stored) {
                Probe::Parsed => self.schedule(Place { name, stored, written: candidates.to_vec() }),
                Probe::Kept => {}
                Probe::Ignored => drop(self.lost.insert(name.into_owned())),
            }
        }
    }

    /// Places of which nothing is written come last, since only they can use up the probes.
    fn schedule(&mut self, place: Place<'a>) {
        if place.stored.is_empty() {
            return;
        }
        let is_written = place.written.iter().any(|value| !matches!(tokens(value).next(), Some(Token::Nil)));
        if is_written { self.places.push_front(place) } else { self.places.push_back(place) }
    }

    fn probe(&mut self, values: &[&[u8]]) -> Probe {
        let Some(probes_left) = self.probes_left.checked_sub(1) else { return Probe::Kept };
        self.probes_left = probes_left;
        let nonsense: &[u8] = match self.syntax {
            Syntax::Json => br#"[{"?probe?":0},true]"#,
            Syntax::MessagePack => b"\x92\x81\xa7?probe?\x00\xc3",
        };
        let Some(outline) = (self.reread)(&replaced(self.stored, values, nonsense)) else { return Probe::Parsed };
        if tokens(&outline).any(|token| matches!(token, Token::Text(text) if text.contains(NONSENSE_KEY))) {
            Probe::Kept
        } else if tokens(&outline).count() == tokens(self.outline).count() {
            // The bytes themselves may differ, by the order of a `HashMap` or a default that reads the clock.
            Probe::Ignored
        } else {
            Probe::Parsed
        }
    }
}

/// The written variants that a stored one may have become: those with new names, or else any.
fn renamed<K, V>(written: &BTreeMap<K, V>, is_stored: impl Fn(&K) -> bool) -> impl Iterator<Item = &V> {
    let has_new_names = !written.keys().all(&is_stored);
    written.iter().filter(move |(name, _)| !has_new_names || !is_stored(name)).map(|(_, value)| value)
}

fn tags_of<'a>(syntax: Syntax, entries: &[Entry<'a>], is_tag: impl Fn(&Entry<'a>) -> bool) -> Tags<'a> {
    let tag = |entry: &Entry<'a>| Some((entry.name.clone(), syntax.text(entry.value)?));
    let mut tags = Tags::from_iter(entries.iter().filter(|entry| is_tag(entry)).filter_map(tag));
    tags.sort_unstable();
    tags
}

fn add_fields<'a>(fields: &mut Fields<'a>, entries: Vec<Entry<'a>>) {
    for Entry { name, value, .. } in entries {
        fields.entry(name).or_default().push(value);
    }
}

/// Replaces each of these slices of `whole`. They must not overlap.
fn replaced(whole: &[u8], parts: &[&[u8]], replacement: &[u8]) -> Vec<u8> {
    let mut ranges =
        Vec::from_iter(parts.iter().map(|part| (part.as_ptr().addr() - whole.as_ptr().addr(), part.len())));
    ranges.sort_unstable();
    let mut result = Vec::with_capacity(whole.len());
    let mut copied = 0;
    for (start, length) in ranges {
        result.extend_from_slice(&whole[copied..start]);
        result.extend_from_slice(replacement);
        copied = start + length;
    }
    result.extend_from_slice(&whole[copied..]);
    result
}
