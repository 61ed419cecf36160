//! What the audit log and the request log may show of a request.
//!
//! Parameters are shown only if they are [known](crate::query::admission::known) on their route, and their values only if they fit their kind.
//! Names and other text have to be shown, so they pass through [`Redactor::text`].

use quorate_node::{AgentToken, Handle};
use quorate_state::redact::{HIDDEN, Secrets};
use uuid::Uuid;

use crate::path;
use crate::query::declared::Kind;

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
        Self { tokens, own_secrets: tokens.own_secrets() }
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
            Kind::Text | Kind::Id | Kind::Words(_) => self.text(value),
            Kind::Flag | Kind::Boolean | Kind::Number | Kind::Between(..) | Kind::Duration if is_setting(value) => {
                self.text(value)
            }
            Kind::Accessor if value.is_empty() || self.is_accessor(value) => value.to_owned(),
            _ => HIDDEN.to_owned(),
        }
    }

    /// Any text.
    pub(crate) fn text(&self, text: &str) -> String {
        let chosen = self.own_secrets.iter().map(String::as_str).collect();
        Secrets { chosen, is_public: &|id| self.tokens.is_public(id), value_ends: b"&/" }.hide(text, text.len())
    }

    fn is_accessor(&self, text: &str) -> bool {
        text.parse().is_ok_and(|id| self.tokens.is_accessor(id))
    }
}

/// Whether a value is empty, a truth value, a number or a duration.
fn is_setting(value: &str) -> bool {
    ["t", "f", "true", "false", "yes", "no", "on", "off"].iter().any(|word| value.eq_ignore_ascii_case(word))
        || value.chars().all(|c| c.is_ascii_digit() || "+-.nuµmsh".contains(c))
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
            assert_eq!(shown(Kind::Duration, value), value);
        }
        assert_eq!(shown(Kind::Accessor, ACCESSOR), ACCESSOR);
        for kind in [Kind::Flag, Kind::Number, Kind::Accessor, Kind::Secret] {
            assert_eq!([shown(kind, "s3cret"), shown(kind, SECRET)], [HIDDEN; 2]);
        }
    }
}
