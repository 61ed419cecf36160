//! Takes JSON, MessagePack and outlines apart, one level at a time.

use std::borrow::Cow;
use std::collections::BTreeMap;

use serde_json::value::RawValue;

use crate::encoding::token::{ESCAPE, Marks, Token, VERSION, take_value};

/// The name of an entry whose key has no text.
const UNNAMED: &str = "?";

#[derive(Clone, Copy)]
pub(super) enum Syntax {
    #[cfg_attr(not(feature = "persistence"), expect(dead_code, reason = "only journals store JSON"))]
    Json,
    MessagePack,
}

/// A value, with the values in it still as bytes.
pub(super) enum Node<'a> {
    Null,
    Integer(i128),
    F32,
    F64(f64),
    Array(Vec<&'a [u8]>),
    Map(Vec<Entry<'a>>),
    Other,
}

/// An entry of a struct or a map.
pub(super) struct Entry<'a> {
    /// The first text in its key.
    pub(super) name: Cow<'a, str>,
    /// Empty in JSON, where a key has no parts.
    pub(super) key: &'a [u8],
    pub(super) value: &'a [u8],
}

impl Syntax {
    /// The value in these bytes, without what says which form they have.
    pub(super) fn root(self, bytes: &[u8]) -> &[u8] {
        match self {
            Self::Json => bytes.trim_ascii(),
            Self::MessagePack => bytes.strip_prefix(&[ESCAPE, VERSION]).unwrap_or(bytes),
        }
    }

    pub(super) fn parse(self, bytes: &[u8]) -> Node<'_> {
        match self {
            Self::Json => parse_json(bytes),
            Self::MessagePack => parse_message_pack(bytes),
        }
        .unwrap_or(Node::Other)
    }

    /// Empty unless it is a struct or a map.
    pub(super) fn entries(self, bytes: &[u8]) -> Vec<Entry<'_>> {
        if let Node::Map(entries) = self.parse(bytes) { entries } else { Vec::new() }
    }

    /// The first text in a scalar or a key, such as the name of a variant.
    pub(super) fn text(self, bytes: &[u8]) -> Option<Cow<'_, str>> {
        match self {
            Self::Json => quorate_json::from_slice::<String>(bytes).ok().map(Cow::Owned),
            Self::MessagePack => {
                tokens(bytes).find_map(|token| if let Token::Text(text) = token { Some(text.into()) } else { None })
            }
        }
    }
}

pub(super) fn tokens(mut bytes: &[u8]) -> impl Iterator<Item = Token<'_>> {
    std::iter::from_fn(move || Token::try_read(&mut bytes))
}

fn parse_json(bytes: &[u8]) -> Option<Node<'_>> {
    Some(match bytes.first()? {
        b'n' => Node::Null,
        b'-' | b'0'..=b'9' => parse_json_number(str::from_utf8(bytes).ok()?)?,
        b'[' => {
            let items = quorate_json::from_slice::<Vec<&RawValue>>(bytes).ok()?;
            Node::Array(items.into_iter().map(|item| item.get().as_bytes()).collect())
        }
        b'{' => {
            let entries = quorate_json::from_slice::<BTreeMap<String, &RawValue>>(bytes).ok()?.into_iter();
            let entries =
                entries.map(|(name, value)| Entry { name: name.into(), key: &[], value: value.get().as_bytes() });
            Node::Map(entries.collect())
        }
        _ => Node::Other,
    })
}

/// JSON doesn't say which kind of float it has. One counts as an `f32` if that would be written with the same digits.
fn parse_json_number(text: &str) -> Option<Node<'static>> {
    if let Ok(integer) = text.parse() {
        return Some(Node::Integer(integer));
    }
    let number: f64 = text.parse().ok()?;
    let as_f32 = serde_json::to_string(&(number as f32)).ok()?;
    Some(if as_f32.parse() == Ok(number) { Node::F32 } else { Node::F64(number) })
}

fn parse_message_pack(mut bytes: &[u8]) -> Option<Node<'_>> {
    Marks::take(&mut bytes);
    Some(match Token::try_read(&mut bytes)? {
        Token::Nil => Node::Null,
        Token::F32(_) => Node::F32,
        Token::F64(number) => Node::F64(number),
        Token::Bytes(_) => Node::Other,
        Token::Array(length) => Node::Array((0..length).map_while(|_| take_value(&mut bytes)).collect()),
        Token::Map(length) => Node::Map((0..length).map_while(|_| take_entry(&mut bytes)).collect()),
        other => Node::Integer(other.integer()?),
    })
}

fn take_entry<'a>(bytes: &mut &'a [u8]) -> Option<Entry<'a>> {
    let key = take_value(bytes)?;
    let name = Syntax::MessagePack.text(key).unwrap_or(UNNAMED.into());
    Some(Entry { name, key, value: take_value(bytes)? })
}
