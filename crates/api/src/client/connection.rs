//! Sends requests and reads answers.

use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use base64::Engine as _;
use bytes::Bytes;
use http_body_util::combinators::BoxBody;
use http_body_util::{BodyExt, Full, LengthLimitError, Limited};
use hyper::body::Incoming;
use hyper::header::{AUTHORIZATION, CONTENT_TYPE, HeaderValue, LOCATION};
use hyper::{HeaderMap, Method, Request, Response, StatusCode};
use hyper_util::client::legacy;
use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::rt::TokioExecutor;
use serde::de::DeserializeOwned;

use super::connector::Connector;
use super::query::Target;
use super::tls::{Tls, TlsError, TlsSettings};
use super::{Address, Answer, Error, Query};

/// How many idle connections are kept. A client has few concurrent requests; more connections are opened as needed.
const IDLE_CONNECTIONS_MAX: usize = 4;

/// How long an idle connection is kept. Servers and proxies close theirs after a minute or more.
const IDLE_CONNECTION_LIFE: Duration = Duration::from_secs(30);

/// How long connecting may take.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);

/// The API's default wait for a blocking read.
const WAIT_DEFAULT: Duration = Duration::from_secs(5 * 60);

/// The largest answer that is read into memory: 1 GiB. Snapshots are streamed instead.
pub(super) const ANSWER_BYTES_MAX: usize = 1 << 30;

/// How many redirects are followed for one request, as in Go.
const REDIRECTS_MAX: usize = 10;

/// The body of a request.
pub(super) type Body = BoxBody<Bytes, std::io::Error>;

/// Yields the final URL and its answer. Boxed, or each crate that awaits it would compile hyper's client again.
pub(super) type Exchange<'a, B> = Pin<Box<dyn Future<Output = Result<(String, Response<B>), Error>> + Send + 'a>>;

/// What a request carries.
pub(super) enum Content {
    /// Bytes, which can be sent again after a redirect.
    Whole(Bytes),
    /// Something that can be read only once.
    Stream(Body),
}

impl Content {
    /// A copy for sending it again, if that is possible.
    fn again(&self) -> Option<Self> {
        match self {
            Self::Whole(bytes) => Some(Self::Whole(bytes.clone())),
            Self::Stream(_) => None,
        }
    }

    pub(super) fn into_body(self) -> Body {
        match self {
            Self::Whole(bytes) => Full::new(bytes).map_err(|never| match never {}).boxed(),
            Self::Stream(body) => body,
        }
    }
}

/// What a client sends with each request.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct ClientSettings {
    /// The token; empty for none.
    pub token: String,
    /// The datacenter to ask; empty for the server's.
    pub datacenter: String,
    /// The namespace to ask; empty for none.
    pub namespace: String,
    /// The partition to ask; empty for none.
    pub partition: String,
    /// User and password for a proxy in between.
    pub basic_auth: Option<(String, String)>,
    /// How long to wait for an answer to start, on top of the time that a read asks the server to wait; forever if
    /// absent.
    pub timeout: Option<Duration>,
}

impl std::fmt::Debug for ClientSettings {
    /// Leaves out the secrets.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("ClientSettings")
            .field("datacenter", &self.datacenter)
            .field("namespace", &self.namespace)
            .field("partition", &self.partition)
            .field("timeout", &self.timeout)
            .finish_non_exhaustive()
    }
}

/// A client of one server. Clones share its connections.
#[derive(Clone, Debug)]
pub struct Client {
    address: Address,
    settings: Arc<ClientSettings>,
    connections: legacy::Client<Connector, Body>,
    has_filtered_answers: Arc<AtomicBool>,
}

impl Client {
    /// A client without settings.
    pub fn new(address: Address) -> Self {
        Self::with_settings(address, ClientSettings::default())
    }

    /// A client with settings. It connects with its first request. With `https`, it trusts the machine's certificate
    /// authorities.
    pub fn with_settings(address: Address, settings: ClientSettings) -> Self {
        let tls = if address.is_tls() { Tls::new(&TlsSettings::default()).ok() } else { None };
        Self::connecting(address, settings, tls)
    }

    /// A client with these TLS settings, which are used if the address asks for TLS.
    pub fn with_tls(address: Address, settings: ClientSettings, tls: &TlsSettings) -> Result<Self, TlsError> {
        let tls = if address.is_tls() { Some(Tls::new(tls)?) } else { None };
        Ok(Self::connecting(address, settings, tls))
    }

    fn connecting(address: Address, settings: ClientSettings, tls: Option<Tls>) -> Self {
        let mut http = HttpConnector::new();
        http.set_nodelay(true);
        http.set_connect_timeout(Some(CONNECT_TIMEOUT));
        http.enforce_http(false);
        let connector = Connector { http, tls: tls.map(Arc::new), socket: address.socket().map(Into::into) };
        let connections = legacy::Client::builder(TokioExecutor::new())
            .pool_max_idle_per_host(IDLE_CONNECTIONS_MAX)
            .pool_idle_timeout(IDLE_CONNECTION_LIFE)
            .pool_timer(hyper_util::rt::TokioTimer::new())
            .retry_canceled_requests(false)
            .build(connector);
        Self { address, settings: Arc::new(settings), connections, has_filtered_answers: Arc::default() }
    }

    /// A copy of this client that sends a different token, or none if it is empty.
    #[must_use]
    pub fn with_token(&self, token: &str) -> Self {
        let settings = ClientSettings { token: token.to_owned(), ..ClientSettings::clone(&self.settings) };
        Self { settings: Arc::new(settings), ..self.clone() }
    }

    /// A copy of this client that asks a different datacenter.
    #[must_use]
    pub fn in_datacenter(&self, datacenter: &str) -> Self {
        let settings = ClientSettings { datacenter: datacenter.to_owned(), ..ClientSettings::clone(&self.settings) };
        Self { settings: Arc::new(settings), ..self.clone() }
    }

    /// The server's address.
    pub fn address(&self) -> &Address {
        &self.address
    }

    /// Whether it sends a token.
    pub fn has_token(&self) -> bool {
        !self.settings.token.is_empty()
    }

    /// Whether ACLs have hidden a part of any answer to this client or to a copy of it. Servers don't report that for a
    /// request without a token.
    pub fn has_filtered_answers(&self) -> bool {
        self.has_filtered_answers.load(Ordering::Relaxed)
    }

    /// Sends a request and returns its URL and the head of the answer, whatever its status. `wait` is how long the
    /// server may take on top of the client's own timeout.
    ///
    /// A redirect is followed if it leads to the same server and names the same thing. One that names something else is
    /// an error: the client would read or change a different key than the one it was asked for.
    async fn send(
        &self,
        method: Method,
        target: Target,
        mut body: Option<(&'static str, Content)>,
        wait: Duration,
    ) -> Result<(String, Response<Incoming>), Error> {
        let settings = &self.settings;
        let target = target
            .parameter_if(!settings.datacenter.is_empty(), "dc", &settings.datacenter)
            .parameter_if(!settings.namespace.is_empty(), "ns", &settings.namespace)
            .parameter_if(!settings.partition.is_empty(), "partition", &settings.partition);
        let mut url = self.address.url(target.as_str());
        for _ in 0..=REDIRECTS_MAX {
            // The body for the next request, if it can be sent again.
            let again = match &body {
                None => Some(None),
                Some((content_type, content)) => content.again().map(|content| Some((*content_type, content))),
            };
            let response = self.send_once(&method, &url, body, wait).await?;
            if is_filtered(response.headers()) {
                self.has_filtered_answers.store(true, Ordering::Relaxed);
            }
            let location = response.headers().get(LOCATION).and_then(|location| location.to_str().ok());
            let Some(next) = location.and_then(|location| self.address.redirected(location)) else {
                return Ok((url, response));
            };
            let status = response.status().as_u16();
            if matches!(status, 301..=303 | 307 | 308) && !target.is_named_by(&next) {
                return Err(Error::Redirect { url, location: next });
            }
            body = match (status, again) {
                (307 | 308, Some(again)) => again,
                // These turn any other method into GET: a write would seem to succeed and change nothing.
                (301..=303, Some(again)) if method == Method::GET => again,
                _ => return Ok((url, response)),
            };
            url = next;
        }
        Err(Error::Answer { url, problem: format!("stopped after {REDIRECTS_MAX} redirects") })
    }

    async fn send_once(
        &self,
        method: &Method,
        url: &str,
        body: Option<(&'static str, Content)>,
        wait: Duration,
    ) -> Result<Response<Incoming>, Error> {
        let response = self.connections.request(self.request(method, url, body)?);
        let response = match self.settings.timeout {
            None => response.await,
            Some(timeout) => {
                let limit = timeout + wait;
                let timed_out = |_| Error::Timeout { url: url.to_owned(), limit };
                tokio::time::timeout(limit, response).await.map_err(timed_out)?
            }
        };
        response.map_err(|error| match error.is_connect() {
            true => Error::Connect { url: url.to_owned(), source: error.into() },
            false => Error::Transport { url: url.to_owned(), source: error.into() },
        })
    }

    fn request(
        &self,
        method: &Method,
        url: &str,
        body: Option<(&'static str, Content)>,
    ) -> Result<Request<Body>, Error> {
        let refused = |problem: String| Error::Request { url: url.to_owned(), problem };
        let mut request = Request::builder().method(method).uri(url);
        let header = |what: &str, text: &str| {
            let unfit = |_| refused(format!("{what} contains a character that is not allowed in a header"));
            let mut value = HeaderValue::from_str(text).map_err(unfit)?;
            value.set_sensitive(true);
            Ok::<_, Error>(value)
        };
        if !self.settings.token.is_empty() {
            request = request.header("X-Consul-Token", header("the token", &self.settings.token)?);
        }
        if let Some((user, password)) = &self.settings.basic_auth {
            let credentials = base64::engine::general_purpose::STANDARD.encode(format!("{user}:{password}"));
            request = request.header(AUTHORIZATION, header("the user's name", &format!("Basic {credentials}"))?);
        }
        let body = match body {
            None => Content::Whole(Bytes::new()),
            Some((content_type, content)) => {
                request = request.header(CONTENT_TYPE, content_type);
                content
            }
        };
        request.body(body.into_body()).map_err(|error| refused(error.to_string()))
    }

    /// [Sends](Self::send) a request, and reads the whole answer.
    pub(super) fn exchange(
        &self,
        method: Method,
        target: Target,
        body: Option<(&'static str, Content)>,
        wait: Duration,
    ) -> Exchange<'_, Bytes> {
        Box::pin(async move {
            let (url, response) = self.send(method, target, body, wait).await?;
            let response = read_all(&url, response, ANSWER_BYTES_MAX).await?;
            Ok((url, response))
        })
    }

    /// Asks for an answer whose body the caller reads in [chunks](next_chunk).
    pub(super) fn open_stream(&self, target: Target) -> Exchange<'_, Incoming> {
        Box::pin(async move {
            let (url, response) = self.send(Method::GET, target, None, Duration::ZERO).await?;
            match response.status() {
                StatusCode::OK => Ok((url, response)),
                status => Err(refused(status, read_all(&url, response, ANSWER_BYTES_MAX).await?.body())),
            }
        })
    }

    /// Reads a JSON value; `None` for 404.
    pub(super) async fn read<T: DeserializeOwned>(
        &self,
        target: Target,
        query: &Query,
    ) -> Result<Answer<Option<T>>, Error> {
        let (url, response) = self.exchange(Method::GET, target.query(query), None, wait_of(query)).await?;
        let value = match response.status() {
            StatusCode::OK => Some(decode(&url, response.body())?),
            StatusCode::NOT_FOUND => None,
            status => return Err(refused(status, response.body())),
        };
        Ok(Answer::new(value, response.headers()))
    }

    /// Reads a JSON value from a route that always has one.
    pub(super) async fn read_present<T: DeserializeOwned>(
        &self,
        target: Target,
        query: &Query,
    ) -> Result<Answer<T>, Error> {
        let (url, response) = self.exchange(Method::GET, target.query(query), None, wait_of(query)).await?;
        match response.status() {
            StatusCode::OK => Ok(Answer::new(decode(&url, response.body())?, response.headers())),
            status => Err(refused(status, response.body())),
        }
    }

    /// Reads what the agent knows by itself, whichever datacenter this client asks otherwise.
    pub(super) async fn read_from_agent<T: DeserializeOwned>(&self, path: &str) -> Result<T, Error> {
        Ok(self.in_datacenter("").read_present(Target::new(path), &Query::default()).await?.value)
    }

    /// Sends a body and returns that of the answer, unless it is an error.
    pub(super) async fn write(
        &self,
        method: Method,
        target: Target,
        body: Option<(&'static str, Content)>,
    ) -> Result<Bytes, Error> {
        let (head, body) = self.exchange(method, target, body, Duration::ZERO).await?.1.into_parts();
        if head.status == StatusCode::OK { Ok(body) } else { Err(refused(head.status, &body)) }
    }

    /// Sends JSON and reads JSON.
    pub(super) async fn call<T: DeserializeOwned>(
        &self,
        target: Target,
        body: Option<&impl serde::Serialize>,
    ) -> Result<T, Error> {
        let url = self.address.url(target.as_str());
        let body = body.map(|body| json(&url, body)).transpose()?;
        let answer = self.write(Method::PUT, target, body).await?;
        decode(&url, &answer)
    }
}

/// Whether the server says that ACLs have hidden a part of its answer.
pub(super) fn is_filtered(headers: &HeaderMap) -> bool {
    headers.get("x-consul-results-filtered-by-acls").is_some_and(|value| value == "true")
}

/// How long the server may take to answer a read.
pub(super) fn wait_of(query: &Query) -> Duration {
    if query.index == 0 && query.hash.is_empty() {
        return Duration::ZERO;
    }
    with_jitter(query.wait.unwrap_or(WAIT_DEFAULT))
}

/// The server adds up to a sixteenth to a wait, so that clients don't all come back together.
pub(super) fn with_jitter(wait: Duration) -> Duration {
    wait + wait / 16
}

/// A JSON body.
pub(super) fn json(url: &str, value: &impl serde::Serialize) -> Result<(&'static str, Content), Error> {
    let text =
        serde_json::to_vec(value).map_err(|error| Error::Answer { url: url.to_owned(), problem: error.to_string() })?;
    Ok(("application/json", Content::Whole(text.into())))
}

/// Reads the body of an answer.
pub(super) async fn read_all(
    url: &str,
    response: Response<Incoming>,
    bytes_max: usize,
) -> Result<Response<Bytes>, Error> {
    let (head, body) = response.into_parts();
    match Limited::new(body, bytes_max).collect().await {
        Ok(body) => Ok(Response::from_parts(head, body.to_bytes())),
        Err(error) if error.is::<LengthLimitError>() => {
            Err(Error::Answer { url: url.to_owned(), problem: format!("it is longer than {bytes_max} bytes") })
        }
        Err(source) => Err(Error::Transport { url: url.to_owned(), source }),
    }
}

/// The next bytes of a body; `None` at the end.
pub(super) async fn next_chunk(url: &str, body: &mut Incoming) -> Result<Option<Bytes>, Error> {
    while let Some(frame) = body.frame().await {
        let frame = frame.map_err(|error| Error::Transport { url: url.to_owned(), source: error.into() })?;
        if let Ok(bytes) = frame.into_data() {
            return Ok(Some(bytes));
        }
    }
    Ok(None)
}

/// Decodes the body of an answer.
pub(super) fn decode<T: DeserializeOwned>(url: &str, body: &[u8]) -> Result<T, Error> {
    quorate_json::from_slice(body).map_err(|error| Error::Answer { url: url.to_owned(), problem: error.to_string() })
}

/// Converts a failed answer to an error.
pub(super) fn refused(status: StatusCode, body: &[u8]) -> Error {
    Error::Status { status: status.as_u16(), body: String::from_utf8_lossy(body).trim().to_owned() }
}
