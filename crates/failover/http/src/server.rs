//! Accepts connections, limits them, and answers their requests or passes them to the leader.

use std::convert::Infallible;
use std::net::IpAddr;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http_body_util::Full;
use hyper::body::{Body as _, Incoming};
use hyper::header::{self, HeaderValue};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Request, Response, StatusCode};
use hyper_util::rt::{TokioIo, TokioTimer};
use quorate_base::clients::Clients;
use quorate_base::network::{ACCEPT_RETRY, Listener, Stream};
use quorate_base::panics::contain;
use quorate_failover::Failover;
use quorate_topology::Refused;
use rustls::ServerConfig;
use tokio::net::TcpListener;
use tokio::sync::{Semaphore, watch};
use tokio::time::timeout;
use tokio_rustls::TlsAcceptor;

use crate::admission::{Admitted, admit};
use crate::answer::{Answer, Outcome, refused};
use crate::arguments::Arguments;
use crate::call::Call;
use crate::local::{self, Here, Plan};
use crate::routes::Handler;
use crate::settings::Settings;

/// The most connections. Scripts and load balancers need few, and probes need file descriptors too.
const CONNECTIONS_MAX: usize = 512;
/// The most connections from one address, which may be a load balancer's.
const CLIENT_CONNECTIONS_MAX: usize = 128;
/// The largest head of a request. A pool of a thousand servers fits.
const HEAD_BYTES_MAX: usize = 64 << 10;
/// How long a client may take for the TLS handshake, and for the head of each request.
const HEAD_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a connection takes new requests.
const CONNECTION_AGE_MAX: Duration = Duration::from_secs(60);
/// How long the leader may take for a read.
const READ_TIMEOUT: Duration = Duration::from_secs(30);
/// How long a client waits for a mutation. A recovery may have long relay logs to apply, and slow hooks to run.
const MUTATION_TIMEOUT: Duration = Duration::from_secs(600);

/// Serves the API until the future is dropped. Connections beyond the limits are closed immediately. New settings
/// apply from the next request on.
pub async fn serve(
    mut listener: TcpListener,
    tls: Option<Arc<ServerConfig>>,
    failover: Failover,
    settings: watch::Receiver<Settings>,
) {
    let tls = tls.map(|config| {
        let mut config = Arc::unwrap_or_clone(config);
        config.alpn_protocols = vec![b"http/1.1".to_vec()];
        TlsAcceptor::from(Arc::new(config))
    });
    let server = Arc::new(Server { tls, failover, settings });
    let places = Arc::new(Semaphore::new(CONNECTIONS_MAX));
    let clients = Arc::new(Clients::new(CLIENT_CONNECTIONS_MAX));
    loop {
        let (stream, peer) = match Listener::accept(&mut listener).await {
            Ok((stream, peer)) => (stream, peer.ip()),
            Err(error) => {
                tracing::warn!(%error, "a connection to the failover API could not be accepted");
                tokio::time::sleep(ACCEPT_RETRY).await;
                continue;
            }
        };
        let Some(place) = places.clone().try_acquire_owned().ok().zip(clients.enter(Some(peer))) else {
            tracing::debug!(%peer, "the failover API has too many connections");
            continue;
        };
        let connection = server.clone().run(stream, peer);
        server.failover.node().host().spawn(async move {
            connection.await;
            drop(place);
        });
    }
}

struct Server {
    tls: Option<TlsAcceptor>,
    failover: Failover,
    settings: watch::Receiver<Settings>,
}

impl Server {
    /// Serves one connection.
    async fn run(self: Arc<Self>, mut stream: Box<dyn Stream>, peer: IpAddr) {
        if let Some(tls) = &self.tls {
            let handshake = timeout(HEAD_TIMEOUT, tls.accept(stream)).await;
            stream = match handshake.unwrap_or_else(|late| Err(late.into())) {
                Ok(secured) => Box::new(secured),
                Err(error) => {
                    let error = quorate_tls::explain_io(&error);
                    return tracing::debug!(%peer, %error, "a TLS handshake with the failover API failed");
                }
            };
        }
        let service = service_fn(move |request| {
            let server = self.clone();
            async move {
                let answer = contain(pin!(server.answer(request, peer))).await;
                Ok::<_, Infallible>(response(answer.unwrap_or_else(Answer::error)))
            }
        });
        let mut builder = http1::Builder::new();
        builder.timer(TokioTimer::new()).header_read_timeout(HEAD_TIMEOUT).max_buf_size(HEAD_BYTES_MAX);
        // Some health checks close their side as soon as they have asked.
        builder.half_close(true).title_case_headers(true);
        let mut connection = pin!(builder.serve_connection(TokioIo::new(stream), service));
        if timeout(CONNECTION_AGE_MAX, connection.as_mut()).await.is_err() {
            connection.as_mut().graceful_shutdown();
            // The limit is for a client that never reads its last answer.
            let _ = timeout(MUTATION_TIMEOUT + READ_TIMEOUT, connection).await;
        }
    }

    async fn answer(&self, request: Request<Incoming>, peer: IpAddr) -> Answer {
        let (head, body) = request.into_parts();
        let admitted = admit(&head, peer, &self.settings.borrow());
        let Admitted { handler, arguments, call } = match admitted {
            Ok(admitted) => admitted,
            Err(refusal) => {
                tracing::debug!(%peer, status = refusal.status.as_u16(), "the failover API refused a request");
                return refusal;
            }
        };
        if !body.is_end_stream() {
            let refusal = Answer::error("the API takes no bodies; arguments go into the path and the query");
            return refusal.with_status(StatusCode::PAYLOAD_TOO_LARGE);
        }
        if handler.is_mutation() {
            tracing::info!(%peer, user = call.user, operation = arguments.operation, "change requested over HTTP");
        }
        let outcome = match handler {
            Handler::Absent(reason) => Err(refused(reason)),
            Handler::Check(answer) | Handler::Local(answer) => {
                answer(&Here::of(&self.failover, &head.headers), &arguments)
            }
            Handler::Govern(plan) => self.govern(plan, &arguments, &call).await,
            _ => self.ask_leader(&call, handler).await,
        };
        outcome.unwrap_or_else(Answer::error)
    }

    /// The leader checks the user's permissions and writes the audit. The rest happens here, because it may end its term.
    async fn govern(&self, plan: Plan, arguments: &Arguments, call: &Call) -> Outcome {
        let node = self.failover.node();
        let body = plan(&node.status(), arguments)?;
        let noted = self.ask_leader(call, Handler::Govern(plan)).await?;
        if noted.status.is_success() { local::govern(node, body, arguments).await } else { Ok(noted) }
    }

    async fn ask_leader(&self, call: &Call, handler: Handler) -> Outcome {
        if !self.failover.node().is_in_touch() {
            return Err(refused("this server has no quorum, so nothing was done; ask a different one"));
        }
        let (limit, advice) = match handler.is_mutation() {
            true => (MUTATION_TIMEOUT, "; the change may still take place, so look at the audit before you repeat it"),
            false => (READ_TIMEOUT, ""),
        };
        match timeout(limit, self.failover.call(call.encode())).await {
            Ok(Ok(bytes)) => Answer::decode(&bytes).ok_or_else(|| refused("the leader's answer can't be read")),
            Ok(Err(error)) => Err(Refused(format!("{error}{advice}"))),
            Err(_) => Err(Refused(format!("the leader has not answered in {} s{advice}", limit.as_secs()))),
        }
    }
}

fn response(Answer { status, body }: Answer) -> Response<Full<Bytes>> {
    let mut response = Response::new(Full::new(body));
    *response.status_mut() = status;
    let mut set = |name, value| response.headers_mut().insert(name, HeaderValue::from_static(value));
    set(header::CONTENT_TYPE, "application/json; charset=UTF-8");
    set(header::X_CONTENT_TYPE_OPTIONS, "nosniff");
    set(header::CACHE_CONTROL, "no-store");
    match status {
        StatusCode::UNAUTHORIZED => drop(set(header::WWW_AUTHENTICATE, "Basic realm=\"Quorate\"")),
        StatusCode::METHOD_NOT_ALLOWED => drop(set(header::ALLOW, "POST")),
        _ => {}
    }
    response
}
