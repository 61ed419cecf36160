//! The path of a packet through the shell: answered immediately from the published state, or later if it has to wait.
//!
//! Packets that have to wait (for a recursor, for the leader if `allow_stale` is off, or for what a client agent does
//! not know yet) are answered by tasks of the DNS runtime. The number of those is limited ([`Waits`]); past the limit,
//! the client gets SERVFAIL.

use std::net::IpAddr;
use std::pin::pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use arc_swap::ArcSwap;
use quorate_base::Host;
use quorate_base::metrics::Registry;
use quorate_base::panics::{OrAbort as _, Panicked, contain, contain_call};
use quorate_node::{AgentToken, Handle, View};
use quorate_protocol::{Caller, Consistency, Execute, Refusal, calls};

use crate::fetch::fetch;
use crate::foreign::Foreign;
use crate::health::Health;
use crate::limits::Permit;
use crate::measure::Metrics;
use crate::random::Shuffle;
use crate::recursor::{RecursorTransport, Recursors};
use crate::remote::{ALL, Fetched, RemoteName, translate_instances};
use crate::respond::{self, Asked, Outcome, Responder, Transport};
use crate::source::{Executed, WithQueries};
use crate::waits::Waits;
use crate::zone::Zone;

/// The age from which an answer counts as stale in the metrics. The value is Consul's.
const STALE: Duration = Duration::from_secs(5);
/// How many names outside the zone may be resolved through recursors for one answer.
const OUTSIDE_NAMES_MAX: usize = 8;
/// How many times an answer may lead to further names outside the zone.
const OUTSIDE_ROUNDS_MAX: usize = 3;
/// How many times an answer may lead to further names of any kind. A client agent has to ask a server each time.
const ROUNDS_MAX: usize = 8;

/// What all threads and tasks share. Cheap to clone.
#[derive(Clone)]
pub(crate) struct Service(Arc<Inner>);

struct Inner {
    /// The current zone. Queries read it without a lock, and each is answered from one zone throughout.
    zone: ArcSwap<Zone>,
    node: Handle,
    host: Host,
    metrics: Metrics,
    waits: Waits,
    /// Which recursors answer.
    health: Health,
    /// Answers questions that waited, one at a time and on one thread.
    late: Mutex<Option<Responder>>,
    is_stopping: AtomicBool,
}

impl Inner {
    /// DNS queries carry no token, so all of them are asked with the agent's.
    fn caller(&self) -> Caller {
        self.node.acl().tokens().for_use(AgentToken::Dns)
    }
}

/// What one thread keeps between packets.
pub(crate) struct Worker {
    service: Service,
    responder: Responder,
    /// Used while nothing is known about names outside the zone.
    nothing: Foreign,
}

/// What happened to a packet.
pub(crate) enum Handled {
    /// The answer is written.
    Answered(Asked),
    Ignored,
    Later(Wait),
}

/// A packet that waits. Dropping this frees its place.
pub(crate) struct Wait {
    /// The zone when the packet arrived. It is answered from this one even if the zone changes.
    zone: Zone,
    outcome: Option<Outcome>,
    client: IpAddr,
    _place: Permit,
}

impl Service {
    pub(crate) fn new(zone: Zone, node: Handle, host: Host, registry: &Registry, sockets_max: usize) -> Self {
        let metrics = Metrics::new(registry, &zone.settings.node_name);
        Self(Arc::new(Inner {
            zone: ArcSwap::from_pointee(zone),
            node,
            host,
            metrics,
            waits: Waits::new(sockets_max),
            health: Health::default(),
            late: Mutex::default(),
            is_stopping: AtomicBool::new(false),
        }))
    }

    /// Answers all further questions from a different zone.
    pub(crate) fn set_zone(&self, zone: Zone) {
        self.0.zone.store(Arc::new(zone));
    }

    pub(crate) fn host(&self) -> &Host {
        &self.0.host
    }

    pub(crate) fn metrics(&self) -> &Metrics {
        &self.0.metrics
    }

    /// Stops all threads soon.
    pub(crate) fn stop(&self) {
        self.0.is_stopping.store(true, Ordering::Relaxed);
    }

    pub(crate) fn is_stopping(&self) -> bool {
        self.0.is_stopping.load(Ordering::Relaxed)
    }

    /// What a thread needs to answer packets.
    pub(crate) fn worker(&self) -> Worker {
        let responder = Responder::new(Zone::clone(&self.0.zone.load()), Shuffle::new(self.0.host.random.number()));
        Worker { service: self.clone(), responder, nothing: Foreign::default() }
    }
}

impl Worker {
    /// Answers a client's packet into `out`, if that is possible immediately.
    pub(crate) fn handle(&mut self, packet: &[u8], transport: Transport, client: IpAddr, out: &mut Vec<u8>) -> Handled {
        contain_call(|| self.respond(packet, transport, client, out)).unwrap_or_else(|Panicked| {
            // The panic may have left the responder's cache half changed.
            *self = self.service.worker();
            let failure = contain_call(|| respond::respond_failure(self.responder.zone(), packet, transport, out));
            if failure.is_err() || out.is_empty() { Handled::Ignored } else { Handled::Answered(Asked::Nothing) }
        })
    }

    fn respond(&mut self, packet: &[u8], transport: Transport, client: IpAddr, out: &mut Vec<u8>) -> Handled {
        self.follow_zone();
        let outcome = if let Some(state) = self.view() {
            let mut outcome = self.responder.respond(&state, packet, transport, &self.nothing, out);
            if let Outcome::Execute(execute) = &outcome
                && let Some(executed) = self.service.execute_now(&state, execute, client)
            {
                let source = WithQueries(&state, &[executed], &[]);
                outcome = self.responder.respond(&source, packet, transport, &self.nothing, out);
            }
            if let Outcome::Fetch(name) = &outcome
                && *name.datacenter != *ALL
                && self.service.0.node.lacks_datacenter(&name.datacenter)
            {
                let source = WithQueries(&state, &[], &[(RemoteName::clone(name), Fetched::default())]);
                outcome = self.responder.respond(&source, packet, transport, &self.nothing, out);
            }
            match outcome {
                Outcome::Answered(asked) => return Handled::Answered(asked),
                Outcome::Ignored => return Handled::Ignored,
                outcome => Some(outcome),
            }
        } else {
            None
        };
        let inner = &*self.service.0;
        let zone = self.responder.zone();
        let place = match outcome {
            Some(Outcome::Forward) => inner.waits.outside.take(client),
            Some(Outcome::Execute(_)) => inner.waits.queries.take(client),
            Some(Outcome::Fetch(_)) => inner.waits.remote.take(client),
            _ => inner.waits.zone.take(client),
        };
        match place {
            Some(place) => Handled::Later(Wait { zone: zone.clone(), outcome, client, _place: place }),
            None => {
                inner.metrics.refused_waits.increment();
                respond::respond_failure(zone, packet, transport, out);
                if out.is_empty() { Handled::Ignored } else { Handled::Answered(Asked::Nothing) }
            }
        }
    }

    /// Switches to the current zone.
    fn follow_zone(&mut self) {
        let current = self.service.0.zone.load();
        if !current.is(self.responder.zone()) {
            self.responder.set_zone(Zone::clone(&current));
        }
    }

    /// The state to answer from; `None` if that takes a wait.
    fn view(&self) -> Option<View> {
        let inner = &*self.service.0;
        let settings = &self.responder.zone().settings;
        if !settings.allow_stale {
            return inner.node.reads().view_now(&inner.caller(), Consistency::Default);
        }
        let view = inner.node.reads().view_now(&inner.caller(), Consistency::Stale(Some(settings.max_stale)))?;
        if Duration::from_millis(view.freshness().last_contact_ms) > STALE {
            inner.metrics.stale_queries.increment();
        }
        Some(view)
    }
}

impl Service {
    /// Answers a packet that has to wait. Returns nothing if it gets no answer.
    pub(crate) async fn answer_later(&self, packet: &[u8], transport: Transport, wait: &mut Wait) -> Vec<u8> {
        let answer = contain(pin!(self.respond_later(packet, transport, wait))).await;
        answer.unwrap_or_else(|Panicked| {
            let mut out = Vec::new();
            let failure = contain_call(|| respond::respond_failure(&wait.zone, packet, transport, &mut out));
            failure.map_or_else(|Panicked| Vec::new(), |()| out)
        })
    }

    async fn respond_later(&self, packet: &[u8], transport: Transport, wait: &mut Wait) -> Vec<u8> {
        let inner = &*self.0;
        let zone = &wait.zone;
        let mut outcome = wait.outcome.take();
        if outcome == Some(Outcome::Forward) {
            return self.forward(zone, packet, transport).await;
        }
        // Without an outcome, the state was too old. Then the leader has to confirm it.
        let consistency = match zone.settings.allow_stale && outcome.is_some() {
            true => Consistency::Stale(Some(zone.settings.max_stale)),
            false => Consistency::Default,
        };
        let mut out = Vec::new();
        let mut foreign = Foreign::default();
        let mut outside_rounds = 0;
        let mut executed = Vec::new();
        let mut fetched = Vec::new();
        let mut view = inner.node.reads().subject_view(&inner.caller(), consistency).await;
        for _ in 0..ROUNDS_MAX {
            match outcome {
                Some(Outcome::Resolve(names)) if outside_rounds < OUTSIDE_ROUNDS_MAX => {
                    outside_rounds += 1;
                    self.resolve(zone, &names, packet, &mut foreign).await;
                }
                Some(Outcome::Learn(subjects)) => {
                    if let Ok(known) = view {
                        view = inner.node.reads().complete(known, consistency, subjects).await;
                    }
                }
                Some(Outcome::Fetch(name)) => {
                    let found = Box::pin(fetch(&inner.node, inner.caller(), &name, &zone.settings)).await;
                    fetched.push((*name, found));
                }
                Some(Outcome::Execute(execute)) => match self.execute(zone, &execute, wait.client, consistency).await {
                    Ok(result) => executed.push(result),
                    Err(refusal) => {
                        tracing::debug!(query = ?execute.name, %refusal, "a prepared query failed");
                        view = Err(refusal);
                    }
                },
                None => {}
                // Nothing in the catalog has the address that a reverse lookup asks for.
                Some(Outcome::Forward) => return self.forward(zone, packet, transport).await,
                // The answer so far has to do.
                Some(_) => return out,
            }
            let Ok(known) = &view else {
                respond::respond_failure(zone, packet, transport, &mut out);
                return out;
            };
            let mut responder = self.take_late_responder(zone);
            let source = WithQueries(known, &executed, &fetched);
            outcome = Some(responder.respond(&source, packet, transport, &foreign, &mut out));
            *inner.late.lock().or_abort() = Some(responder);
        }
        out
    }

    /// The responder is out of its lock while it works, so that a panic discards it.
    fn take_late_responder(&self, zone: &Zone) -> Responder {
        let idle = self.0.late.lock().or_abort().take();
        let mut responder =
            idle.unwrap_or_else(|| Responder::new(zone.clone(), Shuffle::new(self.0.host.random.number())));
        if !responder.zone().is(zone) {
            responder.set_zone(zone.clone());
        }
        responder
    }

    /// Runs a prepared query, if that is possible without waiting.
    fn execute_now(&self, view: &View, execute: &Execute, client: IpAddr) -> Option<Executed> {
        let execute = for_client(execute, client);
        Some(Executed { found: self.0.node.reads().execute_now(view, &execute)?, name: execute.name })
    }

    /// Has the node run a prepared query.
    async fn execute(
        &self,
        zone: &Zone,
        execute: &Execute,
        client: IpAddr,
        consistency: Consistency,
    ) -> Result<Executed, Refusal> {
        let call = calls::execute(Box::new(for_client(execute, client)), consistency).by(self.0.caller());
        let answered = self.0.node.call(call).await?;
        let mut found = answered.content().execution()?.clone();
        if let Some(remote) = found.as_mut().filter(|it| it.datacenter.is_some() && zone.settings.translates_addresses)
        {
            translate_instances(Arc::make_mut(remote));
        }
        Ok(Executed { name: execute.name.clone(), found })
    }

    fn recursors<'a>(&'a self, zone: &'a Zone) -> Recursors<'a> {
        Recursors::new(&zone.settings, &*self.0.host.random, &self.0.health)
    }

    async fn forward(&self, zone: &Zone, packet: &[u8], transport: Transport) -> Vec<u8> {
        let recursor_transport = match transport {
            Transport::Udp => RecursorTransport::Datagram,
            Transport::Tcp => RecursorTransport::Connection,
        };
        let Some(mut answer) = self.recursors(zone).ask(packet, recursor_transport).await else {
            let mut out = Vec::new();
            respond::respond_failure(zone, packet, transport, &mut out);
            return out;
        };
        respond::cut_to_fit(zone, packet, transport, &mut answer);
        answer
    }

    /// Asks recursors about the names that an answer leads to.
    async fn resolve(&self, zone: &Zone, names: &[String], packet: &[u8], foreign: &mut Foreign) {
        let kinds = respond::outside_kinds(packet);
        for name in names {
            foreign.note_asked(name);
        }
        let wanted = names.iter().take(OUTSIDE_NAMES_MAX).flat_map(|name| kinds.iter().map(move |kind| (name, *kind)));
        let answers = wanted.map(|(name, kind)| async move {
            let query = respond::outside_query(name, kind)?;
            Some((name, self.recursors(zone).ask(&query, RecursorTransport::Whole).await?))
        });
        for (name, answer) in futures_util::future::join_all(answers).await.into_iter().flatten() {
            foreign.note(name, &answer);
        }
    }
}

/// Copies the request and fills in the sender's address, unless the packet named a subnet.
fn for_client(execute: &Execute, client: IpAddr) -> Execute {
    Execute { address: execute.address.or(Some(client)), ..execute.clone() }
}
