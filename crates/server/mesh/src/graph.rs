//! Checks that a write fits the other entries.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use quorate_state::State;
use serde_json::Value;

use crate::chain::{self, Summary};
use crate::context::{Checked, ensure, none_of};
use crate::entry::{is_http, jwt_providers, related_services};
use crate::kinds::Kind;
use crate::lookup::Lookup;
use crate::tree::{Tree, WILDCARD};

/// The total size of the chains that one write may have to compile: enough for tens of thousands of ordinary ones.
const COMPILED_BYTES_MAX: usize = 128 << 20;

/// Checks the new content of an entry, which is null if the entry is deleted.
pub(crate) fn check(state: &State, kind: Kind, name: &str, new: &Value) -> Checked {
    let mut graph = Graph { entries: Lookup::new(state), chains: BTreeMap::new(), compiled_bytes: 0 };
    if new.text("MutualTLSMode") == "permissive" && graph.entries.get(kind, name).text("MutualTLSMode") != "permissive"
    {
        ensure!(
            graph.entries.get(Kind::Mesh, Kind::Mesh.word()).has("AllowEnablingPermissiveMutualTLS"),
            "cannot set MutualTLSMode=permissive because AllowEnablingPermissiveMutualTLS=false in the mesh config entry"
        );
    }
    graph.entries.assume(kind, name, new.clone());
    match kind {
        Kind::ProxyDefaults => graph.everything(),
        Kind::ServiceDefaults | Kind::Router | Kind::Splitter | Kind::Resolver => graph.around(name),
        Kind::JwtProvider if new.is_null() => graph.provider_is_unused(name),
        _ if new.is_null() => Ok(()),
        Kind::Intentions => graph.providers_exist(new).and_then(|()| graph.permissions(new)),
        Kind::IngressGateway => {
            name_is_free(state, kind, name, Kind::TerminatingGateway)?;
            graph.listeners(new, &|_| true, |_| false)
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

struct Graph<'a> {
    entries: Lookup<'a>,
    chains: BTreeMap<String, Summary>,
    compiled_bytes: usize,
}

impl Graph<'_> {
    /// The stored entries that may contain a string. Searching is much cheaper than parsing them all.
    fn mentioning(&mut self, kind: Kind, text: &str) -> Vec<Rc<Value>> {
        let quoted = Value::from(text.to_lowercase()).to_string();
        let state = self.entries.state;
        let found = state.config_entries_of(kind.word()).filter(|entry| entry.body.to_lowercase().contains(&quoted));
        found.map(|entry| self.entries.get(kind, &entry.name)).collect()
    }

    fn chain(&mut self, service: &str) -> Result<&Summary, String> {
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
        self.mentioning(Kind::Intentions, "Permissions").iter().try_for_each(|entry| self.permissions(entry))
    }

    /// Checks a service, and those that send traffic to it.
    fn around(&mut self, service: &str) -> Checked {
        self.chain(service)?;
        let folded = service.to_lowercase();
        let mut affected = BTreeSet::from([folded.clone()]);
        for kind in Kind::ROUTING {
            for entry in self.mentioning(kind, service) {
                if related_services(&entry).iter().any(|name| name.to_lowercase() == folded) {
                    self.chain(entry.text("Name"))?;
                    affected.insert(entry.text("Name").to_lowercase());
                }
            }
        }
        self.stored_listeners(&|name| affected.contains(&name.to_lowercase()))?;
        for name in &affected {
            let intentions = self.entries.get(Kind::Intentions, name);
            self.permissions(&intentions)?;
        }
        Ok(())
    }

    /// A service behind a TCP listener may change its protocol, or it could never be moved to HTTP.
    fn stored_listeners(&mut self, is_affected: &dyn Fn(&str) -> bool) -> Checked {
        let gateways = self.mentioning(Kind::IngressGateway, "Services");
        gateways.iter().try_for_each(|gateway| self.listeners(gateway, is_affected, |chain| !chain.is_routed))
    }

    fn listeners(
        &mut self,
        gateway: &Value,
        is_affected: &dyn Fn(&str) -> bool,
        fits_tcp: fn(&Summary) -> bool,
    ) -> Checked {
        for listener in gateway.items("Listeners") {
            let wanted = listener.text("Protocol");
            let names = listener.items("Services").iter().map(|service| service.text("Name"));
            for name in names.filter(|name| *name != WILDCARD && is_affected(name)) {
                let chain = self.chain(name)?;
                ensure!(
                    chain.protocol == wanted || (wanted == "tcp" && fits_tcp(chain)),
                    "service {name:?} has protocol {:?}, which does not match defined listener protocol {wanted:?}",
                    chain.protocol
                );
            }
        }
        Ok(())
    }

    fn permissions(&mut self, intentions: &Value) -> Checked {
        if intentions.items("Sources").iter().any(|source| source.has("Permissions")) {
            let name = intentions.text("Name");
            let protocol = &self.chain(name)?.protocol;
            ensure!(
                is_http(protocol),
                "service {name:?} has protocol {protocol:?}, which is incompatible with L7 intentions permissions"
            );
        }
        Ok(())
    }

    fn providers_exist(&mut self, intentions: &Value) -> Checked {
        let mut missing = Vec::new();
        for name in jwt_providers(intentions) {
            if self.entries.get(Kind::JwtProvider, name).text("Name") != name {
                missing.push(format!("Referenced JWT Provider does not exist. Provider Name: {name}"));
            }
        }
        none_of(&missing)
    }

    fn provider_is_unused(&mut self, name: &str) -> Checked {
        for intentions in self.mentioning(Kind::Intentions, name) {
            ensure!(
                !jwt_providers(&intentions).contains(&name),
                "cannot delete jwt provider config entry referenced by an intention. Provider name: {name}, intention name: {}",
                intentions.text("Name")
            );
        }
        Ok(())
    }
}
