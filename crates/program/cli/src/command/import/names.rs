//! The names of keys, decoded as a server sends them, so that a million take no more memory than a few.

use std::collections::VecDeque;

use quorate_api::client::{Client, Error, RawStream};

/// The longest name, in JSON. It is far longer than servers accept, and keeps a broken answer from filling the memory.
const NAME_BYTES_MAX: usize = 1 << 20;

/// The names of all keys under a prefix, in order.
pub(super) struct KeyNames {
    prefix: String,
    /// None if there are no keys.
    stream: Option<RawStream>,
    strings: Strings,
    decoded: VecDeque<String>,
}

/// Why the next names can't be read.
#[derive(Debug, thiserror::Error)]
pub(super) enum NamesError {
    #[error(transparent)]
    Request(#[from] Error),
    #[error("the list of keys can't be decoded: {0}")]
    Damaged(String),
}

impl KeyNames {
    /// Asks for the names.
    pub(super) async fn open(client: &Client, prefix: &str) -> Result<Self, Error> {
        let path = format!("/v1/kv/{}", clean_start(prefix));
        let stream = match client.raw_stream(&path, &[("keys", "")]).await {
            Ok(stream) => Some(stream),
            Err(error) if error.status() == Some(404) => None,
            Err(error) => return Err(error),
        };
        Ok(Self { prefix: prefix.to_owned(), stream, strings: Strings::default(), decoded: VecDeque::new() })
    }

    /// The next names, at most `count`; none at the end.
    pub(super) async fn next(&mut self, count: usize) -> Result<Vec<String>, NamesError> {
        while self.decoded.len() < count
            && let Some(stream) = &mut self.stream
        {
            match stream.chunk().await? {
                Some(piece) => {
                    let prefix = &self.prefix;
                    let names = self.strings.feed(&piece).map_err(NamesError::Damaged)?;
                    self.decoded.extend(names.into_iter().filter(|name| name.starts_with(prefix)));
                }
                None if self.strings.is_closed => self.stream = None,
                None => return Err(NamesError::Damaged("it ends too early".to_owned())),
            }
        }
        let count = count.min(self.decoded.len());
        Ok(self.decoded.drain(..count).collect())
    }
}

/// The part of a prefix before the first empty part, `.` or `..`, which servers would remove from the path of a URL.
/// All keys under the prefix are also under this part.
fn clean_start(prefix: &str) -> &str {
    let mut length = 0;
    for part in prefix.split_inclusive('/') {
        if matches!(part, "/" | "." | "./" | ".." | "../") {
            break;
        }
        length += part.len();
    }
    &prefix[..length]
}

/// Finds the strings of a JSON array that arrives in pieces.
#[derive(Default)]
struct Strings {
    /// A string that has begun, with its first quote.
    begun: Vec<u8>,
    /// Whether the last byte was a backslash that escapes the next one.
    escapes: bool,
    /// Whether the array has ended.
    is_closed: bool,
}

impl Strings {
    fn feed(&mut self, piece: &[u8]) -> Result<Vec<String>, String> {
        let mut strings = Vec::new();
        for &byte in piece {
            if self.begun.is_empty() {
                match byte {
                    b'"' => self.begun.push(byte),
                    b']' => self.is_closed = true,
                    _ => {}
                }
                continue;
            }
            self.begun.push(byte);
            match byte {
                _ if self.escapes => self.escapes = false,
                b'\\' => self.escapes = true,
                b'"' => {
                    strings.push(quorate_json::from_slice(&self.begun).map_err(|error| error.to_string())?);
                    self.begun.clear();
                }
                _ if self.begun.len() > NAME_BYTES_MAX => return Err("a name is too long".to_owned()),
                _ => {}
            }
        }
        Ok(strings)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_found_however_the_answer_is_cut() {
        let names = ["a", "", "a//b/", "q\"u\\", "[1, \"2\"]", "\u{1}\u{2028}<é>"];
        let json = serde_json::to_string_pretty(&names).unwrap().replace('<', "\\u003c");
        for size in 1..json.len() {
            let mut strings = Strings::default();
            let found: Vec<String> =
                json.as_bytes().chunks(size).flat_map(|piece| strings.feed(piece).unwrap()).collect();
            assert_eq!(found, names, "{size}");
            assert!(strings.is_closed);
        }
        assert!(Strings::default().feed(b"[\"\\x\"]").is_err());
        assert!(Strings::default().feed(format!("[\"{}\"]", "x".repeat(NAME_BYTES_MAX)).as_bytes()).is_err());
    }

    #[test]
    fn a_prefix_is_asked_for_as_far_as_a_path_can_carry_it() {
        for (prefix, start) in
            [("", ""), ("a/b", "a/b"), ("a//b", "a/"), ("/a", ""), ("a/./b", "a/"), ("a/..", "a/"), ("a/.b", "a/.b")]
        {
            assert_eq!(clean_start(prefix), start, "{prefix}");
        }
    }
}
