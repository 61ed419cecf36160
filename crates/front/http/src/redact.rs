//! What the audit log and the request log may show of a request.
//!
//! Parameters are shown only if they are [known](crate::query::known), and their values only if they fit their kind.
//! Names and other text have to be shown, so they pass through [`Redactor::text`]. Secrets of tokens are UUIDs, except
//! for those in a configuration. So a UUID is shown only if the agent knows that it is no secret.

use std::ops::Range;

use quorate_node::{AgentToken, Handle};
use uuid::Uuid;
use uuid::fmt::Hyphenated;

use crate::path;
use crate::query::known::Kind;

/// What replaces a secret.
pub(crate) const HIDDEN: &str = "<hidden>";

/// How much is shown of a UUID that may be a secret. That tells ids apart, and leaves 90 random bits unknown.
const ID_PREFIX_BYTES: usize = "01234567-".len();

/// What follows one of these is a secret, as in `/v1/kv/a&token=…` or `?raw=?token=…`.
const MARKS: [&str; 4] = ["token=", "secret=", "secretid=", "bearer "];

/// What can follow `/v1/acl/` without a token after it. Older versions of the API put secrets there, as in
/// `/v1/acl/info/TOKEN`, and people mistake a token's secret for its accessor.
const NAMED_BY_NO_SECRET: [&str; 5] = ["auth-method", "binding-rule", "policy", "role", "templated-policy"];

/// Says how many bytes of a clean path are the pattern of its route; `None` if it has no route.
pub(crate) type PatternLength = fn(&str) -> Option<usize>;

/// What an agent knows about tokens.
pub(crate) trait Tokens {
    /// The secrets in its configuration.
    fn own_secrets(&self) -> Vec<String>;
    /// Whether it knows that an id is no secret.
    fn is_public(&self, id: Uuid) -> bool;
    /// Whether it knows an id as an accessor.
    fn is_accessor(&self, id: Uuid) -> bool;
}

impl Tokens for Handle {
    fn own_secrets(&self) -> Vec<String> {
        let tokens =
            AgentToken::ALL.into_iter().filter_map(|kind| self.acl().tokens().get(kind).token().map(str::to_owned));
        tokens.chain(self.acl().config().map(|acl| acl.initial_management.exposed.clone())).collect()
    }

    fn is_public(&self, id: Uuid) -> bool {
        self.is_public_id(id)
    }

    fn is_accessor(&self, id: Uuid) -> bool {
        self.acl().stored_token(id).is_some()
    }
}

/// Removes secrets from the parts of a request.
pub(crate) struct Redactor<'a> {
    tokens: &'a dyn Tokens,
    own_secrets: Vec<String>,
}

impl<'a> Redactor<'a> {
    pub(crate) fn new(tokens: &'a dyn Tokens) -> Self {
        let mut own_secrets = tokens.own_secrets();
        own_secrets.retain(|secret| !secret.is_empty());
        Self { tokens, own_secrets }
    }

    /// A percent-encoded path.
    pub(crate) fn path(&self, raw: &str, pattern_length: PatternLength) -> String {
        let clean = path::cleaned(raw);
        let routed = clean.as_deref().unwrap_or(raw);
        let pattern_bytes = pattern_length(routed).unwrap_or(0);
        let below_acl = routed.strip_prefix("/v1/acl/").filter(|_| pattern_bytes < routed.len());
        if let Some((kind, rest)) = below_acl.and_then(|rest| rest.split_once(['/', '%']))
            && !NAMED_BY_NO_SECRET.contains(&kind)
            && !(kind == "token" && self.is_accessor(rest.strip_suffix("/clone").unwrap_or(rest)))
        {
            return format!("/v1/acl/{}/{HIDDEN}", self.text(kind));
        }
        let (pattern, rest) = raw.split_at(if clean.is_none() { pattern_bytes } else { 0 });
        format!("{pattern}{}", self.text(rest))
    }

    /// The decoded value of a parameter.
    pub(crate) fn value(&self, kind: Kind, value: &str) -> String {
        match kind {
            Kind::Text | Kind::Texts => self.text(value),
            Kind::Setting if is_setting(value) => self.text(value),
            Kind::Accessor if value.is_empty() || self.is_accessor(value) => value.to_owned(),
            Kind::Setting | Kind::Accessor | Kind::Secret => HIDDEN.to_owned(),
        }
    }

    /// Any text. Secrets are found however often they were percent-encoded.
    pub(crate) fn text(&self, text: &str) -> String {
        let (decoded, starts) = fully_decoded(text.as_bytes());
        let mut shown = String::new();
        let mut at = 0;
        let mut copied = 0;
        while at < decoded.len() {
            let Some(secret) = self.secret_at(&decoded, at) else {
                at += 1;
                continue;
            };
            shown.push_str(&text[copied..text.floor_char_boundary(starts[secret.start]).max(copied)]);
            shown.push_str(HIDDEN);
            (copied, at) = (text.ceil_char_boundary(starts[secret.end]), secret.end);
        }
        shown + &text[copied..]
    }

    /// What to hide if a secret, or the mark of one, starts here.
    fn secret_at(&self, text: &[u8], at: usize) -> Option<Range<usize>> {
        let rest = &text[at..];
        let starts_with =
            |mark: &&str| rest.get(..mark.len()).is_some_and(|it| it.eq_ignore_ascii_case(mark.as_bytes()));
        if let Some(mark) = MARKS.into_iter().find(starts_with) {
            let value = &rest[mark.len()..];
            let word = value.iter().position(|byte| b"&/".contains(byte)).unwrap_or(value.len());
            // Only a secret in a configuration can contain a slash.
            let own = self.own_secrets.iter().filter(|secret| value.starts_with(secret.as_bytes())).map(String::len);
            let start = at + mark.len();
            return Some(start..start + own.fold(word, usize::max));
        }
        // A configuration may have a secret such as `root`, which is no reason to hide the key `roots`.
        let is_edge = |byte: Option<&u8>| !byte.is_some_and(u8::is_ascii_alphanumeric);
        let is_here = |secret: &&String| {
            rest.starts_with(secret.as_bytes())
                && (secret.len() >= Hyphenated::LENGTH || is_edge(text[..at].last()) && is_edge(rest.get(secret.len())))
        };
        if let Some(length) = self.own_secrets.iter().filter(is_here).map(String::len).max() {
            return Some(at..at + length);
        }
        let candidate = rest.get(..Hyphenated::LENGTH).filter(|it| it[ID_PREFIX_BYTES - 1] == b'-')?;
        let id = Uuid::try_parse_ascii(candidate).ok()?;
        (!self.tokens.is_public(id)).then_some(at + ID_PREFIX_BYTES..at + Hyphenated::LENGTH)
    }

    fn is_accessor(&self, text: &str) -> bool {
        text.parse().is_ok_and(|id| self.tokens.is_accessor(id))
    }
}

/// Whether a value is empty, a truth value, a number or a duration.
fn is_setting(value: &str) -> bool {
    ["t", "f", "true", "false"].iter().any(|word| value.eq_ignore_ascii_case(word))
        || value.chars().all(|c| c.is_ascii_digit() || "+-.nuµmsh".contains(c))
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

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    pub(crate) const SECRET: &str = "5ec2e700-aaaa-4bbb-8ccc-000000000001";
    pub(crate) const ACCESSOR: &str = "acce5500-aaaa-4bbb-8ccc-000000000002";

    /// A server with one token, and `root` and `s3/cret` in its configuration.
    pub(crate) struct OneToken;

    impl Tokens for OneToken {
        fn own_secrets(&self) -> Vec<String> {
            vec![String::new(), "root".to_owned(), "s3/cret".to_owned()]
        }

        fn is_public(&self, id: Uuid) -> bool {
            id.to_string() != SECRET
        }

        fn is_accessor(&self, id: Uuid) -> bool {
            id.to_string() == ACCESSOR
        }
    }

    #[test]
    fn text_loses_its_secrets_and_nothing_else() {
        let escaped: String = SECRET.bytes().map(|byte| format!("%25{byte:02x}")).collect();
        for (text, shown) in [
            (format!("é/{ACCESSOR}/roots%2%41"), format!("é/{ACCESSOR}/roots%2%41")),
            (format!("é{SECRET}é{}", SECRET.to_uppercase()), "é5ec2e700-<hidden>é5EC2E700-<hidden>".to_owned()),
            (format!("{escaped}/a"), format!("{}<hidden>/a", &escaped[..45])),
            ("a%3FToKeN%3Dé&b=root".to_owned(), "a%3FToKeN%3D<hidden>&b=<hidden>".to_owned()),
            ("%25%37%34oken=x".to_owned(), "%25%37%34oken=<hidden>".to_owned()),
            ("app/client_secret=x/prod/db".to_owned(), "app/client_secret=<hidden>/prod/db".to_owned()),
            ("token=s3/cret/c".to_owned(), "token=<hidden>/c".to_owned()),
            ("token=&token=".to_owned(), "token=<hidden>&token=<hidden>".to_owned()),
        ] {
            assert_eq!(Redactor::new(&OneToken).text(&text), shown);
        }
    }

    #[test]
    fn a_value_is_shown_only_if_it_fits_its_kind() {
        let shown = |kind, value| Redactor::new(&OneToken).value(kind, value);
        for value in ["", "TRUE", "17", "1m30.5s"] {
            assert_eq!(shown(Kind::Setting, value), value);
        }
        assert_eq!(shown(Kind::Accessor, ACCESSOR), ACCESSOR);
        for kind in [Kind::Setting, Kind::Accessor, Kind::Secret] {
            assert_eq!([shown(kind, "s3cret"), shown(kind, SECRET)], [HIDDEN; 2]);
        }
    }
}
