//! An HTTP endpoint that shows what a member is doing. Needs the feature `admin`.
//!
//! ```
//! # use quorate_actor::cluster::{Cluster, providers::Test};
//! # use quorate_actor::{System, remote::Remote};
//! use quorate_actor::admin::Admin;
//!
//! # #[tokio::main(flavor = "current_thread")] async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! # let remote = Remote::builder(&System::new()).listen("127.0.0.1:0").start().await?;
//! # let cluster = Cluster::builder(&remote, Test::new()).start().await?;
//! let admin = Admin::listen(&cluster, "127.0.0.1:0".parse()?).await?;
//! println!("curl http://{}/members", admin.address());
//! # Ok(()) }
//! ```
//!
//! | `GET` | answers with |
//! |---|---|
//! | `/` | these paths |
//! | `/members` | the view, this member's id, and what is left of its lease |
//! | `/kinds` | each kind of the cluster: how many members host it, and its activations on this one |
//! | `/activations?kind=&after=&limit=` | this member's virtual actors by kind and identity; `next` is the `after` of the next page |
//! | `/mailboxes?limit=` | the actors for which messages wait, the longest mailbox first |
//! | `/dead-letters` | the counts by reason, and the latest 64 since the endpoint started, without their contents |
//! | `/blocks` | the evicted members that have to stay out, and the nodes that this one refuses |
//! | `/metrics` | the numbers of all this in Prometheus's text format |
//!
//! All but the last are JSON. A `limit` is 100 by default, and 1,000 at most. Kinds, activations, mailboxes and metrics
//! visit every actor, so ask every few seconds and not more often.
//!
//! The endpoint changes nothing, but it has no passwords and no TLS, and identities may be personal data. So it
//! listens only on loopback, unless you [insist](Admin::listen_publicly).

mod metrics;
mod pages;
mod query;

use std::collections::VecDeque;
use std::convert::Infallible;
use std::future::ready;
use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use hyper::header::{ALLOW, CONTENT_TYPE, HOST, HeaderValue};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Method, Request, Response, StatusCode};
use hyper_util::rt::TokioIo;
use serde_json::{Value, json};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::{Instant, sleep, timeout};

use self::query::Query;
use crate::cluster::Cluster;
use crate::{DeadLetter, SendError, Subscription, Task, lock};

/// Enough for a few people and a few scrapers. Further callers wait in the system's backlog.
const CONNECTIONS_MAX: usize = 16;

/// A connection serves one request, and is closed after this time whatever it is doing.
const CONNECTION_TIME_MAX: Duration = Duration::from_secs(5);

/// The most bytes in a request. An identity in a query may take three times its length.
const REQUEST_BYTES_MAX: usize = 16 << 10;

/// The pause after a failed `accept`, which usually means that the process has no file descriptors left.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// How many dead letters are remembered.
const DEAD_LETTERS_KEPT: usize = 64;

/// How many bytes of a dead letter's names are remembered. Other nodes choose them.
const NAME_BYTES_KEPT: usize = 256;

/// Why the endpoint did not start.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum AdminError {
    /// Other hosts could reach the address.
    #[error("{0} is not a loopback address, and the admin endpoint has no passwords; see `Admin::listen_publicly`")]
    NotLoopback(SocketAddr),
    /// The address can't be bound.
    #[error("can't listen on {0}: {1}")]
    Listen(SocketAddr, std::io::Error),
}

/// A running admin endpoint. Dropping it closes the port and all connections.
#[derive(Debug)]
#[must_use = "dropping it ends the endpoint"]
pub struct Admin {
    address: SocketAddr,
    _task: Task,
    _dead_letters: Subscription,
}

#[derive(Clone, Copy, PartialEq)]
enum Audience {
    ThisHost,
    Anybody,
}

/// What the pages are made from.
struct Site {
    cluster: Cluster,
    audience: Audience,
    /// The newest first.
    dead_letters: Mutex<VecDeque<Lost>>,
}

/// What is remembered of a dead letter.
struct Lost {
    at: Instant,
    target: String,
    message_type: String,
    reason: SendError,
}

impl Admin {
    /// Starts the endpoint on a loopback address. It answers only requests whose `Host` is a loopback address or
    /// `localhost`, so that a web page in a browser on this host can't read it.
    pub async fn listen(cluster: &Cluster, address: SocketAddr) -> Result<Self, AdminError> {
        if !address.ip().to_canonical().is_loopback() {
            return Err(AdminError::NotLoopback(address));
        }
        Self::start(cluster, address, Audience::ThisHost).await
    }

    /// Starts the endpoint on any address. Whoever can reach that can read all of it.
    pub async fn listen_publicly(cluster: &Cluster, address: SocketAddr) -> Result<Self, AdminError> {
        Self::start(cluster, address, Audience::Anybody).await
    }

    /// The address that it listens on, with the port that was chosen for a 0.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    async fn start(cluster: &Cluster, address: SocketAddr, audience: Audience) -> Result<Self, AdminError> {
        let failed = |error| AdminError::Listen(address, error);
        let listener = TcpListener::bind(address).await.map_err(failed)?;
        let address = listener.local_addr().map_err(failed)?;
        let site = Arc::new(Site { cluster: cluster.clone(), audience, dead_letters: Mutex::default() });
        let task = cluster.system().spawn_task(site.clone().accept(listener));
        let subscription = cluster.system().events().subscribe(move |letter| site.remember(letter));
        Ok(Self { address, _task: task.into(), _dead_letters: subscription })
    }
}

impl Site {
    fn remember(&self, letter: &DeadLetter) {
        let cut = |name: &str| name[..name.floor_char_boundary(NAME_BYTES_KEPT)].to_owned();
        let target = cut(&letter.target);
        let message_type = cut(&letter.message_type);
        let mut latest = lock(&self.dead_letters);
        latest.truncate(DEAD_LETTERS_KEPT - 1);
        latest.push_front(Lost { at: Instant::now(), target, message_type, reason: letter.reason });
    }

    /// All connections share this task, so the endpoint never takes more than one thread from the actors.
    async fn accept(self: Arc<Self>, listener: TcpListener) {
        let mut connections = FuturesUnordered::new();
        loop {
            tokio::select! {
                biased;
                Some(()) = connections.next() => {}
                accepted = listener.accept(), if connections.len() < CONNECTIONS_MAX => match accepted {
                    Ok((stream, _)) => connections.push(self.serve(stream)),
                    Err(error) => {
                        tracing::debug!(%error, "the admin endpoint can't accept a connection");
                        sleep(ACCEPT_PAUSE).await;
                    }
                },
            }
        }
    }

    async fn serve(&self, stream: TcpStream) {
        let service = service_fn(|request| ready(Ok::<_, Infallible>(self.answer(&request))));
        let mut http = http1::Builder::new();
        http.keep_alive(false).half_close(true).max_buf_size(REQUEST_BYTES_MAX);
        // A caller that breaks off or takes too long harms only itself.
        drop(timeout(CONNECTION_TIME_MAX, http.serve_connection(TokioIo::new(stream), service)).await);
    }

    fn answer<B>(&self, request: &Request<B>) -> Response<String> {
        if self.audience == Audience::ThisHost && !request.headers().get(HOST).is_none_or(is_this_host) {
            return refusal(StatusCode::FORBIDDEN, "the Host header must be localhost or a loopback address");
        }
        if request.method() != Method::GET {
            let mut response = refusal(StatusCode::METHOD_NOT_ALLOWED, "only GET is allowed");
            response.headers_mut().insert(ALLOW, HeaderValue::from_static("GET"));
            return response;
        }
        let Some(page) = pages::ALL.iter().find(|page| page.path == request.uri().path()) else {
            return refusal(StatusCode::NOT_FOUND, "there is no such page; / lists them");
        };
        match Query::read(request.uri().query().unwrap_or_default(), page.parameters) {
            Ok(query) => (page.write)(self, &query),
            Err(problem) => refusal(StatusCode::BAD_REQUEST, &problem),
        }
    }
}

fn is_this_host(host: &HeaderValue) -> bool {
    let Ok(authority) = hyper::http::uri::Authority::try_from(host.as_bytes()) else { return false };
    let host = authority.host().trim_matches(['[', ']']);
    host.eq_ignore_ascii_case("localhost") || host.parse().is_ok_and(|ip: IpAddr| ip.to_canonical().is_loopback())
}

fn response(content_type: &'static str, body: String) -> Response<String> {
    let mut response = Response::new(body);
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(content_type));
    response
}

fn json_response(value: Value) -> Response<String> {
    response("application/json", format!("{value:#}\n"))
}

fn refusal(status: StatusCode, problem: &str) -> Response<String> {
    let mut response = json_response(json!({ "error": problem }));
    *response.status_mut() = status;
    response
}
