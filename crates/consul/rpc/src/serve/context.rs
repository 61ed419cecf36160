//! What a method gets besides its arguments: the caller, the datacenter, the options of a query, and the node.

use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use quorate_base::msgpack::Value;
use quorate_consul_interop::callers;
use quorate_node::extension::Internals;
use quorate_node::{Asker, Handle};
use quorate_protocol::{
    Answer, Answered, Ask, Body, BoxFuture, Caller, Consistency, Freshness, Query, Refusal, Reply, Request, Wait, calls,
};
use quorate_state::{Operation, Response};

use super::arguments::{Argument as _, arguments};
use super::peer::{ConsulPeer, PortSettings};
use super::refusal;
use crate::fields::{Encode, Fields};

/// A wait is up to this fraction longer, so that agents that came together don't come back together. They allow for it.
const JITTER_SHARE: u32 = 16;

/// An answer with more entries is encoded on another thread. Each waiting agent gets its own copy, and a thousand of
/// those must not delay a heartbeat.
const INLINE_ENTRIES_MAX: usize = 8;

/// How a method ends.
pub(crate) type Outcome = Result<Output, Refusal>;

/// The encoded result of a method. It may hold secrets, so it can't be printed.
pub(crate) struct Output(pub(super) Vec<u8>);

impl Output {
    pub(crate) fn of(value: impl Encode) -> Self {
        let mut bytes = Vec::new();
        value.encode(&mut bytes);
        Self(bytes)
    }

    /// Go's `struct{}`.
    pub(crate) fn empty() -> Self {
        Fields::new().into()
    }
}

impl From<Fields> for Output {
    fn from(fields: Fields) -> Self {
        Self(fields.to_bytes())
    }
}

/// The fields by which the result of a query describes itself.
pub(crate) fn query_meta(index: u64, freshness: Freshness, is_filtered: bool) -> Fields {
    Fields::new()
        .with("Index", index)
        .with("KnownLeader", freshness.known_leader)
        .with("LastContact", Duration::from_millis(freshness.last_contact_ms))
        .with("ResultsFilteredByACLs", is_filtered)
}

/// One call.
#[derive(Clone)]
pub(crate) struct Context {
    call: Arc<Call>,
    options: Options,
}

/// What all requests of a call share.
struct Call {
    peer: Arc<ConsulPeer>,
    asker: Asker,
    settings: Arc<PortSettings>,
    /// How many of them may have changed something.
    writes: AtomicUsize,
}

#[derive(Clone, Default)]
struct Options {
    /// Empty for this one.
    datacenter: Box<str>,
    caller: Caller,
    consistency: Consistency,
    wait: Option<Wait>,
    source: Source,
}

arguments! {
    /// The fields that the arguments of every method may have.
    pub(super) open struct Envelope {
        datacenter: Box<str> = "Datacenter",
        token: String = "Token",
        is_consistent: bool = "RequireConsistent",
        allows_stale: bool = "AllowStale",
        seen: u64 = "MinQueryIndex",
        wait_ns: u64 = "MaxQueryTime",
        source: Source = "Source",
    }

    /// The node from which distances are measured.
    #[derive(Clone, Default)]
    pub(crate) open struct Source {
        datacenter: Box<str> = "Datacenter",
        node: Box<str> = "Node",
        ip: Box<str> = "Ip",
    }
}

/// Making one.
impl Context {
    /// An anonymous call to this datacenter, if the peer may call at all.
    pub(crate) async fn admit(peer: &Arc<ConsulPeer>) -> Result<Self, Refusal> {
        Ok(Self::new(peer, peer.standing().await?))
    }

    pub(super) fn new(peer: &Arc<ConsulPeer>, asker: Asker) -> Self {
        let call = Call { peer: peer.clone(), asker, settings: peer.settings(), writes: AtomicUsize::new(0) };
        Self { call: Arc::new(call), options: Options::default() }
    }

    /// A copy of this context that takes its datacenter, token and query options from the arguments.
    pub(crate) fn with_options(&self, arguments: &Value<'_>) -> Result<Self, Refusal> {
        let Envelope { datacenter, token, is_consistent, allows_stale, seen, wait_ns, source } =
            Envelope::parse(arguments, "")?;
        let consistency = match (is_consistent, allows_stale) {
            (true, _) => Consistency::Consistent,
            (false, true) => Consistency::STALE,
            (false, false) => Consistency::Default,
        };
        let wait = (seen > 0).then(|| Wait { seen, at_most: self.longest_wait(Duration::from_nanos(wait_ns)) });
        Ok(self.with(Options { datacenter, caller: Caller::with_token(&token), consistency, wait, source }))
    }

    pub(crate) fn by(&self, caller: Caller) -> Self {
        self.with(Options { caller, ..self.options.clone() })
    }

    pub(crate) fn to(&self, datacenter: &str) -> Self {
        self.with(Options { datacenter: datacenter.into(), ..self.options.clone() })
    }

    pub(crate) fn without_wait(&self) -> Self {
        self.with(Options { wait: None, ..self.options.clone() })
    }

    /// A copy of this context that reads with the default consistency, so never stale data.
    pub(crate) fn fresh(&self) -> Self {
        self.with(Options { consistency: Consistency::Default, ..self.options.clone() })
    }

    fn with(&self, options: Options) -> Self {
        Self { call: self.call.clone(), options }
    }

    fn longest_wait(&self, asked_for: Duration) -> Duration {
        let settings = self.settings();
        let wait = if asked_for.is_zero() { settings.wait_default } else { asked_for.min(settings.wait_max) };
        let jitter_us_max = (wait / JITTER_SHARE).as_micros() as u64;
        wait + Duration::from_micros(self.node().host().random.below(jitter_us_max + 1))
    }
}

/// What it says.
impl Context {
    pub(crate) fn node(&self) -> &Handle {
        &self.call.peer.node
    }

    pub(crate) fn internals(&self) -> Internals<'_> {
        Internals::of(self.node())
    }

    /// The caller's release; zeros if that is not known.
    pub(crate) fn release(&self) -> [u32; 3] {
        callers::release(self.node(), self.address())
    }

    pub(crate) fn address(&self) -> IpAddr {
        self.call.peer.address
    }

    pub(crate) fn asker(&self) -> Asker {
        self.call.asker
    }

    pub(crate) fn settings(&self) -> &PortSettings {
        &self.call.settings
    }

    pub(crate) fn caller(&self) -> &Caller {
        &self.options.caller
    }

    /// The datacenter that is asked. It is never empty.
    pub(crate) fn datacenter(&self) -> &str {
        if self.options.datacenter.is_empty() { self.node().datacenter() } else { &self.options.datacenter }
    }

    pub(crate) fn is_remote(&self) -> bool {
        self.node().is_remote(self.datacenter())
    }

    pub(crate) fn consistency(&self) -> Consistency {
        self.options.consistency
    }

    pub(crate) fn wait(&self) -> Option<Wait> {
        self.options.wait
    }

    /// The node to sort by. Coordinates of different datacenters can't be compared.
    pub(crate) fn near(&self) -> Option<Box<str>> {
        let Source { datacenter, node, .. } = &self.options.source;
        (!node.is_empty() && **datacenter == *self.datacenter()).then(|| node.clone())
    }

    pub(super) fn may_have_written(&self) -> bool {
        self.call.writes.load(Ordering::Relaxed) > 0
    }
}

/// Asking the node.
impl Context {
    /// Sends a request with this context's caller and datacenter, and returns its typed reply.
    pub(crate) fn send<R>(&self, call: quorate_protocol::Call<R>) -> impl Future<Output = Result<R, Refusal>> {
        let (body, reader) = call.split();
        let served = self.serve(body);
        async move { reader.read(served.await?) }
    }

    /// Sends a request and returns its reply unchecked. Not generic, so that there is one copy of its code.
    pub(crate) fn serve(&self, body: Body) -> BoxFuture<'_, Result<Reply, Refusal>> {
        let writes = body.is_write();
        let waits = matches!(body, Body::Ask(Ask { wait: Some(_), .. }));
        let request = Request { client: Some(self.address()), ..Request::by(self.caller().clone(), body) };
        let served = self.internals().serve_for(request.to(self.datacenter()), self.asker());
        match (writes, waits) {
            (true, _) => Box::pin(self.count_write(served)),
            (false, true) => Box::pin(self.until_closing(served)),
            (false, false) => served,
        }
    }

    /// Answers a query with the call's consistency and wait.
    pub(crate) fn ask(&self, query: Query) -> BoxFuture<'_, Result<Answered, Refusal>> {
        self.ask_sorted(query, None)
    }

    /// Answers a query like [`Self::ask`], and sorts the answer by distance from the call's source.
    pub(crate) fn ask_near(&self, query: Query) -> BoxFuture<'_, Result<Answered, Refusal>> {
        self.ask_sorted(query, self.near())
    }

    /// Waits like a blocking query whose answer never changes.
    pub(crate) async fn sleep(&self, wait: Duration) -> Result<(), Refusal> {
        tokio::select! {
            () = tokio::time::sleep(wait) => Ok(()),
            () = self.call.peer.closing() => Err(Refusal::stopping()),
            error = self.internals().store().until_standby() => Err(error.into()),
        }
    }

    pub(crate) fn propose(&self, operation: Operation) -> BoxFuture<'_, Result<Response, Refusal>> {
        Box::pin(self.send(calls::commit(operation)))
    }

    /// Makes the result of a query from its own fields, a long one on another thread.
    pub(crate) fn encode(
        &self,
        answered: Answered,
        fields: impl FnOnce(&Answer) -> Result<Fields, Refusal> + Send + 'static,
    ) -> BoxFuture<'_, Outcome> {
        self.encode_boxed(answered, Box::new(fields))
    }

    /// Not generic, so that there is one copy of its code.
    fn encode_boxed(&self, answered: Answered, fields: Box<FieldsOf>) -> BoxFuture<'_, Outcome> {
        let Answered { answer, freshness, .. } = answered;
        let is_short = answer.answer.entries() <= INLINE_ENTRIES_MAX && !answer.answer.is_long();
        let meta = query_meta(answer.index, freshness, answer.is_filtered);
        let encode = move || fields(&answer.answer).map(|fields| fields.and(&meta).into());
        if is_short {
            return Box::pin(std::future::ready(encode()));
        }
        Box::pin(async {
            self.node().workers().account().check_room()?;
            // The limit on calls bounds how many wait for a thread.
            self.node().workers().run_always(encode).await.ok_or_else(Refusal::stopping)?
        })
    }

    fn ask_sorted(&self, query: Query, near: Option<Box<str>>) -> BoxFuture<'_, Result<Answered, Refusal>> {
        Box::pin(self.send(calls::ask(Ask { query, consistency: self.consistency(), wait: self.wait(), near })))
    }

    async fn count_write(&self, served: BoxFuture<'_, Result<Reply, Refusal>>) -> Result<Reply, Refusal> {
        self.call.writes.fetch_add(1, Ordering::Relaxed);
        let reply = served.await;
        if reply.as_ref().is_err_and(refusal::is_not_taken) {
            self.call.writes.fetch_sub(1, Ordering::Relaxed);
        }
        reply
    }

    /// The error sends the agent to the next server. After an answer it would come back, and find the port closed.
    async fn until_closing(&self, served: BoxFuture<'_, Result<Reply, Refusal>>) -> Result<Reply, Refusal> {
        tokio::select! {
            biased;
            () = self.call.peer.closing() => Err(Refusal::stopping()),
            reply = served => reply,
        }
    }
}

type FieldsOf = dyn FnOnce(&Answer) -> Result<Fields, Refusal> + Send;
