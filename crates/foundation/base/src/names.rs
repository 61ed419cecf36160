//! How names are compared, and names that can never match.
//!
//! Whatever takes a name to match against, such as an ACL rule, an intention or a route, asks [`Mistake::in_name`], and
//! adds only what is particular to its own names.

use std::borrow::Cow;

/// Folds the name of a node or service, which match regardless of case. Two names are the same if they are equal after this.
pub fn fold(name: &str) -> Cow<'_, str> {
    if name.bytes().all(|byte| byte.is_ascii() && !byte.is_ascii_uppercase()) {
        Cow::Borrowed(name)
    } else {
        Cow::Owned(name.to_lowercase())
    }
}

/// Why a name is not what its author took it for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mistake {
    /// `${prefix}` or `{{ prefix }}`
    Placeholder,
    /// `secret/*`
    Wildcard,
    /// A line break, for example.
    Control,
    /// `"web "`, also with a space that has no width.
    Space,
}

impl Mistake {
    /// The first mistake in a name.
    pub fn in_name(name: &str) -> Option<Self> {
        match name {
            _ if has_placeholder(name) => Some(Self::Placeholder),
            _ if name.contains('*') => Some(Self::Wildcard),
            _ if trim(name) != name => Some(Self::Space),
            _ if name.contains(char::is_control) => Some(Self::Control),
            _ => None,
        }
    }

    /// The end of a sentence about the name.
    pub fn reason(self) -> &'static str {
        match self {
            Self::Placeholder => "it has a placeholder that nothing has filled in",
            Self::Wildcard => "* is not a wildcard here",
            Self::Control => "it has a control character",
            Self::Space => "it begins or ends with a space",
        }
    }
}

/// Whether a text has a variable of a shell or of a template.
pub fn has_placeholder(text: &str) -> bool {
    let has = |(open, close)| text.split_once(open).is_some_and(|(_, rest): (_, &str)| rest.contains(close));
    [("${", "}"), ("{{", "}}")].into_iter().any(has)
}

/// Why a text is not taken as the secret of a token.
#[derive(Clone, Copy, Debug, thiserror::Error)]
#[error(
    "it looks like a placeholder, which anybody could guess. A secret has no spaces, quotes or brackets, doesn't begin \
     with a sign such as $ or %, and is not a word such as null"
)]
pub struct NotASecret;

/// Refuses what a shell or a template leaves in place of a secret. An empty text stands for no secret, and passes.
pub fn check_secret(text: &str) -> Result<(), NotASecret> {
    /// What programs print for a missing value.
    const NO_VALUE: [&str; 4] = ["nil", "none", "null", "undefined"];
    // These occur in UUIDs and in base64. Passwords have the other signs too.
    let is_plain = |it: char| it.is_alphanumeric() || "+-/_".contains(it);
    let has_form =
        text.chars().take(1).all(is_plain) && text.chars().all(|it| is_plain(it) || "!#$%&*,.:;=?@^|~".contains(it));
    if has_form && !NO_VALUE.iter().any(|word| word.eq_ignore_ascii_case(text)) { Ok(()) } else { Err(NotASecret) }
}

/// A name or secret without the invisible characters at its ends, which come along when it is pasted or read by a script.
pub fn trim(name: &str) -> &str {
    name.trim_matches(|it: char| it.is_whitespace() || matches!(it, '\u{200b}'..='\u{200f}' | '\u{2060}' | '\u{feff}'))
}

/// Whether a datacenter can have this name.
pub fn is_datacenter_name(name: &str) -> bool {
    !name.is_empty()
        && name.bytes().all(|it| it.is_ascii_lowercase() || it.is_ascii_digit() || matches!(it, b'-' | b'_'))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn mistakes_are_found_and_unusual_names_pass() {
        for (name, mistake) in [
            ("app/${env}/", Some(Mistake::Placeholder)),
            ("{{ team }}-db", Some(Mistake::Placeholder)),
            ("web-*", Some(Mistake::Wildcard)),
            ("\u{200b}vault/", Some(Mistake::Space)),
            ("web\n", Some(Mistake::Space)),
            ("a\tb", Some(Mistake::Control)),
            ("my app/$price/{id}", None),
            ("", None),
        ] {
            assert_eq!(Mistake::in_name(name), mistake, "{name:?}");
        }
    }
}
