//! Reads plain MessagePack that has IP or socket addresses inside tagged, untagged or flattened types.
//!
//! Earlier releases wrote such values, and could not read them: the addresses are in their compact form, and serde
//! expects text there. So this module finds what looks like an address, and reads again with text in its place.
//!
//! `[10, 0, 0, 1]` may also be four numbers. So the candidates are grouped by field, as few groups as possible are
//! replaced, and the result counts only if it still has all candidates when it is written again.

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::reader::{Nesting, Reader};
use super::token::{Form, Token};
use super::writer;

/// Up to how many groups all combinations are tried. Each takes one reading.
const GROUPS_MAX: usize = 6;

/// Bytes that look like an address.
pub(super) struct Address<'a> {
    /// Where they start, counted from the end.
    pub(super) from_end: usize,
    pub(super) text: String,
    /// `None` for a variant named `V4` or `V6`, which leaves little doubt.
    group: Option<Group<'a>>,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Group<'a> {
    /// The last string before it.
    field: &'a str,
    has_port: bool,
}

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
        let (mut reader, mut again) = (Reader::new(bytes, nesting).ok()?, Vec::new());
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

fn find(mut rest: &[u8]) -> Vec<Address<'_>> {
    let (mut found, mut field) = (Vec::new(), "");
    loop {
        let (from_end, mut after) = (rest.len(), rest);
        if let Some(text) = variant(&mut after) {
            found.push(Address { from_end, text, group: None });
            rest = after;
            continue;
        }
        if let Some((text, has_port)) = bare(&mut { rest }) {
            found.push(Address { from_end, text, group: Some(Group { field, has_port }) });
        }
        match Token::try_read(&mut rest) {
            Some(Token::Text(text)) => field = text,
            Some(_) => {}
            None => return found,
        }
    }
}

fn variant(rest: &mut &[u8]) -> Option<String> {
    *rest = rest.strip_prefix(b"\x81\xa2V4").or(rest.strip_prefix(b"\x81\xa2V6"))?;
    Some(bare(rest)?.0)
}

/// The text of an address, and whether it has a port.
fn bare(rest: &mut &[u8]) -> Option<(String, bool)> {
    let Some(pair) = rest.strip_prefix(b"\x92") else { return Some((ip(rest)?.to_string(), false)) };
    *rest = pair;
    Some((SocketAddr::new(ip(rest)?, number(rest)?).to_string(), true))
}

fn ip(rest: &mut &[u8]) -> Option<IpAddr> {
    match Token::try_read(rest)? {
        Token::Array(4) => octets::<4>(rest).map(IpAddr::from),
        Token::Array(16) => octets::<16>(rest).map(IpAddr::from),
        _ => None,
    }
}

fn octets<const N: usize>(rest: &mut &[u8]) -> Option<[u8; N]> {
    let mut octets = [0; N];
    for octet in &mut octets {
        *octet = number(rest)?;
    }
    Some(octets)
}

fn number<N: TryFrom<i128>>(rest: &mut &[u8]) -> Option<N> {
    Token::try_read(rest)?.integer()?.try_into().ok()
}
