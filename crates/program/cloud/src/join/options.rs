//! The options of an entry. A value is shown only if a provider has read it as plain text, so the secret of a misspelt
//! option stays hidden too.

use super::syntax;
use crate::origin::{Origin, base_url};
use crate::secret::{HIDDEN, Secret};

#[derive(Clone, Copy, PartialEq, Eq)]
enum Use {
    Ignored,
    Plain,
    Secret,
}

#[derive(Clone, PartialEq, Eq)]
pub(super) struct Options {
    given: Vec<(String, String, Use)>,
    problems: Vec<String>,
}

impl Options {
    pub(super) fn parse(text: &str) -> Result<Self, String> {
        let given = syntax::pairs(text)?.into_iter().map(|(key, value)| (key, value, Use::Ignored));
        Ok(Self { given: given.collect(), problems: Vec::new() })
    }

    fn take(&mut self, name: &str, taken_as: Use) -> Option<String> {
        let (_, value, used) = self.given.iter_mut().find(|(key, ..)| key == name)?;
        *used = taken_as;
        Some(value.clone()).filter(|value| !value.is_empty())
    }

    /// A value, unless it is empty.
    pub(super) fn text(&mut self, name: &str) -> Option<String> {
        self.take(name, Use::Plain)
    }

    pub(super) fn secret(&mut self, name: &str) -> Option<Secret> {
        self.take(name, Use::Secret).map(Secret::from)
    }

    /// An endpoint, without a final slash.
    pub(super) fn url(&mut self, name: &str) -> Result<Option<String>, String> {
        let Some(url) = self.text(name).as_deref().map(base_url) else { return Ok(None) };
        Origin::parse(&url).map_err(|problem| format!("{name}: {problem}"))?;
        if url.contains(['?', '#']) { Err(format!("{name}: the URL can't have a query")) } else { Ok(Some(url)) }
    }

    /// One of some words. The first is the default.
    pub(super) fn choice(&mut self, name: &str, words: &[&'static str]) -> &'static str {
        let Some(given) = self.text(name) else { return words[0] };
        words.iter().copied().find(|word| *word == given).unwrap_or_else(|| {
            self.problems.push(format!("{name} must be {}", words.join(" or ")));
            words[0]
        })
    }

    pub(super) fn problems(&self) -> Vec<String> {
        let ignored = self.given.iter().enumerate().filter(|(_, (.., used))| *used == Use::Ignored);
        let ignored = ignored.map(|(at, (key, ..))| {
            format!("option {} ({}) is unknown, or unused with the others", at + 1, shown_key(key))
        });
        self.problems.iter().cloned().chain(ignored).collect()
    }

    /// The entry without its secrets.
    pub(super) fn shown(&self) -> String {
        let is_word = |text: &str| text.chars().all(|it| it.is_ascii_graphic() && !"=\"\\".contains(it));
        let pairs = self.given.iter().map(|(key, value, used)| match used {
            Use::Plain if is_word(value) && !value.is_empty() => format!("{key}={value}"),
            Use::Plain => format!("{key}={value:?}"),
            Use::Secret | Use::Ignored => format!("{}={HIDDEN}", shown_key(key)),
        });
        Vec::from_iter(pairs).join(" ")
    }
}

/// A key that doesn't look like one may be the rest of a secret that lacks its quotes.
fn shown_key(key: &str) -> &str {
    if key.bytes().all(|byte| byte.is_ascii_lowercase() || b"_-".contains(&byte)) { key } else { HIDDEN }
}
