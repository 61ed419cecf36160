//! Reads plain MessagePack that has IP or socket addresses inside tagged, untagged or flattened types.
//!
//! Earlier releases wrote such values, and could not read them: the addresses are in their compact form, and serde
//! expects text there. So this module finds what looks like an address, and reads again with text in its place.
//!
//! `[10, 0, 0, 1]` may also be four numbers. So the candidates are grouped by field, as few groups as possible are
//! replaced, and the result counts only if it still has all candidates when it is written again.

use std::collections::BTreeSet;

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::candidates::{Group, find};
use super::reader::{Nesting, Reader};
use super::token::Form;
use super::writer;

/// Up to how many groups all combinations are tried. Each takes one reading.
const GROUPS_MAX: usize = 6;

#[cold]
pub(super) fn read<T: Serialize + DeserializeOwned>(bytes: &[u8], nesting: Nesting) -> Option<T> {
    let mut value = None;
    search(bytes, nesting, &mut |reader, again| {
        writer::write(&*value.insert(T::deserialize(reader).ok()?), Form::Plain, again).ok().map(drop)
    })?;
    value
}

/// Reads a value, and writes it again.
type Attempt<'f> = dyn FnMut(&mut Reader<'_>, &mut Vec<u8>) -> Option<()> + 'f;

/// Ends after the first attempt that succeeds.
fn search(bytes: &[u8], nesting: Nesting, attempt: &mut Attempt<'_>) -> Option<()> {
    let candidates = find(bytes);
    combinations(candidates.iter().filter_map(|it| it.group).collect()).into_iter().find_map(|groups| {
        let chosen = Vec::from_iter(candidates.iter().filter(|it| it.group.is_none_or(|it| groups.contains(&it))));
        if chosen.is_empty() {
            return None;
        }
        let mut reader = Reader::new(bytes, nesting).ok()?;
        let mut again = Vec::new();
        reader.addresses = &chosen;
        attempt(&mut reader, &mut again)?;
        (find(&again).len() >= candidates.len()).then_some(())
    })
}

/// The smallest come first.
fn combinations(groups: BTreeSet<Group<'_>>) -> Vec<BTreeSet<Group<'_>>> {
    if groups.len() > GROUPS_MAX {
        return vec![BTreeSet::new(), groups];
    }
    let subset = |mask: u32| (0..).zip(&groups).filter(|(bit, _)| mask & (1 << bit) != 0).map(|it| *it.1).collect();
    let mut all = Vec::from_iter((0..1 << groups.len()).map(subset));
    all.sort_by_key(BTreeSet::len);
    all
}
