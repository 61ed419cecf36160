//! JSON exactly as Go's encoder writes it, so that clients get the bytes they always got.
//!
//! That differs from `serde_json` in three ways: `<`, `>`, `&`, U+2028 and U+2029 are escaped, so that an answer can be
//! embedded in a web page; indented answers use four spaces and end with a line feed; and whole numbers have no
//! fraction.

use std::cell::RefCell;
use std::io;

use serde::Serialize;
use serde_json::ser::Formatter;

use crate::go;

/// How many levels are indented. Each level adds four bytes to every line, so deeper values stay on one line.
const INDENTED_LEVELS_MAX: usize = 20;

/// Encodes a value. This can't fail for wire types: their keys are strings and their numbers finite.
pub(crate) fn json<T: Serialize + ?Sized>(value: &T, pretty: bool) -> Vec<u8> {
    // Most answers are one small object; larger ones grow the buffer by doubling.
    let mut out = Vec::with_capacity(512);
    let written = value.serialize(&mut serde_json::Serializer::with_formatter(&mut out, GoFormatter));
    finish(out, written, pretty)
}

/// The part of [`json`] that needn't be compiled for each type.
fn finish(json: Vec<u8>, written: serde_json::Result<()>, pretty: bool) -> Vec<u8> {
    if let Err(error) = written {
        // Only raw text that is not JSON leads here, and no request can put that into the state.
        tracing::error!(%error, "an answer could not be encoded");
    }
    let json = escaped(json);
    if !pretty {
        return json;
    }
    let mut json = quorate_json::whitespace::indented(&json, INDENTED_LEVELS_MAX);
    json.push(b'\n');
    json
}

/// Encodes a list without collecting its elements first.
pub(crate) fn list<T: Serialize>(elements: impl Iterator<Item = T>, pretty: bool) -> Vec<u8> {
    json(&lazy_list(elements), pretty)
}

/// A list whose elements are produced while it is encoded. It can be encoded only once.
pub(crate) fn lazy_list<T: Serialize>(elements: impl Iterator<Item = T>) -> impl Serialize {
    struct List<I>(RefCell<I>);

    impl<I: Iterator<Item = T>, T: Serialize> Serialize for List<I> {
        fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
            serializer.collect_seq(&mut *self.0.borrow_mut())
        }
    }

    List(RefCell::new(elements))
}

/// Bytes that may not be UTF-8, as Go shows them: with one U+FFFD for each invalid byte.
pub(crate) fn text_of(bytes: &[u8]) -> std::borrow::Cow<'_, str> {
    if let Ok(text) = std::str::from_utf8(bytes) {
        return text.into();
    }
    let mut text = String::with_capacity(bytes.len());
    for chunk in bytes.utf8_chunks() {
        text.push_str(chunk.valid());
        text.extend(chunk.invalid().iter().map(|_| char::REPLACEMENT_CHARACTER));
    }
    text.into()
}

/// Escapes what Go escapes and `serde_json` doesn't. These characters occur only in strings, so one fast search of the
/// whole text finds them.
fn escaped(json: Vec<u8>) -> Vec<u8> {
    /// U+2028 and U+2029 start with this byte.
    const SEPARATOR_START: u8 = 0xe2;
    let first = [memchr::memchr3(b'<', b'>', b'&', &json), memchr::memchr(SEPARATOR_START, &json)];
    let Some(first) = first.into_iter().flatten().min() else { return json };
    let mut out = Vec::with_capacity(json.len() + json.len() / 8);
    let mut copied = 0;
    for at in first..json.len() {
        let (escape, length) = match json[at..] {
            [b'<', ..] => (b"\\u003c", 1),
            [b'>', ..] => (b"\\u003e", 1),
            [b'&', ..] => (b"\\u0026", 1),
            [SEPARATOR_START, 0x80, 0xa8, ..] => (b"\\u2028", 3),
            [SEPARATOR_START, 0x80, 0xa9, ..] => (b"\\u2029", 3),
            _ => continue,
        };
        out.extend_from_slice(&json[copied..at]);
        out.extend_from_slice(escape);
        copied = at + length;
    }
    out.extend_from_slice(&json[copied..]);
    out
}

/// Writes numbers as Go does.
struct GoFormatter;

impl Formatter for GoFormatter {
    fn write_f64<W: ?Sized + io::Write>(&mut self, writer: &mut W, number: f64) -> io::Result<()> {
        writer.write_all(go::float(number).as_bytes())
    }
}

/// Escapes text for HTML, including the value of an attribute.
pub(crate) fn html(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;").replace('"', "&#34;").replace('\'', "&#39;")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn escapes_what_go_escapes() {
        let text = "<a href=\"x\">&\u{2028}\u{2029}€\u{7f}\u{1}\n";
        let expected = r#""\u003ca href=\"x\"\u003e\u0026\u2028\u2029€"#.to_owned() + "\u{7f}" + r#"\u0001\n""#;
        assert_eq!(String::from_utf8(json(text, false)).unwrap(), expected);
    }

    #[test]
    fn indents_as_go_indents() {
        let value = serde_json::json!({"a": [1, {"b": []}], "c": {}});
        let expected =
            "{\n    \"a\": [\n        1,\n        {\n            \"b\": []\n        }\n    ],\n    \"c\": {}\n}\n";
        assert_eq!(String::from_utf8(json(&value, true)).unwrap(), expected);
        assert_eq!(json("x", true), b"\"x\"\n");
    }

    #[test]
    fn punctuation_in_strings_is_not_indented() {
        let value = serde_json::json!({"[a:": ["x,]}:\"\\", "", "{}", [[]], -1.25, null]});
        let expected = serde_json::to_string_pretty(&value).unwrap().replace("  ", "    ") + "\n";
        assert_eq!(String::from_utf8(json(&value, true)).unwrap(), expected);
    }

    #[test]
    fn raw_parts_are_written_as_if_they_were_encoded() {
        let value = serde_json::json!({
            "a": [1.5, {"b": [], "c": {}, "": "x,]}:\"\\"}, [[null]], true, "<&>\u{2028}"], "d": {"e": -1.25, "f": ""}
        });
        let raw = serde_json::value::RawValue::from_string(value.to_string()).unwrap();
        for pretty in [false, true] {
            let text = String::from_utf8(json(&[&raw], pretty)).unwrap();
            assert_eq!(text, String::from_utf8(json(&[&value], pretty)).unwrap());
        }
        for scalar in ["\"x\"", "5", "null", "[]", "{}"] {
            let raw = serde_json::value::RawValue::from_string(scalar.to_owned()).unwrap();
            assert_eq!(String::from_utf8(json(&raw, true)).unwrap(), format!("{scalar}\n"));
        }
    }

    #[test]
    fn each_invalid_byte_becomes_a_replacement_character() {
        assert_eq!(text_of(b"a\xff\xe2\x80b"), "a\u{fffd}\u{fffd}\u{fffd}b");
    }
}
