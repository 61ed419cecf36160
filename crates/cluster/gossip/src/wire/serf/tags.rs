//! A member's tags, as memberlist has them: a byte that no text starts with, then a map.

use std::collections::BTreeMap;

use bytes::Bytes;
use quorate_base::msgpack::{Value, put_map, put_text};

use crate::wire::fields::{Malformed, entries, next_value, text};

/// What a member says about itself. Encoded, they must fit into
/// [`META_BYTES_MAX`](crate::wire::message::META_BYTES_MAX).
pub type Tags = BTreeMap<String, String>;

const TAGS: u8 = 255;

/// The bytes of tags.
pub fn encode_tags(tags: &Tags) -> Bytes {
    let mut out = vec![TAGS];
    put_map(&mut out, tags.len());
    for (tag, value) in tags {
        put_text(&mut out, tag.as_bytes());
        put_text(&mut out, value.as_bytes());
    }
    out.into()
}

/// Reads the bytes of tags. Serf's first releases had only one tag, the role, and wrote nothing but its value.
pub fn decode_tags(meta: &[u8]) -> Result<Tags, Malformed> {
    let [TAGS, rest @ ..] = meta else {
        let role = String::from_utf8(meta.to_vec()).map_err(|_| Malformed::Field("role"))?;
        return Ok(Tags::from([("role".to_owned(), role)]));
    };
    of(&next_value(&mut &*rest)?).ok_or(Malformed::Field("tags"))
}

/// One of the tags, without the cost of copying all.
pub fn find_tag(meta: &[u8], wanted: &str) -> Option<String> {
    let tags = next_value(&mut meta.strip_prefix(&[TAGS])?).ok()?;
    let (_, value) = entries(&tags)?.iter().find(|(tag, _)| text(tag) == Some(wanted))?;
    text(value).map(str::to_owned)
}

/// The tags in a map.
pub(super) fn of(value: &Value<'_>) -> Option<Tags> {
    let tag = |(tag, value): &(Value<'_>, Value<'_>)| Some((text(tag)?.to_owned(), text(value)?.to_owned()));
    entries(value)?.iter().map(tag).collect()
}
