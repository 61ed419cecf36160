//! The two calls of ADS: who may make them, and the loop that keeps each client current.

mod feed;
mod program;

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use quorate_agent::{Agent, EnvoyStatus};
use quorate_base::panics::OrAbort as _;
use quorate_grpc::{Call, Code, Status};
use quorate_node::Handle;
use quorate_protocol::{Access, Caller, Denial, Permissions, Refusal, Resource};
use tokio::time::{Instant, sleep, sleep_until, timeout};
use tracing::{debug, warn};

use self::feed::Feed;
pub use self::program::ProgramStatus;
pub(crate) use self::program::Programs;
use crate::delta::{Delta, TooManyNames};
use crate::follow::{Followed, Token};
use crate::plan::{self, Registration, Site};
use crate::resources::{Encoder, Kind};
use crate::wire::{DeltaRequest, Node};

const DELTA: &str = "/envoy.service.discovery.v3.AggregatedDiscoveryService/DeltaAggregatedResources";
const WORLD: &str = "/envoy.service.discovery.v3.AggregatedDiscoveryService/StreamAggregatedResources";
/// The longest name that a client may give itself.
const NAME_BYTES_MAX: usize = 1_024;
/// How long a new stream waits for its proxy's central defaults, and how often it looks.
const DEFAULTS_TIMEOUT: Duration = Duration::from_secs(5);
const DEFAULTS_INTERVAL: Duration = Duration::from_millis(20);
/// The pause before a token is looked up again, while no server answers.
const TOKEN_RETRY: Duration = Duration::from_secs(1);
/// How long a refused Envoy has to say which listeners it has. One that reconnects does so immediately.
const CLOSING_TIMEOUT: Duration = Duration::from_secs(1);
/// How often a rejected listener is sent again. Its port may have been in use.
const LISTENER_RETRY: Duration = Duration::from_secs(10);

/// What all streams use.
pub(crate) struct Shared {
    pub(crate) node: Handle,
    pub(crate) agent: Agent,
    pub(crate) site: Site,
    pub(crate) followed: Arc<Followed>,
    pub(crate) encoder: Encoder,
    /// By the number of their call.
    pub(crate) envoys: Mutex<BTreeMap<u64, EnvoyStatus>>,
    /// Those that have lost their permission, by id.
    pub(crate) revoked: Mutex<BTreeMap<String, EnvoyStatus>>,
    pub(crate) programs: Programs,
}

impl Shared {
    /// The Envoys that are connected, the oldest first, and then those that have lost their permission.
    pub(crate) fn statuses(&self) -> Vec<EnvoyStatus> {
        self.forget_deregistered();
        let mut all = Vec::from_iter(self.envoys.lock().or_abort().values().cloned());
        all.extend(self.revoked.lock().or_abort().values().cloned());
        all
    }

    fn forget_deregistered(&self) {
        self.revoked
            .lock()
            .or_abort()
            .retain(|id, _| self.agent.look(|machine| machine.services().get(&**id).is_some()));
    }
}

type Ended = Result<Infallible, Status>;

pub(crate) async fn serve(shared: &Shared, call: &mut Call, number: u64) -> Status {
    let Err(status) = match &*call.method {
        DELTA => Box::pin(envoy(shared, call, number)).await,
        WORLD => Box::pin(program::serve(shared, call, number)).await,
        method => Err(Status::new(Code::Unimplemented, format!("Quorate serves only ADS on this port, not {method}"))),
    };
    status
}

/// Without a token a call is anonymous. The agent's default token doesn't apply, since schedulers pass this port on to
/// their workloads.
fn caller_of(call: &Call) -> Caller {
    Caller::with_token(&call.token)
}

fn refused(refusal: Refusal) -> Status {
    match refusal {
        Refusal::Denied(Denial::UnknownToken) => Status::new(Code::Unauthenticated, refusal),
        Refusal::Denied(Denial::Other(_)) => Status::new(Code::PermissionDenied, refusal),
        _ => Status::new(Code::Unavailable, refusal),
    }
}

/// The gate: does `work` only while `check` accepts the caller's permissions.
async fn while_allowed<T>(
    shared: &Shared,
    caller: &Caller,
    check: impl Fn(&Permissions) -> Result<(), Refusal> + Send + Sync,
    work: impl Future<Output = Result<T, Status>>,
) -> Result<T, Status> {
    let acl = shared.node.acl();
    acl.permissions(caller).await.and_then(|permissions| check(&permissions)).map_err(refused)?;
    let revoked = async {
        loop {
            match acl.until_refused(caller, Box::new(&check)).await {
                refusal if refusal.is_lasting_denial() => return refusal,
                _ => sleep(TOKEN_RETRY).await,
            }
        }
    };
    tokio::select! {
        biased;
        refusal = revoked => Err(refused(refusal)),
        done = work => done,
    }
}

/// Does `work` only while a token may write a service.
async fn as_service(shared: &Shared, token: &Token, service: &str, work: impl Future<Output = Ended>) -> Ended {
    let check = |permissions: &Permissions| {
        shared.followed.review(token, permissions);
        permissions.require(Resource::Service, Access::Write, service)
    };
    while_allowed(shared, &token.caller, check, work).await
}

fn writes_any_service(permissions: &Permissions) -> Result<(), Refusal> {
    if permissions.allows_any(Resource::Service, Access::Write) {
        return Ok(());
    }
    Err(permissions.lacks(Resource::Service, Access::Write, b""))
}

async fn envoy(shared: &Shared, call: &mut Call, number: u64) -> Ended {
    let mut envoy = Envoy { shared, call, number, status: EnvoyStatus::default(), delta: Delta::default() };
    let Err(status) = envoy.serve_while_allowed().await;
    if !matches!(status.code, Code::PermissionDenied | Code::Unauthenticated | Code::FailedPrecondition) {
        return Err(status);
    }
    // The refusal is what counts. If the listeners can't be closed now, Envoy's next attempt closes them.
    let _ = timeout(CLOSING_TIMEOUT, envoy.close_listeners()).await;
    if !envoy.status.service.is_empty() {
        envoy.report(&[format!("its listeners are closed: {}", status.reason)]);
        let status = EnvoyStatus { is_current: false, silent_since: None, ..envoy.status.clone() };
        shared.revoked.lock().or_abort().insert(status.id.clone(), status);
        shared.forget_deregistered();
    }
    Err(status)
}

fn checked(node: Option<Node>) -> Result<Node, Status> {
    let node = node.filter(|node| !node.id.is_empty() && node.id.len().max(node.cluster.len()) <= NAME_BYTES_MAX);
    let invalid = || Status::new(Code::InvalidArgument, format!("node.id must have 1 to {NAME_BYTES_MAX} bytes"));
    let node = node.ok_or_else(invalid)?;
    if !node.metadata("node_name").is_empty() {
        return Err(Status::new(Code::Unimplemented, "consul-dataplane is not supported; use quorate connect envoy"));
    }
    Ok(node)
}

fn kind_of(type_url: &str) -> Result<Kind, Status> {
    Kind::of(type_url).ok_or_else(|| Status::new(Code::Unimplemented, format!("Quorate does not serve {type_url}")))
}

impl From<TooManyNames> for Status {
    fn from(_: TooManyNames) -> Self {
        Self::new(Code::ResourceExhausted, "the client has named more resources than a stream may have")
    }
}

struct Envoy<'a> {
    shared: &'a Shared,
    call: &'a mut Call,
    number: u64,
    status: EnvoyStatus,
    delta: Delta,
}

impl Envoy<'_> {
    async fn serve_while_allowed(&mut self) -> Ended {
        let shared = self.shared;
        let caller = caller_of(self.call);
        // The service is not known until the proxy is registered, which may be much later.
        let proxy = Box::pin(while_allowed(shared, &caller, writes_any_service, self.introduction())).await?;
        let Some(service) = proxy.identity() else {
            let id = &proxy.service.id;
            let reason = format!("{id:?} is neither a sidecar nor an ingress, terminating or mesh gateway");
            return Err(Status::new(Code::Unimplemented, reason));
        };
        let token = shared.followed.token(caller);
        as_service(shared, &token, &service, self.serve(&token, &service, proxy)).await
    }

    /// An Envoy that gets no more changes would admit callers who are denied later. Without listeners it admits nobody,
    /// and fails its health check. This tells it only names that it has sent itself, or had before.
    async fn close_listeners(&mut self) -> Result<(), Status> {
        while !self.delta.knows_listeners() {
            let request = self.call.receive().await?;
            self.handle(request)?;
        }
        match self.delta.remove_listeners() {
            Some(response) => self.call.send(&response).await,
            None => Ok(()),
        }
    }

    fn handle(&mut self, request: DeltaRequest) -> Result<(), Status> {
        self.status.silent_since = None;
        Ok(self.delta.handle(kind_of(&request.type_url)?, request)?)
    }

    /// The proxy's registration, unless there is none or it is this one.
    fn registered_except(&self, known: Option<&Registration>) -> Option<Registration> {
        let id = &*self.status.id;
        self.shared.agent.look(|machine| {
            let service = &machine.services().get(id)?.service;
            let checks = machine.exposed_checks(id);
            let is_known = known.is_some_and(|known| known.service == *service && known.checks == checks);
            (!is_known).then(|| Registration { service: service.clone(), checks })
        })
    }

    fn awaits_defaults(&self) -> bool {
        self.shared.agent.look(|machine| machine.awaited_defaults(&self.status.id).is_some())
    }

    /// Reads who the Envoy says it is, and waits for that registration.
    async fn introduction(&mut self) -> Result<Registration, Status> {
        let mut first: DeltaRequest = self.call.receive().await?;
        let node = checked(first.node.take())?;
        self.status = EnvoyStatus { version: node.release(), id: node.id, ..EnvoyStatus::default() };
        self.handle(first)?;
        self.registration().await
    }

    /// Waits until the proxy is registered.
    async fn registration(&mut self) -> Result<Registration, Status> {
        let mut changes = self.shared.agent.changes();
        loop {
            // Without its defaults, a proxy would start with the wrong protocol.
            let deadline = Instant::now() + DEFAULTS_TIMEOUT;
            while self.awaits_defaults() && Instant::now() < deadline {
                sleep(DEFAULTS_INTERVAL).await;
            }
            if let Some(proxy) = self.registered_except(None) {
                return Ok(proxy);
            }
            self.report(&["it is not registered with this agent".to_owned()]);
            tokio::select! {
                request = self.call.receive() => self.handle(request?)?,
                _ = changes.changed() => {}
            }
        }
    }

    /// A proxy that is deregistered keeps its configuration, since it may still be draining.
    async fn serve(&mut self, token: &Token, service: &str, mut proxy: Registration) -> Ended {
        debug!(proxy = proxy.service.id, envoy = self.status.version, "an Envoy has connected");
        self.status.service = service.to_owned();
        let mut changes = self.shared.agent.changes();
        self.shared.revoked.lock().or_abort().remove(&self.status.id);
        let mut feed = Feed::new(self.shared, token);
        let mut retry_at = Instant::now();
        let mut may_differ = true;
        loop {
            // A proxy that is registered again goes on as it was until it has its central defaults back.
            if may_differ && !self.awaits_defaults() {
                may_differ = false;
                if let Some(new) = self.registered_except(Some(&proxy)) {
                    if new.identity().as_deref() != Some(service) {
                        return Err(Status::new(Code::Aborted, "the proxy now belongs to a different service"));
                    }
                    proxy = new;
                    feed.invalidate();
                }
            }
            if let Some(offers) = feed.offers(
                |source| plan::envoy(source, &proxy, &self.shared.site),
                |kind, name| self.delta.has(kind, name),
            )? {
                while let Some(response) = self.delta.poll(offers) {
                    self.call.send(&response).await?;
                }
            }
            self.report(feed.problems());
            tokio::select! {
                request = self.call.receive() => self.handle(request?)?,
                () = feed.changed() => {}
                () = sleep_until(retry_at), if !self.status.rejections.is_empty() => {
                    retry_at = Instant::now() + LISTENER_RETRY;
                    self.delta.retry_listeners();
                }
                _ = changes.changed() => may_differ = true,
                () = sleep(DEFAULTS_INTERVAL), if may_differ => {}
            }
        }
    }

    /// Publishes the status, and logs what is new in it.
    fn report(&mut self, problems: &[String]) {
        let proxy = &self.status.id;
        let rejections = self.delta.rejections();
        for rejection in rejections.iter().filter(|it| !self.status.rejections.contains(it)) {
            warn!(proxy, rejection, "Envoy has rejected a part of its configuration");
        }
        for problem in problems.iter().filter(|it| !self.status.problems.contains(it)) {
            warn!(proxy, problem, "an Envoy can't be given all of its configuration");
        }
        self.status.rejections = rejections;
        self.status.problems = problems.to_vec();
        self.status.is_current = self.delta.is_current();
        let silent_since = self.status.silent_since.unwrap_or_else(Instant::now);
        self.status.silent_since = self.delta.awaits_answer().then_some(silent_since);
        let mut envoys = self.shared.envoys.lock().or_abort();
        if envoys.get(&self.number) != Some(&self.status) {
            envoys.insert(self.number, self.status.clone());
        }
    }
}

impl Drop for Envoy<'_> {
    fn drop(&mut self) {
        self.shared.envoys.lock().or_abort().remove(&self.number);
    }
}
