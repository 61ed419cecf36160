//! Finds the bytes in plain MessagePack that look like IP or socket addresses.

use std::net::{IpAddr, SocketAddr};

use super::token::Token;

/// Bytes that look like an address.
pub(super) struct Address<'a> {
    /// Where they start, counted from the end.
    pub(super) from_end: usize,
    pub(super) text: String,
    /// `None` for a variant named `V4` or `V6`, which leaves little doubt.
    pub(super) group: Option<Group<'a>>,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Group<'a> {
    /// The last string before it.
    field: &'a str,
    has_port: bool,
}

pub(super) fn find(mut rest: &[u8]) -> Vec<Address<'_>> {
    let mut found = Vec::new();
    let mut field = "";
    loop {
        let from_end = rest.len();
        let mut after = rest;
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
