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
const MARKS: [&str; 4] = ["token=", "secret=", "secretid=", "bearer "];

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
    /// The first `bytes` of a text, without secrets. They are found however often they were percent-encoded, and also
    /// if they reach into the rest of the text.
    pub fn hide(&self, text: &str, bytes: usize) -> String {
        let end = text.floor_char_boundary(bytes);
        let (decoded, starts) = fully_decoded(text.as_bytes());
        let chosen = self.chosen.iter().map(|secret| fully_decoded(secret.as_bytes()).0);
        let present = Vec::from_iter(chosen.filter(|it| !it.is_empty() && memmem::find(&decoded, it).is_some()));
        let mut shown = String::new();
        let mut at = 0;
        let mut copied = 0;
        while starts[at] < end {
            let Some(secret) = self.secret_at(&decoded, at, &present) else {
                at += 1;
                continue;
            };
            shown.push_str(&text[copied..text.floor_char_boundary(starts[secret.start]).max(copied)]);
            shown.push_str(HIDDEN);
            (copied, at) = (text.ceil_char_boundary(starts[secret.end]), secret.end);
        }
        shown + &text[copied..end.max(copied)]
    }

    /// What to hide if a secret, or the mark of one, starts here.
    fn secret_at(&self, text: &[u8], at: usize, chosen: &[Vec<u8>]) -> Option<Range<usize>> {
        let rest = &text[at..];
        let starts_with =
            |mark: &&str| rest.get(..mark.len()).is_some_and(|it| it.eq_ignore_ascii_case(mark.as_bytes()));
        if let Some(mark) = MARKS.into_iter().find(starts_with) {
            let value = &rest[mark.len()..];
            let word = value.iter().position(|byte| self.value_ends.contains(byte)).unwrap_or(value.len());
            // A chosen secret can contain any byte.
            let lengths = chosen.iter().filter(|secret| value.starts_with(secret)).map(Vec::len);
            let start = at + mark.len();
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

/// Decodes percent escapes until none is left. Also returns where each byte starts in the input, and the input's end.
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
    }
    starts.push(raw.len());
    (decoded, starts)
}
