//! What is needed to find an answer: the zone, the catalog, what recursors said, and what was found so far.
//!
//! [`answer`](crate::answer) uses it to find what a name has, and [`follow`](crate::follow) to find where a name leads.

use std::collections::HashSet;
use std::net::IpAddr;

use domain::base::iana::Rcode;
use quorate_base::duration::GoDuration;
use quorate_node::Subject;
use quorate_state::{Node, Reach, Service, State, fold};

use crate::cache::Healthy;
use crate::catalog::{self, Found, Instance};
use crate::foreign::Foreign;
use crate::name::{Lookup, in_datacenter};
use crate::ports;
use crate::random::Shuffle;
use crate::record::{Data, Owner, Record};
use crate::remote::{Fetched, RemoteName, RemoteSubject};
use crate::source::Source;
use crate::zone::{Domain, Zone};

/// How many missing subjects are fetched per round. The rest wait for the next round.
const MISSING_MAX: usize = 32;

/// The longest time-to-live, RFC 2181.
const TTL_SECONDS_MAX: u64 = (1 << 31) - 1;

/// Where the chain of names in an answer ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum End {
    /// At what was asked for, or at a name that a recursor still has to be asked about.
    Somewhere,
    /// At a name in the zone without a record of the type.
    NoData,
    /// At a name in the zone that does not exist.
    NoName,
    /// Outside the zone; recursors gave this code.
    Outside(Rcode),
}

/// Finds answers.
pub(crate) struct Finder<'s, 'r> {
    pub(crate) zone: &'s Zone,
    /// The name of the zone that the question used.
    pub(crate) domain: &'s Domain,
    source: &'s dyn Source,
    /// What recursors said about names outside the zone.
    pub(crate) foreign: &'s Foreign,
    pub(crate) random: &'r mut Shuffle,
    /// The healthy instances of the requested service, if they are known already.
    pub(crate) known: Option<Healthy<'s>>,
    /// The most answers that are worth finding, since no message holds more.
    pub(crate) answers_max: usize,
    /// Names outside the zone that the answer leads to, and that no recursor was asked about yet.
    pub(crate) unresolved: Vec<&'s str>,
    /// What must be known before the answer is complete.
    pub(crate) missing: Vec<Subject>,
    /// The first prepared query that must run before the answer is complete.
    pub(crate) unexecuted: Option<Box<str>>,
    /// The first name that other datacenters must be asked about.
    pub(crate) unfetched: Option<Box<RemoteName>>,
    /// Where the next node, service or query is looked up, instead of the catalog.
    remote: Option<&'s Fetched>,
    /// The datacenters that did not answer.
    pub(crate) silent: &'s [Box<str>],
    /// Whether the answer has instances from a prepared query, whose order may depend on the client.
    pub(crate) is_for_client: bool,
    /// The foreign records in the answer, by owner, type and data. Each is written once (RFC 2181, 5).
    pub(crate) written: HashSet<(&'s [u8], u16, &'s [u8])>,
    /// Where the requested name leads, if it is an alias.
    pub(crate) end: End,
}

impl<'s, 'r> Finder<'s, 'r> {
    pub(crate) fn new(
        (zone, domain): (&'s Zone, &'s Domain),
        (source, foreign): (&'s dyn Source, &'s Foreign),
        random: &'r mut Shuffle,
        known: Option<Healthy<'s>>,
        answers_max: usize,
    ) -> Self {
        Self {
            zone,
            domain,
            source,
            foreign,
            random,
            known,
            answers_max,
            unresolved: Vec::new(),
            missing: Vec::new(),
            unexecuted: None,
            unfetched: None,
            remote: None,
            silent: &[],
            is_for_client: false,
            written: HashSet::new(),
            end: End::Somewhere,
        }
    }

    pub(crate) fn record(&self, owner: Owner<'s>, ttl: u32, data: Data<'s>) -> Record<'s> {
        Record { owner, ttl, data }
    }

    /// How long an answer about a node may be cached, in seconds.
    pub(crate) fn node_ttl(&self) -> u32 {
        self.zone.settings.node_ttl_seconds
    }

    /// Turns to a different datacenter for one look-up, which it returns.
    pub(crate) fn enter<'a>(&mut self, datacenter: &str, rest: &'a str) -> Lookup<'a> {
        let lookup = in_datacenter(rest);
        let subject = match lookup {
            Lookup::Node(name) => RemoteSubject::Node(name.into()),
            Lookup::Service { reach: Reach::Mesh, name, .. } => RemoteSubject::Mesh(name.into()),
            Lookup::Service { reach: Reach::Ingress, name, .. } => RemoteSubject::Ingress(name.into()),
            // It means nothing to the proxies of this datacenter.
            Lookup::Virtual(_) => return Lookup::Nothing,
            Lookup::Service { name, tag, .. } => RemoteSubject::Service(name.into(), tag.map(Box::from)),
            Lookup::Query(name) => RemoteSubject::Query(name.into()),
            _ => RemoteSubject::Datacenter,
        };
        let name = RemoteName { datacenter: datacenter.into(), subject };
        let Some(fetched) = self.source.remote(&name) else {
            self.unfetched.get_or_insert_with(|| name.into());
            return Lookup::Nothing;
        };
        self.silent = &fetched.missing;
        if fetched.node.is_none() && fetched.found.is_empty() {
            return if fetched.exists { Lookup::Parent } else { Lookup::Nothing };
        }
        self.remote = Some(fetched);
        lookup
    }

    /// The healthy instances of a service.
    pub(crate) fn in_service(
        &mut self,
        reach: Reach,
        name: &str,
        tag: Option<&str>,
        only_passing: bool,
    ) -> Vec<Instance<'s>> {
        if let Some(fetched) = self.remote.take() {
            let worst = catalog::worst_served(only_passing);
            return fetched.found.iter().flat_map(catalog::in_execution).filter(|it| it.status <= worst).collect();
        }
        if !self.source.shows_instances(reach, name) {
            return Vec::new();
        }
        let state = self
            .known_or(self.source.instances(reach, name).map(|(state, _)| state), || Subject::instances(reach, name));
        self.shown(state.map_or_else(Vec::new, |state| {
            let healthy = catalog::in_service(state, reach, name, tag, only_passing);
            healthy.map(|(node, service, status)| Instance { node, service, status, datacenter: None }).collect()
        }))
    }

    /// The instances that a service's name leads to: healthy, and with its tag and its port.
    pub(crate) fn at_port(
        &mut self,
        reach: Reach,
        name: &str,
        tag: Option<&str>,
        port: Option<&str>,
    ) -> Vec<Instance<'s>> {
        let mut instances = self.in_service(reach, name, tag, self.zone.settings.only_passing);
        instances.retain(|instance| ports::has(instance.service, port));
        instances
    }

    /// Those instances that the agent's token may read.
    pub(crate) fn shown(&self, mut instances: Vec<Instance<'s>>) -> Vec<Instance<'s>> {
        if self.source.permissions().is_some() {
            instances.retain(|instance| is_shown(self.source, instance));
        }
        instances
    }

    /// Those instances that the agent's token may read, drawn one at a time in random order.
    pub(crate) fn drawn(&mut self, all: &'s [Found]) -> impl Iterator<Item = Instance<'s>> + use<'s> {
        let source = self.source;
        let instances = self.random.positions(all.len()).map(move |at| Instance::from(&all[at]));
        instances.filter(move |instance| is_shown(source, instance))
    }

    /// Whether the agent's token may read a node.
    pub(crate) fn shows_node(&self, name: &str) -> bool {
        self.source.permissions().is_none_or(|permissions| permissions.sees_node(name))
    }

    /// Whether it may read an instance, which includes its node.
    pub(crate) fn shows_service(&self, service: &Service) -> bool {
        self.shows_node(&service.node)
            && self.source.permissions().is_none_or(|permissions| permissions.sees_service(&service.name))
    }

    /// The instances that a prepared query found, in its order, and how long they may be cached. `None` if there are
    /// none.
    pub(crate) fn in_query(&mut self, name: &str) -> Option<(Vec<Instance<'s>>, u32)> {
        let found = match (self.remote.take(), self.source.query(name)) {
            (Some(fetched), _) => fetched.found.first(),
            (None, Some(executed)) => executed.found.as_deref(),
            (None, None) => {
                self.unexecuted.get_or_insert_with(|| name.into());
                None
            }
        };
        let found = found.filter(|found| !found.instances.is_empty())?;
        self.is_for_client = true;
        let ttl = match GoDuration::parse(&found.dns_ttl) {
            Ok(ttl) => ttl.to_std().as_secs().min(TTL_SECONDS_MAX) as u32,
            Err(_) => self.zone.service_ttl(&fold(&found.service)),
        };
        Some((catalog::in_execution(found).collect(), ttl))
    }

    pub(crate) fn node_named(&mut self, name: &str) -> Option<&'s Node> {
        if let Some(fetched) = self.remote.take() {
            return fetched.node.as_deref();
        }
        let state = self.known_or(self.source.node(name), || Subject::node(name));
        state?.node(name).filter(|node| self.shows_node(&node.name)).map(|node| &**node)
    }

    /// The virtual IP of a service.
    pub(crate) fn virtual_ip(&mut self, name: &str) -> Option<IpAddr> {
        let found = self.known_or(self.source.virtual_ip(name), || Subject::virtual_ip(name))?.virtual_ip(name)?;
        self.source.permissions().is_none_or(|it| it.sees_service(&found.service)).then_some(found.address)
    }

    /// A state that has the nodes and services at an address.
    pub(crate) fn at(&mut self, address: IpAddr) -> Option<&'s State> {
        self.known_or(self.source.address(address), || Subject::Address(address))
    }

    /// Notes that something is not known.
    fn known_or(&mut self, state: Option<&'s State>, subject: impl FnOnce() -> Subject) -> Option<&'s State> {
        if state.is_none() && self.missing.len() < MISSING_MAX {
            let subject = subject();
            if !self.missing.contains(&subject) {
                self.missing.push(subject);
            }
        }
        state
    }
}

/// Whether the agent's token may read an instance and its node.
fn is_shown(source: &dyn Source, instance: &Instance<'_>) -> bool {
    let Instance { node, service, .. } = instance;
    source
        .permissions()
        .is_none_or(|it| it.sees_node(&node.name) && it.sees_node(&service.node) && it.sees_service(&service.name))
}
