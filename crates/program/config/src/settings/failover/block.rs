//! Typed values of the keys below `failover`, by their names within that block.

use std::fmt::Display;
use std::ops::RangeInclusive;

use quorate_base::duration::GoDuration;
use serde_json::Value;

use super::super::Resolver;

/// The `failover` block.
#[derive(Clone, Copy)]
pub(super) struct Block<'r, 'a>(pub(super) &'r Resolver<'a>);

pub(super) fn path(key: &str) -> String {
    format!("failover.{key}")
}

impl<'a> Block<'_, 'a> {
    pub(super) fn report(self, key: &str, problem: impl Display) {
        self.0.report(&path(key), problem);
    }

    pub(super) fn warn(self, key: &str, problem: impl Display) {
        self.0.warn(&path(key), problem);
    }

    /// Refuses a key that asks for something, if its switch is missing.
    pub(super) fn require(self, key: &str, switch: &str) {
        self.0.require(&path(key), &path(switch));
    }

    /// Whether the key is given, even as an empty text.
    pub(super) fn has(self, key: &str) -> bool {
        self.0.entry(&path(key)).is_some()
    }

    /// A text that is not empty.
    pub(super) fn text(self, key: &str) -> Option<&'a str> {
        self.0.text(&path(key)).filter(|text| !text.is_empty())
    }

    pub(super) fn flag(self, key: &str, default: bool) -> bool {
        self.0.flag(&path(key)).unwrap_or(default)
    }

    pub(super) fn number(self, key: &str, default: i64, bounds: RangeInclusive<i64>) -> i64 {
        self.0.number(&path(key), default, bounds)
    }

    /// A duration. One that is out of bounds is replaced by the nearest bound, with a warning.
    pub(super) fn milliseconds(self, key: &str, default: u64, bounds: RangeInclusive<GoDuration>) -> u64 {
        let path = path(key);
        self.0.given_duration(&path).map_or(default, |given| self.0.nearest(&path, given, bounds).as_ms())
    }

    /// The meaning of the word that is given.
    pub(super) fn choice<T: Copy>(self, key: &str, choices: &[(&str, T)]) -> Option<T> {
        let given = self.text(key)?;
        let found = choices.iter().find(|(word, _)| word.eq_ignore_ascii_case(given));
        if found.is_none() {
            let words: Vec<&str> = choices.iter().map(|(word, _)| *word).collect();
            self.report(key, format_args!("{given:?}: it must be one of {}", words.join(", ")));
        }
        found.map(|(_, meaning)| *meaning)
    }

    /// The objects of a list.
    pub(super) fn blocks(self, key: &str) -> impl Iterator<Item = &'a Value> + use<'a> {
        let list = self.0.entry(&path(key)).and_then(|entry| entry.value.as_array());
        list.into_iter().flatten().filter(|block| block.is_object())
    }

    /// What the texts of a list mean.
    pub(super) fn each<T, E: Display>(self, key: &str, parse: impl Fn(&str) -> Result<T, E>) -> Vec<T> {
        self.0.texts(&path(key)).iter().filter_map(|text| self.parsed(key, text, &parse)).collect()
    }

    /// What a text of a key means. Not for secrets: an error quotes it.
    pub(super) fn parsed<T, E: Display>(
        self,
        key: &str,
        text: &str,
        parse: impl Fn(&str) -> Result<T, E>,
    ) -> Option<T> {
        let wrong = |error: E| {
            // The error of a pattern draws it first, on several lines.
            let error = error.to_string();
            let reason = error.lines().last().unwrap_or_default().trim_start_matches("error: ");
            let quoted = format!("{text:?}");
            let problem = if reason.contains(&quoted) { reason.to_owned() } else { format!("{quoted}: {reason}") };
            self.0.report_in(&path(key), text, problem);
        };
        parse(text).map_err(wrong).ok()
    }

    /// The content of the file that a key names.
    pub(super) fn file(self, key: &str) -> Option<Vec<u8>> {
        let file = self.text(key)?;
        std::fs::read(file).map_err(|error| self.report(key, format_args!("{file}: {error}"))).ok()
    }

    /// A secret. `${NAME}` stands for a variable of the environment.
    pub(super) fn secret(self, key: &str, text: &str) -> String {
        let Some(name) = text.strip_prefix("${").and_then(|rest| rest.strip_suffix('}')) else {
            return text.to_owned();
        };
        crate::input::variable(name).unwrap_or_else(|| {
            self.report(key, format_args!("the variable {name} of the environment is missing or empty"));
            String::new()
        })
    }
}
