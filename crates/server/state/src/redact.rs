//! Finds the secrets of tokens in text, for the logs and the history.
//!
//! Secrets are UUIDs, unless somebody chose one in a configuration. So a UUID is shown only if it is known to be no
//! secret. The history is replicated, so what is hidden in it is part of the format.

use std::ops::Range;

use memchr::memmem;
use uuid::Uuid;
use uuid::fmt::Hyphenated;

/// What replaces a secret.
pub const HIDDEN: &str = "<hidden>";

/// How much is shown of a UUID that may be a secret. That tells ids apart, and leaves 90 random bits unknown.
const ID_PREFIX_BYTES: usize = "01234567-".len();

/// What follows one of these is a secret, as in `/v1/kv/a&token=…` or `?raw=?token=…`.
const MARKS: [&str; 6] = ["token=", "secret=", "secretid=", "bearer ", "bearer\t", "bearer+"];

/// What to hide in a text.
pub struct Secrets<'a> {
    /// The secrets that need not be UUIDs.
    pub chosen: Vec<&'a str>,
    /// Whether an id is known to be no secret.
    pub is_public: &'a dyn Fn(Uuid) -> bool,
    /// The bytes that end what follows a mark such as `token=`.
    pub value_ends: &'a [u8],
}

impl Secrets<'_> {
    /// The first `bytes` of a text, without secrets. They are found however often they were escaped, and also if they
    /// reach into the rest of the text.
    pub fn hide(&self, text: &str, bytes: usize) -> String {
        // What looks like an escape may be none, as in `LIKE '%5ec2e700-…%'`. So both readings are searched.
        let mut found = self.find(text.as_bytes(), <[u8]>::to_vec);
        if text.contains(['%', '\\']) {
            let (decoded, starts) = fully_decoded(text.as_bytes());
            let escaped = self.find(&decoded, |secret| fully_decoded(secret).0);
            found.extend(escaped.into_iter().map(|secret| starts[secret.start]..starts[secret.end]));
            found.sort_by_key(|secret| secret.start);
        }
        let end = text.floor_char_boundary(bytes);
        let mut shown = String::new();
        let mut copied = 0;
        for secret in found.into_iter().take_while(|secret| secret.start <= end) {
            if secret.start > copied || shown.is_empty() {
                shown.push_str(&text[copied..text.floor_char_boundary(secret.start)]);
                shown.push_str(HIDDEN);
            }
            copied = copied.max(text.ceil_char_boundary(secret.end));
        }
        shown + &text[copied..end.max(copied)]
    }

    /// Where the secrets are, in order. `spell` writes a chosen one as this text would have it.
    fn find(&self, text: &[u8], spell: fn(&[u8]) -> Vec<u8>) -> Vec<Range<usize>> {
        let chosen = self.chosen.iter().map(|secret| spell(secret.as_bytes()));
        let present = Vec::from_iter(chosen.filter(|it| !it.is_empty() && memmem::find(text, it).is_some()));
        let mut found = Vec::new();
        let mut at = 0;
        while at < text.len() {
            let secret = self.secret_at(text, at, &present);
            at = secret.as_ref().map_or(at + 1, |secret| secret.end);
            found.extend(secret);
        }
        found
    }

    /// What to hide if a secret, or the mark of one, starts here.
    fn secret_at(&self, text: &[u8], at: usize, chosen: &[Vec<u8>]) -> Option<Range<usize>> {
        let rest = &text[at..];
        let starts_with =
            |mark: &&str| rest.get(..mark.len()).is_some_and(|it| it.eq_ignore_ascii_case(mark.as_bytes()));
        if let Some(mark) = MARKS.into_iter().find(starts_with) {
            let value = rest[mark.len()..].trim_ascii_start();
            let word = value.iter().position(|byte| self.value_ends.contains(byte)).unwrap_or(value.len());
            // A chosen secret can contain any byte.
            let lengths = chosen.iter().filter(|secret| value.starts_with(secret)).map(Vec::len);
            let start = text.len() - value.len();
            return Some(start..start + lengths.fold(word, usize::max));
        }
        // A configuration may have a secret such as `root`, which is no reason to hide the key `roots`.
        let is_edge = |byte: Option<&u8>| !byte.is_some_and(u8::is_ascii_alphanumeric);
        let is_here = |secret: &&Vec<u8>| {
            rest.starts_with(secret)
                && (secret.len() >= Hyphenated::LENGTH || is_edge(text[..at].last()) && is_edge(rest.get(secret.len())))
        };
        if let Some(length) = chosen.iter().filter(is_here).map(Vec::len).max() {
            return Some(at..at + length);
        }
        let candidate = rest.get(..Hyphenated::LENGTH).filter(|it| it[ID_PREFIX_BYTES - 1] == b'-')?;
        let id = Uuid::try_parse_ascii(candidate).ok()?;
        (!(self.is_public)(id)).then_some(at + ID_PREFIX_BYTES..at + Hyphenated::LENGTH)
    }
}

/// Whether a secret is found only if it is in [`Secrets::chosen`].
pub(crate) fn is_chosen(secret: &str) -> bool {
    secret.parse::<Hyphenated>().is_err()
}

/// Drops backslashes, and decodes percent escapes until none is left. Also returns where each byte starts in the input,
/// and the input's end.
fn fully_decoded(raw: &[u8]) -> (Vec<u8>, Vec<usize>) {
    let mut decoded = Vec::with_capacity(raw.len());
    let mut starts = Vec::with_capacity(raw.len() + 1);
    let digit = |byte: u8| char::from(byte).to_digit(16);
    for (at, byte) in raw.iter().enumerate() {
        decoded.push(*byte);
        starts.push(at);
        while let [.., b'%', high, low] = decoded[..]
            && let (Some(high), Some(low)) = (digit(high), digit(low))
        {
            decoded.truncate(decoded.len() - "%00".len());
            decoded.push((high * 16 + low) as u8);
            starts.truncate(decoded.len());
        }
        if decoded.pop_if(|byte| *byte == b'\\').is_some() {
            starts.pop();
        }
    }
    starts.push(raw.len());
    (decoded, starts)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const ID: &str = "5ec2e700-aaaa-4bbb-8ccc-000000000001";
    const CHOSEN: &str = "ab/\"TAIL";

    fn hide(text: &str, bytes: usize) -> String {
        Secrets { chosen: vec![CHOSEN], is_public: &|_| false, value_ends: b"& " }.hide(text, bytes)
    }

    #[test]
    fn a_secret_is_found_in_either_reading() {
        for (text, shown) in [
            (&*format!("LIKE '%{ID}%'"), "LIKE '%5ec2e700-<hidden>%'"),
            ("Bearer  a Bearer\tb Bearer+c", "Bearer  <hidden> Bearer\t<hidden> Bearer+<hidden>"),
            ("token=Bearer%20a secret=a%26b&c", "token=<hidden> secret=<hidden>&c"),
            (r#"{"a":"ab\/\"TAIL"} ab%5C%2F%5C%22TAIL"#, r#"{"a":"<hidden>"} <hidden>"#),
        ] {
            assert_eq!(hide(text, text.len()), shown);
        }
    }

    proptest! {
        #[test]
        fn nothing_around_a_secret_lets_it_through(
            before in r"(%|2|5|a|é|\\| |&|token=|bearer ){0,8}",
            after in r"(%|2|5|a|é|\\| |&|token=|bearer ){0,8}",
            bytes in 0..120usize,
        ) {
            prop_assert!(!hide(&format!("{before}{ID}{after}"), bytes).contains("-a"), "a part of the id is shown");
            prop_assert!(!hide(&format!("{before}%{CHOSEN} {after}"), bytes).contains('T'), "its tail is shown");
        }
    }
}
