//! Checks that a write fits the other entries.

use std::collections::{BTreeMap, BTreeSet};

use quorate_state::{ConfigEntry, State};
use serde_json::Value;

use crate::chain::{self, Summary};
use crate::context::{Checked, ensure};
use crate::entry::Entry;
use crate::error::InvalidEntry;
use crate::kinds::Kind;
use crate::lookup::Lookup;
use crate::model::{IngressGateway, Protocol, ServiceIntentions};
use crate::tree::{self, WILDCARD};

/// The total size of the chains that one write may have to compile: enough for tens of thousands of ordinary ones.
const COMPILED_BYTES_MAX: usize = 128 << 20;

/// Checks the new content of an entry, which is null if the entry is deleted.
pub(crate) fn check(state: &State, kind: Kind, name: &str, new: &Value) -> Checked {
    let entries = Lookup::assuming(state, kind, name, new);
    let mut graph = Graph { entries, chains: BTreeMap::new(), compiled_bytes: 0 };
    match kind {
        Kind::ProxyDefaults => graph.everything(),
        Kind::ServiceDefaults | Kind::Router | Kind::Splitter | Kind::Resolver => graph.around(name),
        Kind::JwtProvider if new.is_null() => provider_is_unused(state, name),
        _ if new.is_null() => Ok(()),
        Kind::Intentions => graph.permissions(name),
        Kind::IngressGateway => {
            name_is_free(state, kind, name, Kind::TerminatingGateway)?;
            graph.listeners(&IngressGateway::from_api(new), &|_| true, |_| false)
        }
        Kind::TerminatingGateway => name_is_free(state, kind, name, Kind::IngressGateway),
        _ => Ok(()),
    }
}

fn name_is_free(state: &State, kind: Kind, name: &str, other: Kind) -> Checked {
    let kind = kind.word();
    let other = other.word();
    ensure!(
        state.config_entry(other, name).is_none(),
        "cannot create a {kind:?} config entry with name {name:?}, a {other:?} config entry with that name already exists"
    );
    Ok(())
}

/// The stored entries that may contain a string. Searching is much cheaper than parsing them all.
fn mentioning<'a>(state: &'a State, kind: Kind, text: &str) -> impl Iterator<Item = &'a ConfigEntry> {
    let quoted = Value::from(text.to_lowercase()).to_string();
    let entries = state.config_entries_of(kind.word()).map(|entry| &**entry);
    entries.filter(move |entry| entry.body.to_lowercase().contains(&quoted))
}

/// Intentions that name a provider can't be written, but may be stored.
fn provider_is_unused(state: &State, name: &str) -> Checked {
    for entry in mentioning(state, Kind::Intentions, name) {
        ensure!(
            ServiceIntentions::from_api(&tree::stored(&entry.body)).jwt_providers().all(|used| used != name),
            "cannot delete jwt provider config entry referenced by an intention. Provider name: {name}, intention name: {}",
            entry.name
        );
    }
    Ok(())
}

struct Graph<'a> {
    entries: Lookup<'a>,
    chains: BTreeMap<String, Summary>,
    compiled_bytes: usize,
}

impl Graph<'_> {
    fn chain(&mut self, service: &str) -> Result<&Summary, InvalidEntry> {
        if !self.chains.contains_key(service) {
            let summary = chain::summarize(&mut self.entries, service)?;
            self.compiled_bytes += summary.bytes;
            ensure!(self.compiled_bytes <= COMPILED_BYTES_MAX, "too many large discovery chains depend on this entry");
            self.chains.insert(service.to_owned(), summary);
        }
        Ok(&self.chains[service])
    }

    fn everything(&mut self) -> Checked {
        let state = self.entries.state;
        for kind in Kind::ROUTING {
            for entry in state.config_entries_of(kind.word()) {
                self.chain(&entry.name)?;
            }
        }
        self.stored_listeners(&|_| true)?;
        mentioning(state, Kind::Intentions, "Permissions").try_for_each(|entry| self.permissions(&entry.name))
    }

    /// Checks a service, and those that send traffic to it.
    fn around(&mut self, service: &str) -> Checked {
        self.chain(service)?;
        let folded = service.to_lowercase();
        let mut affected = BTreeSet::from([folded.clone()]);
        for kind in Kind::ROUTING {
            for stored in mentioning(self.entries.state, kind, service) {
                let entry = Entry { kind, tree: tree::stored(&stored.body) };
                if entry.related_services().iter().any(|name| name.to_lowercase() == folded) {
                    self.chain(&stored.name)?;
                    affected.insert(stored.name.to_lowercase());
                }
            }
        }
        self.stored_listeners(&|name| affected.contains(&name.to_lowercase()))?;
        affected.iter().try_for_each(|name| self.permissions(name))
    }

    /// A service behind a TCP listener may change its protocol, or it could never be moved to HTTP.
    fn stored_listeners(&mut self, is_affected: &dyn Fn(&str) -> bool) -> Checked {
        mentioning(self.entries.state, Kind::IngressGateway, "Services").try_for_each(|gateway| {
            self.listeners(&IngressGateway::from_api(&tree::stored(&gateway.body)), is_affected, |chain| {
                !chain.is_routed
            })
        })
    }

    fn listeners(
        &mut self,
        gateway: &IngressGateway,
        is_affected: &dyn Fn(&str) -> bool,
        fits_tcp: fn(&Summary) -> bool,
    ) -> Checked {
        for listener in &gateway.listeners {
            let wanted = listener.protocol;
            let names = listener.services.iter().map(|service| service.name.as_str());
            for name in names.filter(|name| *name != WILDCARD && is_affected(name)) {
                let chain = self.chain(name)?;
                ensure!(
                    chain.protocol == wanted || (wanted == Protocol::Tcp && fits_tcp(chain)),
                    "service {name:?} has protocol \"{}\", which does not match defined listener protocol \"{wanted}\"",
                    chain.protocol
                );
            }
        }
        Ok(())
    }

    fn permissions(&mut self, destination: &str) -> Checked {
        let intentions = self.entries.get_or_default::<ServiceIntentions>(destination);
        if intentions.sources.iter().any(|source| !source.permissions.is_empty()) {
            let name = &intentions.name;
            let protocol = self.chain(name)?.protocol;
            ensure!(
                protocol.is_http(),
                "service {name:?} has protocol \"{protocol}\", which is incompatible with L7 intentions permissions"
            );
        }
        Ok(())
    }
}
