//! Config entries, by kind and folded name.

use std::sync::Arc;

use super::{Lookup, Names, Set, Table, fold};
use crate::ConfigEntry;

/// All config entries.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Config {
    entries: Table<Names<2>, Arc<ConfigEntry>>,
    /// The links of gateways, by service, kind and gateway.
    links: Set<Names<3>>,
    /// The length of all their bodies.
    bytes: usize,
}

impl Config {
    pub(crate) fn get(&self, kind: &str, name: &str) -> Option<&Arc<ConfigEntry>> {
        self.entries.get(&Lookup([kind, &fold(name)]))
    }

    pub(crate) fn of_kind(&self, kind: &str) -> impl Iterator<Item = &Arc<ConfigEntry>> + use<'_> {
        let kind = kind.to_owned();
        let from_first = self.entries.starting_at(&Lookup([&kind, ""]));
        from_first.map(|(_, entry)| entry).take_while(move |entry| entry.kind == kind)
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &Arc<ConfigEntry>> + use<'_> {
        self.entries.values()
    }

    /// The folded names of the gateways of a kind that name a service.
    pub(crate) fn gateways(&self, kind: &'static str, service: &str) -> impl Iterator<Item = &str> + use<'_> {
        self.links.under(service).filter(move |(key, ())| key.name(1) == kind).map(|(key, ())| key.name(2))
    }

    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }

    pub(crate) fn put(&mut self, entry: Arc<ConfigEntry>) {
        self.remove(&entry.kind, &entry.name);
        self.bytes += entry.body.len();
        for link in links(&entry) {
            self.links.insert(link, ());
        }
        self.entries.insert(Names::new([&entry.kind, &fold(&entry.name)]), entry);
    }

    pub(crate) fn remove(&mut self, kind: &str, name: &str) {
        if let Some(old) = self.entries.remove(&Lookup([kind, &fold(name)])) {
            self.bytes -= old.body.len();
            for link in links(&old) {
                self.links.remove(&link);
            }
        }
    }
}

fn links(entry: &ConfigEntry) -> impl Iterator<Item = Names<3>> {
    entry.links.services.iter().map(|service| Names::new([&fold(service), &entry.kind, &fold(&entry.name)]))
}
