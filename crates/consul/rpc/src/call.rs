//! The calls that one request makes to one server. The node chooses the server, retries, and sets the time limit.

use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use quorate_base::Host;
use quorate_base::msgpack::Value;
use quorate_base::network::Stream;
use quorate_consul_interop::SendError;
use quorate_protocol::{Caller, Consistency, ConsulServer, LONG_BYTES, Refusal, Wait};
use tokio::time::Instant;

use crate::dial::{self, Protocol};
use crate::endpoint::Endpoint;
use crate::error::{Circumstances, Error};
use crate::fields::{Encoded, Fields};
use crate::message::{self, QueryMeta, Returned};

/// The shortest wait that is sent. To Consul, 0 means five minutes.
const WAIT_MIN: Duration = Duration::from_millis(1);

/// Makes calls for a caller, to a datacenter.
#[derive(Clone)]
pub(crate) struct Call {
    attempt: Arc<Attempt>,
    datacenter: Arc<str>,
    caller: Caller,
    /// Who is charged for the answers.
    client: Option<IpAddr>,
}

/// What all calls of a request share.
struct Attempt {
    endpoint: Arc<Endpoint>,
    server: ConsulServer,
    /// How many of them may have changed something.
    writes: AtomicUsize,
}

impl Call {
    /// An empty datacenter is the server's.
    pub(crate) fn new(endpoint: &Arc<Endpoint>, server: &ConsulServer, datacenter: &str, caller: Caller) -> Self {
        let datacenter = if datacenter.is_empty() { endpoint.servers_datacenter.clone() } else { datacenter.into() };
        let attempt = Attempt { endpoint: endpoint.clone(), server: server.clone(), writes: AtomicUsize::new(0) };
        Self { attempt: Arc::new(attempt), datacenter, caller, client: None }
    }

    pub(crate) fn charged_to(self, client: Option<IpAddr>) -> Self {
        Self { client, ..self }
    }

    /// A copy of this call that acts for a different caller.
    pub(crate) fn by(&self, caller: Caller) -> Self {
        Self { caller, ..self.clone() }
    }

    pub(crate) fn caller(&self) -> &Caller {
        &self.caller
    }

    pub(crate) fn datacenter(&self) -> &str {
        &self.datacenter
    }

    pub(crate) fn local_datacenter(&self) -> &str {
        &self.attempt.endpoint.datacenter
    }

    pub(crate) fn node_name(&self) -> &str {
        &self.attempt.endpoint.node_name
    }

    pub(crate) fn host(&self) -> &Host {
        &self.attempt.endpoint.host
    }

    pub(crate) fn server(&self) -> &ConsulServer {
        &self.attempt.server
    }

    /// The server's release. It may forward a call to one that has a different release.
    pub(crate) fn version(&self) -> [u32; 3] {
        self.server().version
    }

    /// The fields that all arguments begin with.
    pub(crate) fn envelope(&self) -> Fields {
        Fields::new().with("Datacenter", self.datacenter()).with("Token", self.caller.token().unwrap_or_default())
    }

    /// Calls a method that is harmless to repeat.
    pub(crate) async fn read(&self, method: &'static str, arguments: Fields) -> Result<Returned, Error> {
        let request = message::request(method, &self.envelope().and(&arguments));
        self.exchange(request).await
    }

    /// Calls a method that takes Consul's query options.
    pub(crate) async fn query(
        &self,
        method: &'static str,
        arguments: Fields,
        consistency: Consistency,
        wait: Option<Wait>,
    ) -> Result<Returned, Error> {
        let started = Instant::now();
        let returned = self.read(method, query_options(consistency, wait).and(&arguments)).await?;
        // Consul's servers leave `max_stale` to the agent.
        let Consistency::Stale(Some(age_max)) = consistency else { return Ok(returned) };
        let with_meta = |returned: Returned| Ok((returned.value().map(|result| QueryMeta::of(&result))?, returned));
        let (meta, returned) = self.process(returned, with_meta).await?;
        if Duration::from_millis(meta.freshness.last_contact_ms) <= age_max {
            return Ok(returned);
        }
        drop(returned);
        let wait = wait.map(|wait| Wait { at_most: wait.at_most.saturating_sub(started.elapsed()), ..wait });
        self.read(method, query_options(Consistency::Default, wait).and(&arguments)).await
    }

    /// Calls a method that changes something. Once that may have happened, no error lets the request be sent again.
    pub(crate) async fn write(&self, method: &'static str, arguments: Fields) -> Result<Returned, Error> {
        let request = message::request(method, &self.envelope().and(&arguments));
        self.exchange_once(request).await
    }

    /// Calls a method that changes something, with arguments that are already complete and encoded.
    pub(crate) async fn write_encoded(&self, method: &'static str, arguments: &[u8]) -> Result<Returned, Error> {
        let request = message::request(method, &Encoded(arguments));
        self.exchange_once(request).await
    }

    /// Opens a connection for this request alone.
    pub(crate) async fn dial(&self, protocol: Protocol) -> Result<Box<dyn Stream>, Error> {
        let dialled = dial::dial(self.host(), &self.attempt.endpoint.tls, self.server().address, protocol);
        dialled.await
    }

    /// Decodes a result, a long one on another thread.
    pub(crate) async fn decode<T: Send + 'static>(
        &self,
        returned: Returned,
        read: impl FnOnce(&Value<'_>) -> Result<T, Error> + Send + 'static,
    ) -> Result<T, Error> {
        self.process(returned, |returned| read(&returned.value()?)).await
    }

    /// What an error of one of its calls means for the request.
    pub(crate) fn conclude(&self, error: Error) -> SendError {
        error.conclude(Circumstances {
            may_have_written: self.attempt.writes.load(Ordering::Relaxed) > 0,
            is_remote: self.datacenter != self.attempt.endpoint.servers_datacenter,
        })
    }

    async fn exchange(&self, request: Vec<u8>) -> Result<Returned, Error> {
        let connection = self.attempt.endpoint.connection(self.server().address);
        let charge = || self.attempt.endpoint.account.open(self.client);
        Returned::from_answer(connection.exchange(request, charge()).await?)?.charged(charge())
    }

    async fn exchange_once(&self, request: Vec<u8>) -> Result<Returned, Error> {
        self.attempt.writes.fetch_add(1, Ordering::Relaxed);
        let returned = self.exchange(request).await;
        if returned.as_ref().is_err_and(Error::is_not_taken) {
            self.attempt.writes.fetch_sub(1, Ordering::Relaxed);
        }
        returned
    }

    async fn process<T: Send + 'static>(
        &self,
        returned: Returned,
        work: impl FnOnce(Returned) -> Result<T, Error> + Send + 'static,
    ) -> Result<T, Error> {
        if returned.len() <= LONG_BYTES {
            return work(returned);
        }
        // The call was carried out, so this must not be a refusal that is retried.
        let stopped = || Refusal::Failed("this agent stopped before it could read the server's answer".to_owned());
        let work: Box<dyn FnOnce() -> _ + Send> = Box::new(|| work(returned));
        let permit = self.attempt.endpoint.decoders.wait().await;
        self.host().offload(permit.during(work)).await.ok_or_else(stopped)?
    }
}

fn query_options(consistency: Consistency, wait: Option<Wait>) -> Fields {
    let options = match consistency {
        Consistency::Default => Fields::new(),
        Consistency::Consistent => Fields::new().with("RequireConsistent", true),
        Consistency::Stale(_) => Fields::new().with("AllowStale", true),
    };
    let Some(Wait { seen, at_most }) = wait else { return options };
    options.with("MinQueryIndex", seen).with("MaxQueryTime", at_most.max(WAIT_MIN))
}
