//! What the agent adds to the registration of a proxy: the central defaults of its destination, and a sidecar's port. A
//! gateway is its own destination.
//!
//! Both are stored, so that a proxy is configured as before when its agent restarts, even if no server can be reached.

use quorate_mesh::parts;

use super::*;

/// What is stored about a proxy, besides its registration. The default is not stored.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ProxyState {
    /// Its port, if it was registered as a sidecar.
    pub sidecar_port: Option<i64>,
    /// Its `Proxy` part as registered, and with the defaults merged in. `None` if the defaults change nothing.
    pub merge: Option<(String, String)>,
}

/// Which defaults apply to a proxy, and who asks for them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DefaultsQuery {
    /// The service behind the proxy, or the name of the gateway.
    pub destination: String,
    /// The services that the proxy connects to.
    pub upstreams: Vec<String>,
    /// The token that the proxy was registered with.
    pub token: Secret,
    /// Where it was registered.
    pub source: Source,
}

#[derive(Default)]
pub(super) struct Proxy {
    state: ProxyState,
    /// The run that follows its defaults.
    following: Option<(u64, DefaultsQuery)>,
    /// Whether that run has had an answer.
    is_answered: bool,
    /// The last answer for its destination.
    defaults: Option<Arc<str>>,
}

impl Machine {
    /// Takes what was stored about a proxy, before the proxy is registered again.
    pub fn restore_proxy(&mut self, id: &str, state: ProxyState) {
        // After a different agent, the sidecars of files wait for their ports in the catalog.
        self.has_mesh |= state.sidecar_port.is_some() && !self.awaits_catalog();
        self.proxies.insert(id.into(), Proxy { state, ..Proxy::default() });
    }

    /// Forgets restored proxies that were not registered again.
    pub fn forget_unused_proxies(&mut self) {
        let unused: Vec<Id> = self.proxies.keys().filter(|id| !self.services.contains_key(*id)).cloned().collect();
        unused.iter().for_each(|id| self.remove_proxy(id));
    }

    /// The port of a service, if it was registered as a sidecar.
    pub fn sidecar_port(&self, id: &str) -> Option<i64> {
        self.proxies.get(id)?.state.sidecar_port
    }

    /// The run that follows the defaults of a proxy, while it has had no answer.
    pub fn awaited_defaults(&self, id: &str) -> Option<(u64, DefaultsQuery)> {
        self.proxies.get(id).filter(|proxy| !proxy.is_answered)?.following.clone()
    }

    /// Takes the defaults that a run has found for a proxy.
    pub fn set_defaults(&mut self, run: u64, id: &str, defaults: Arc<str>) {
        let (Some(proxy), Some(entry)) = (self.proxies.get_mut(id), self.services.get_mut(id)) else { return };
        if proxy.following.as_ref().is_none_or(|(current, _)| *current != run) {
            return;
        }
        let own = proxy.state.merge.as_ref().map_or(entry.service.proxy.stored(), |(own, _)| own).to_owned();
        let state = ProxyState { merge: merge(&defaults, &own), ..proxy.state };
        proxy.defaults = Some(defaults);
        proxy.is_answered = true;
        if state != proxy.state {
            entry.service.proxy = parts::read(state.merge.as_ref().map_or(own, |(_, merged)| merged.clone()));
            let id = Id::from(id);
            self.exposed.service_changed(&id, Some(&entry.service));
            self.set_proxy_state(&id, state);
            self.service_is_dirty(&id);
            self.emit(Effect::ServicesChanged);
        }
    }

    /// Merges the known defaults into a service that is being registered, and follows them from now on.
    pub(super) fn put_proxy(&mut self, id: &Id, definition: &mut ServiceDefinition, source: Source) {
        let ServiceDefinition { service, token, is_sidecar, .. } = definition;
        let destination = defaults_name(service).filter(|_| self.settings.mesh.merges_defaults);
        if destination.is_none() && !*is_sidecar {
            return self.remove_proxy(id);
        }
        self.follow_defaults(
            id,
            destination.map(|destination| DefaultsQuery {
                destination,
                upstreams: service.proxy.get().map(|proxy| proxy.upstreams.clone()).unwrap_or_default(),
                token: token.clone(),
                source,
            }),
        );
        let proxy = self.proxies.entry(id.clone()).or_default();
        let merge = match &proxy.defaults {
            Some(defaults) => merge(defaults, service.proxy.stored()),
            None => {
                proxy.state.merge.clone().filter(|(own, _)| proxy.following.is_some() && own == service.proxy.stored())
            }
        };
        if let Some((_, merged)) = &merge {
            service.proxy = parts::read(merged.as_str());
        }
        self.set_proxy_state(id, ProxyState { sidecar_port: is_sidecar.then_some(service.port), merge });
    }

    pub(super) fn remove_proxy(&mut self, id: &Id) {
        if self.proxies.contains_key(id) {
            self.follow_defaults(id, None);
            self.set_proxy_state(id, ProxyState::default());
            self.proxies.remove(id);
        }
    }

    fn follow_defaults(&mut self, id: &Id, query: Option<DefaultsQuery>) {
        let proxy = self.proxies.entry(id.clone()).or_default();
        if proxy.following.as_ref().map(|(_, query)| query) == query.as_ref() {
            return;
        }
        // With other upstreams, the old defaults are better than none until the servers answer.
        let destination = proxy.following.as_ref().map(|(_, old)| &old.destination);
        if destination != query.as_ref().map(|new| &new.destination) {
            proxy.defaults = None;
        }
        proxy.is_answered = false;
        self.effects.extend(proxy.following.take().map(|(run, _)| Effect::Cancel { run }));
        if let Some(query) = query {
            self.runs_started += 1;
            proxy.following = Some((self.runs_started, query.clone()));
            self.effects.push_back(Effect::FollowDefaults { run: self.runs_started, proxy: id.clone(), query });
        }
    }

    fn set_proxy_state(&mut self, id: &Id, state: ProxyState) {
        let Some(proxy) = self.proxies.get_mut(id).filter(|proxy| proxy.state != state) else { return };
        proxy.state = state.clone();
        self.emit(match state == ProxyState::default() {
            true => Effect::Forget(StoreKey::Proxy(id.clone())),
            false => Effect::KeepProxy(id.clone(), state),
        });
    }
}

/// The name whose defaults a service gets, if it is a proxy or a gateway.
fn defaults_name(service: &Service) -> Option<String> {
    let is_gateway = matches!(&*service.kind, "mesh-gateway" | "ingress-gateway" | "terminating-gateway");
    if is_gateway { Some(service.name.clone()) } else { service.proxy_destination() }
}

fn merge(defaults: &str, own: &str) -> Option<(String, String)> {
    // A gateway needs no `Proxy` of its own.
    let given = if own.is_empty() { "{}" } else { own };
    let merged = quorate_mesh::merge_defaults(defaults, given);
    (merged != given).then(|| (own.to_owned(), merged))
}
