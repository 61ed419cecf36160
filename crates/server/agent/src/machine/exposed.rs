//! Checks that go through a proxy with `Expose.Checks`. The proxy opens a plain listener for each HTTP and gRPC check of
//! its service, and the agent's runs connect there.
//!
//! Nothing is stored. A check's port follows from its id, so it is the same after a restart: iptables rules may name it.
//! If that port is taken, the check gets the next free one, and keeps that until the agent stops.
//!
//! A check that uses TLS is not exposed, because the listener is plain. Like one that finds no free port, it runs directly.

use std::ops::RangeInclusive;

use quorate_api::Kept;
use quorate_api::proxy::ConnectProxy;

use super::*;
use crate::definition::Check;
use crate::url::{self, Url};

const GRPC_HEALTH_PATH: &str = "/grpc.health.v1.Health/Check";

/// A check that a proxy opens a listener for.
#[derive(Clone, Debug, PartialEq)]
pub struct ExposedCheck {
    /// The path that the check requests, escaped as it is sent, without the query.
    pub path: String,
    /// `http` or `http2`.
    pub protocol: &'static str,
    /// The service's port for that path.
    pub local_port: u16,
    pub listener_port: u16,
}

#[derive(Default)]
pub(super) struct Exposed {
    /// The proxies that expose checks or paths.
    proxies: BTreeMap<Id, Exposer>,
    /// The exposed checks, each with its proxy.
    checks: BTreeMap<Id, (Id, ExposedCheck)>,
    /// How many checks found no free port.
    portless: usize,
    /// Whether `checks` must be derived again.
    is_stale: bool,
}

struct Exposer {
    /// The id of the service whose checks it exposes.
    destination: Option<Id>,
    /// Where its listeners are reached; empty for loopback.
    host: String,
    /// The ports of its `Expose.Paths`, which no check may have.
    path_ports: Vec<u16>,
}

impl Exposer {
    fn of(service: &Service) -> Option<Self> {
        service.proxy_destination()?;
        let proxy = Kept::<ConnectProxy>::from_text(service.proxy.json()).part().ok()?;
        let destination = proxy.expose.checks.then(|| Id::from(&*proxy.destination_service_id));
        let path_ports = Vec::from_iter(proxy.expose.paths.iter().filter_map(|it| it.listener_port.try_into().ok()));
        let bound = proxy
            .config
            .get("bind_address")
            .and_then(|it| it.as_str())
            .filter(|it| !["", "0.0.0.0", "::"].contains(it));
        let host = bound.filter(|_| service.address.is_empty()).unwrap_or(&service.address).to_owned();
        (destination.is_some() || !path_ports.is_empty()).then_some(Self { destination, host, path_ports })
    }
}

impl Exposed {
    fn has_destination(&self, service_id: &str) -> bool {
        self.proxies.values().any(|proxy| proxy.destination.as_deref() == Some(service_id))
    }

    /// Notes that a check was added, replaced or removed.
    pub(super) fn check_changed(&mut self, check: &CheckDefinition) {
        self.is_stale |= self.checks.contains_key(&*check.id) || self.has_destination(&check.service_id);
    }

    /// Notes what a service is now; `None` if it was removed.
    pub(super) fn service_changed(&mut self, id: &Id, service: Option<&Service>) {
        self.is_stale |= self.proxies.remove(id).is_some() || self.has_destination(id);
        if let Some(proxy) = service.and_then(Exposer::of) {
            self.proxies.insert(id.clone(), proxy);
            self.is_stale = true;
        }
    }
}

impl Machine {
    /// The checks that a proxy must open listeners for, in the order of their ids.
    pub fn exposed_checks(&self, proxy_id: &str) -> Vec<ExposedCheck> {
        let own = self.exposed.checks.values().filter(|(proxy, _)| **proxy == *proxy_id);
        own.map(|(_, check)| check.clone()).collect()
    }

    /// Brings the exposed checks up to date with the services and checks.
    pub(super) fn expose_checks(&mut self) {
        if !std::mem::take(&mut self.exposed.is_stale) {
            return;
        }
        let mut checks = self.checks_to_expose();
        let wanted = checks.len();
        self.assign_ports(&mut checks);
        let portless = wanted - checks.len();
        if portless > std::mem::replace(&mut self.exposed.portless, portless) {
            tracing::warn!(
                checks = portless,
                "checks bypass their proxies: gRPC is off, or no port from ports.expose_min_port to ports.expose_max_port is free"
            );
        }
        let before = std::mem::replace(&mut self.exposed.checks, checks);
        if before != self.exposed.checks {
            self.emit(Effect::ServicesChanged);
        }
        for id in Vec::from_iter(before.keys().chain(self.exposed.checks.keys()).cloned()) {
            let port = self.exposed.checks.get(&id).map(|(_, check)| check.listener_port);
            if let Some(entry) = self.checks.get_mut(&id).filter(|entry| entry.exposed_port != port) {
                entry.exposed_port = port;
                self.check_is_dirty(&id);
            }
        }
    }

    /// The checks that should be exposed, still without ports. If a service has several proxies, the first exposes them.
    fn checks_to_expose(&self) -> BTreeMap<Id, (Id, ExposedCheck)> {
        let mut checks = BTreeMap::new();
        for (proxy_id, proxy) in &self.exposed.proxies {
            let Some(destination) = proxy.destination.as_ref().and_then(|id| self.services.get(id)) else { continue };
            // ACLs were checked for the name. With the id alone, a proxy could answer the checks of any service.
            let name = self.services.get(proxy_id).and_then(|entry| entry.service.proxy_destination());
            if name.as_ref() != Some(&destination.service.name) {
                continue;
            }
            for CheckEntry { definition, .. } in self.checks_of(&destination.service.id) {
                if let Some(check) = exposable(&definition.check) {
                    checks.entry(Id::from(&*definition.id)).or_insert((proxy_id.clone(), check));
                }
            }
        }
        checks
    }

    /// Gives each check its port, and removes those for which none is left.
    fn assign_ports(&self, checks: &mut BTreeMap<Id, (Id, ExposedCheck)>) {
        let Some(range) = &self.settings.mesh.expose_ports else { return checks.clear() };
        let mut taken = BTreeSet::from_iter(self.exposed.proxies.values().flat_map(|it| &it.path_ports).copied());
        // New ones choose last. The others give way only to their own proxy, since iptables rules may name their ports.
        let mut ports = BTreeMap::new();
        for (id, (_, check)) in &self.exposed.checks {
            let proxy = checks.get(id).and_then(|(proxy, _)| self.exposed.proxies.get(proxy));
            if proxy.is_some_and(|proxy| !proxy.path_ports.contains(&check.listener_port)) {
                taken.insert(check.listener_port);
                ports.insert(id, check.listener_port);
            }
        }
        checks.retain(|id, (_, check)| {
            let port = ports.get(id).copied().or_else(|| ports_for(id, range).find(|port| taken.insert(*port)));
            check.listener_port = port.unwrap_or_default();
            port.is_some()
        });
    }

    /// What a run of a check does: an exposed one connects to its proxy.
    pub(super) fn as_run(&self, definition: Arc<CheckDefinition>) -> Arc<CheckDefinition> {
        let Some((proxy, exposed)) = self.exposed.checks.get(&*definition.id) else { return definition };
        let port = exposed.listener_port;
        let address = match self.exposed.proxies.get(proxy).map_or("", |proxy| &proxy.host) {
            "" => format!("127.0.0.1:{port}"),
            host if host.contains(':') && !host.starts_with('[') => format!("[{host}]:{port}"),
            host => format!("{host}:{port}"),
        };
        let mut definition = Arc::unwrap_or_clone(definition);
        if let Check::Http(http) = &mut definition.check {
            http.url = url::with_address(&http.url, &address);
        } else if let Check::Grpc(grpc) = &mut definition.check {
            grpc.endpoint.replace_range(..grpc.address().len(), &address);
        }
        Arc::new(definition)
    }
}

/// What a proxy needs to know of a check, except for the listener's port. `None` if it can't be exposed.
fn exposable(check: &Check) -> Option<ExposedCheck> {
    let (path, protocol, address) = match check {
        Check::Http(http) => {
            let url = Url::parse(&http.url).ok().filter(|url| url.scheme == "http" && !url.host.is_empty())?;
            (url.target().split('?').next()?.to_owned(), "http", url.address(80))
        }
        Check::Grpc(grpc) if grpc.tls.is_none() => (GRPC_HEALTH_PATH.to_owned(), "http2", grpc.address().to_owned()),
        _ => return None,
    };
    let local_port = address.rsplit_once(':')?.1.parse().ok()?;
    Some(ExposedCheck { path, protocol, local_port, listener_port: 0 })
}

/// All ports of a range, starting with the check's own. The hash is FNV-1a; changing it would move ports in an upgrade.
fn ports_for(check_id: &str, range: &RangeInclusive<u16>) -> impl Iterator<Item = u16> {
    let hash = check_id.bytes().fold(0x811c_9dc5_u32, |hash, byte| (hash ^ u32::from(byte)).wrapping_mul(0x0100_0193));
    let skipped = hash as usize % range.len().max(1);
    range.clone().skip(skipped).chain(range.clone().take(skipped))
}

#[cfg(test)]
mod tests {
    use quorate_api::go_json;

    use super::*;

    const WEB: &str = r#"{"Name":"web","Checks":[
        {"CheckID":"a","HTTP":"http://user:secret@localhost:8080/is up?full","Interval":"1s"},
        {"CheckID":"b","GRPC":"localhost:9090/shop","Interval":"1s"},
        {"CheckID":"c","HTTP":"https://localhost:8443/","Interval":"1s"},
        {"CheckID":"d","TCP":"localhost:8080","Interval":"1s"}]}"#;
    const EXPOSING: &str = r#""DestinationServiceName":"web","Expose":{"Checks":true}"#;

    fn machine(ports: RangeInclusive<u16>) -> Machine {
        let mut settings = Settings::default();
        settings.mesh.expose_ports = Some(ports);
        Machine::new(Arc::new(settings), 1)
    }

    fn effects(machine: &mut Machine) -> Vec<Effect> {
        machine.start_runs(0);
        std::iter::from_fn(|| machine.take_effect()).collect()
    }

    fn register(machine: &mut Machine, json: &str) -> Vec<Effect> {
        let body: quorate_api::ServiceDefinition = go_json::from_slice(json.as_bytes()).unwrap();
        machine.register_service(0, body.try_into().unwrap(), Source::Api, true).unwrap();
        effects(machine)
    }

    fn proxy(fields: &str) -> String {
        let proxy = format!(r#"{{"DestinationServiceID":"web",{fields}}}"#);
        format!(r#"{{"Name":"p","Kind":"connect-proxy","Address":"fd00::1","Port":1,"Proxy":{proxy}}}"#)
    }

    fn ports(machine: &Machine) -> Vec<Option<u16>> {
        machine.checks().values().map(|entry| entry.exposed_port).collect()
    }

    /// Where the next runs of the HTTP and gRPC checks go.
    fn targets(machine: &mut Machine) -> BTreeSet<String> {
        machine.handle_timeout(1_000);
        let target = |effect| match effect {
            Effect::Run { check, .. } => match &check.check {
                Check::Http(http) => Some(http.url.clone()),
                Check::Grpc(grpc) => Some(grpc.endpoint.clone()),
                _ => None,
            },
            _ => None,
        };
        effects(machine).into_iter().filter_map(target).collect()
    }

    #[test]
    fn checks_go_through_the_proxy_whichever_is_registered_first() {
        let proxy = proxy(EXPOSING);
        for order in [[WEB, &proxy], [&proxy, WEB]] {
            let mut machine = machine(21_500..=21_755);
            for json in order {
                register(&mut machine, json);
            }
            let http =
                ExposedCheck { path: "/is%20up".into(), protocol: "http", local_port: 8080, listener_port: 21_544 };
            let grpc = ExposedCheck {
                path: GRPC_HEALTH_PATH.into(),
                protocol: "http2",
                local_port: 9090,
                listener_port: 21_729,
            };
            assert_eq!(machine.exposed_checks("p"), [http, grpc]);
            assert_eq!(ports(&machine), [Some(21_544), Some(21_729), None, None]);
            assert_eq!(
                Vec::from_iter(targets(&mut machine)),
                ["[fd00::1]:21729/shop", "http://user:secret@[fd00::1]:21544/is up?full", "https://localhost:8443/"]
            );
        }
    }

    #[test]
    fn a_changed_check_keeps_its_port_and_is_announced() {
        let mut machine = machine(100..=100);
        register(&mut machine, &proxy(EXPOSING));
        register(&mut machine, r#"{"Name":"web","Check":{"CheckID":"b","HTTP":"http://x:1/old","Interval":"1s"}}"#);
        let changed = r#"{"Name":"web","Checks":[
            {"CheckID":"a","HTTP":"http://x:1/","Interval":"1s"},{"CheckID":"b","HTTP":"http://x","Interval":"1s"}]}"#;
        assert!(register(&mut machine, changed).contains(&Effect::ServicesChanged));
        let exposed = ExposedCheck { path: "/".into(), protocol: "http", local_port: 80, listener_port: 100 };
        assert_eq!(machine.exposed_checks("p"), [exposed]);
        assert_eq!(ports(&machine), [None, Some(100)]);
        assert!(!register(&mut machine, changed).contains(&Effect::ServicesChanged));

        machine.deregister_check(0, "b").unwrap();
        assert!(effects(&mut machine).contains(&Effect::ServicesChanged));
        assert_eq!(ports(&machine), [Some(100)]);
    }

    #[test]
    fn central_defaults_turn_it_on_and_off() {
        let mut machine = machine(21_500..=21_755);
        register(&mut machine, WEB);
        register(&mut machine, &proxy(r#""DestinationServiceName":"web""#));
        let (run, _) = machine.awaited_defaults("p").unwrap();
        for (defaults, port) in [(r#"{"Global":{"Expose":{"Checks":true}}}"#, Some(21_544)), ("{}", None)] {
            machine.set_defaults(run, "p", defaults.into());
            effects(&mut machine);
            assert_eq!(ports(&machine)[0], port);
        }
    }

    #[test]
    fn checks_run_directly_once_the_proxy_is_gone() {
        let mut machine = machine(21_500..=21_755);
        register(&mut machine, WEB);
        register(&mut machine, &proxy(EXPOSING));
        machine.deregister_service(0, "p").unwrap();
        assert!(targets(&mut machine).contains("localhost:9090/shop"));
        assert_eq!(ports(&machine), [None; 4]);
        assert_eq!(machine.exposed_checks("p"), []);
    }

    #[test]
    fn a_check_gives_way_to_an_exposed_path() {
        let mut machine = machine(21_500..=21_755);
        register(&mut machine, WEB);
        register(&mut machine, &proxy(EXPOSING));
        let path = r#"true,"Paths":[{"Path":"/metrics","ListenerPort":21544}]"#;
        register(&mut machine, &proxy(&EXPOSING.replace("true", path)));
        assert_eq!(ports(&machine)[..2], [Some(21_545), Some(21_729)]);
    }

    #[test]
    fn the_proxy_of_a_different_service_gets_no_checks() {
        let mut machine = machine(21_500..=21_755);
        register(&mut machine, WEB);
        register(&mut machine, &proxy(&EXPOSING.replace("web", "other")));
        assert_eq!(ports(&machine), [None; 4]);
    }
}
