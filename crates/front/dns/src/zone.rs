//! The zone: the settings, prepared for answering.

use std::sync::Arc;

use crate::settings::Settings;
use crate::wire_name::wire_of_text;

/// The prepared settings. Cheap to clone; shared by all threads.
#[derive(Clone, Debug)]
pub struct Zone(Arc<Compiled>);

/// The contents of a [`Zone`].
#[derive(Debug)]
pub struct Compiled {
    pub(crate) domain: Domain,
    pub(crate) alt_domain: Option<Domain>,
    /// In lower case. Only ASCII letters are converted, as in the names of questions (RFC 4343).
    pub(crate) datacenter: String,
    pub(crate) settings: Settings,
    /// Complete names in lower case, sorted.
    exact_ttls: Vec<(String, u32)>,
    /// Prefixes in lower case, longest first.
    prefix_ttls: Vec<(String, u32)>,
}

impl std::ops::Deref for Zone {
    type Target = Compiled;

    fn deref(&self) -> &Compiled {
        &self.0
    }
}

/// A setting that is not a valid DNS name.
#[derive(Debug, thiserror::Error, PartialEq, Eq)]
#[error("{0:?} is not a valid DNS name")]
pub struct BadName(pub String);

impl Zone {
    /// Prepares the settings.
    pub fn new(settings: Settings) -> Result<Self, BadName> {
        let mut exact_ttls = Vec::new();
        let mut prefix_ttls = Vec::new();
        for (pattern, seconds) in &settings.service_ttl_seconds {
            let pattern = pattern.to_ascii_lowercase();
            match pattern.strip_suffix('*') {
                Some(prefix) => prefix_ttls.push((prefix.to_owned(), *seconds)),
                None => exact_ttls.push((pattern, *seconds)),
            }
        }
        exact_ttls.sort();
        prefix_ttls.sort_by_key(|(prefix, _)| std::cmp::Reverse(prefix.len()));
        Ok(Self(Arc::new(Compiled {
            domain: Domain::new(&settings.domain)?,
            alt_domain: settings.alt_domain.as_deref().map(Domain::new).transpose()?,
            datacenter: settings.datacenter.to_ascii_lowercase(),
            exact_ttls,
            prefix_ttls,
            settings,
        })))
    }

    /// Whether both are the same zone, not just equal ones.
    pub(crate) fn is(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }
}

impl Compiled {
    /// How long answers about a service may be cached, in seconds. The name must be in lower case.
    pub(crate) fn service_ttl(&self, name: &str) -> u32 {
        if let Ok(place) = self.exact_ttls.binary_search_by(|(known, _)| known.as_str().cmp(name)) {
            return self.exact_ttls[place].1;
        }
        self.prefix_ttls.iter().find(|(prefix, _)| name.starts_with(prefix.as_str())).map_or(0, |(_, seconds)| *seconds)
    }

    /// The names of the zone, longest first: one may end with the other.
    pub(crate) fn domains(&self) -> impl Iterator<Item = &Domain> {
        let is_longer = |alt: &&Domain| alt.text.len() > self.domain.text.len();
        let alt = self.alt_domain.as_ref();
        alt.filter(is_longer).into_iter().chain([&self.domain]).chain(alt.filter(|alt| !is_longer(alt)))
    }

    /// Whether there are recursors for names outside the zone.
    pub(crate) fn has_recursors(&self) -> bool {
        !self.settings.recursors.is_empty()
    }
}

/// The name of a zone.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Domain {
    /// In lower case, without the final dot.
    text: String,
    wire: Vec<u8>,
}

impl Domain {
    fn new(text: &str) -> Result<Self, BadName> {
        let lower = text.trim_matches('.').to_ascii_lowercase();
        let wire = wire_of_text(&lower).ok_or_else(|| BadName(text.to_owned()))?;
        Ok(Self { text: lower, wire })
    }

    /// The name in wire format.
    pub(crate) fn wire(&self) -> &[u8] {
        &self.wire
    }

    /// The part of a name before the zone, in lower case and joined by dots; `None` for names outside the zone.
    pub(crate) fn before<'a>(&self, name: &'a [u8]) -> Option<&'a [u8]> {
        let before = name.strip_suffix(self.text.as_bytes())?;
        if before.is_empty() { Some(before) } else { before.strip_suffix(b".") }
    }
}
