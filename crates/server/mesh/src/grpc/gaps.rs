//! Collects what gRPC can't do, and puts it into sentences.

use std::collections::BTreeMap;

use crate::kinds::Kind;
use crate::warnings::{NAME_CHARS_MAX, listed};

/// How many sentences there may be. Each becomes a header, and Python's client takes only 100 of those.
const SENTENCES_MAX: usize = 48;

/// The settings that do less for a gRPC program than they say.
#[derive(Debug, Default)]
pub struct Gaps {
    /// The places in an entry that have a gap.
    places: BTreeMap<(Kind, String, &'static str), Vec<String>>,
}

/// Notes the gaps of one part of an entry.
pub(super) struct Notes<'a> {
    gaps: &'a mut Gaps,
    kind: Kind,
    name: &'a str,
    place: Option<String>,
}

impl Gaps {
    pub(super) fn of<'a>(&'a mut self, kind: Kind, name: &'a str) -> Notes<'a> {
        Notes { gaps: self, kind, name, place: None }
    }

    /// One for each gap of each entry.
    pub fn sentences(&self) -> Vec<String> {
        let sentence = |((kind, name, gap), places): (&(Kind, String, &str), &Vec<String>)| {
            let start = format!("{}/{name:.NAME_CHARS_MAX$}: for gRPC programs without a proxy, {gap}", kind.word());
            listed(&start, &Vec::from_iter(places.iter().map(String::as_str))).unwrap_or(start)
        };
        let mut sentences = Vec::from_iter(self.places.iter().take(SENTENCES_MAX).map(sentence));
        if self.places.len() > SENTENCES_MAX {
            sentences.push(format!("gRPC programs lose {} more settings", self.places.len() - SENTENCES_MAX));
        }
        sentences
    }
}

impl Notes<'_> {
    pub(super) fn at(self, place: String) -> Self {
        Self { place: Some(place), ..self }
    }

    pub(super) fn add(&mut self, gap: &'static str) {
        let places = self.gaps.places.entry((self.kind, self.name.to_owned(), gap)).or_default();
        if places.last() != self.place.as_ref() {
            places.extend(self.place.clone());
        }
    }

    pub(super) fn add_if(&mut self, applies: bool, gap: &'static str) {
        if applies {
            self.add(gap);
        }
    }
}
