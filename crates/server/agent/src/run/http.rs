//! HTTP: requests a URL. 2xx passes, 429 warns, anything else is critical. Each run opens a new connection, since an
//! old one would not show that the server refuses new ones.
//!
//! The status decides. The output has the part of the body that arrives before the time-out; as in Consul, it doesn't
//! matter if the body is slow, endless or broken.

mod hop;

use std::borrow::Cow;
use std::time::Duration;

use futures_util::future::BoxFuture;
use hyper::header::{CONTENT_ENCODING, HeaderValue, LOCATION};
use hyper::{Method, Response, StatusCode};
use quorate_base::network::Stream;
use quorate_base::percent;
use quorate_state::CheckStatus;
use tokio::time::{Instant, timeout_at};

use self::hop::Hop;
use super::body::BodyMode;
use super::exchange::{self, Received};
use super::output::Tail;
use super::response_head::STATUS_HEADER;
use super::tls::{Alpn, TlsConfigs, is_not_tls};
use super::{RunError, critical, dial};
use crate::definition::Http;
use crate::machine::RunResult;
use crate::url::{self, Url};

/// The most requests of one run, including redirects, as in Go.
const REQUESTS_MAX: usize = 10;
/// How many bytes of a body are read, after decompression. Health responses are far shorter; this cuts off endless
/// ones.
const BODY_BYTES_MAX: usize = 16 << 20;
const TIMED_OUT: &str = "context deadline exceeded (Client.Timeout exceeded while awaiting headers)";

pub(super) async fn run(tls: &TlsConfigs, check: &Http, timeout: Duration, bytes_max: usize) -> RunResult {
    match follow(tls, check, timeout, bytes_max).await {
        Err(Failed { url: None, problem }) => critical(problem.to_string()),
        Err(Failed { url: Some(url), problem }) => critical(format!("{} {url:?}: {problem}", verb(&check.method))),
        Ok((answer, tail)) => {
            let status = answer.status();
            let url = url::shown(&check.url);
            let what = format!("{} {url}: {}", check.method, status_text(&answer));
            RunResult {
                status: match status {
                    StatusCode::TOO_MANY_REQUESTS => CheckStatus::Warning,
                    status if status.is_success() => CheckStatus::Passing,
                    _ => CheckStatus::Critical,
                },
                output: format!("HTTP {what} Output: {}", tail.text()),
            }
        }
    }
}

/// Why there is no answer.
struct Failed {
    /// The request that failed, as it may be [shown](url::shown); `None` if there was none.
    url: Option<String>,
    problem: RunError,
}

/// Sends requests the way HTTP checks do, for other uses.
#[derive(Default)]
pub struct Sender(TlsConfigs);

impl Sender {
    /// Sends a request. Returns the status and the end of the body, or an error in Go's words if there is no answer.
    /// That doesn't name the URL, since a webhook has its secret in the path.
    ///
    /// Boxed, so that the caller's crate doesn't compile the HTTP client again.
    pub fn send<'a>(
        &'a self,
        request: &'a Http,
        timeout: Duration,
        bytes_max: usize,
    ) -> BoxFuture<'a, Result<(u16, Tail), RunError>> {
        Box::pin(async move {
            let (answer, tail) = follow(&self.0, request, timeout, bytes_max).await.map_err(|it| it.problem)?;
            Ok((answer.status().as_u16(), tail))
        })
    }
}

/// The status of an answer with its reason phrase, as they were sent.
fn status_text(answer: &Response<()>) -> Cow<'_, str> {
    String::from_utf8_lossy(answer.headers().get(STATUS_HEADER).map_or(&[], HeaderValue::as_bytes))
}

/// The method as it begins Go's errors: `Get`.
fn verb(method: &str) -> String {
    let (first, rest) = method.split_at_checked(1).unwrap_or((method, ""));
    first.to_owned() + &rest.to_ascii_lowercase()
}

/// Sends the request, and follows redirects.
async fn follow(
    tls: &TlsConfigs,
    check: &Http,
    timeout: Duration,
    bytes_max: usize,
) -> Result<(Response<()>, Tail), Failed> {
    let deadline = Instant::now() + timeout;
    let invalid = |problem| Failed { url: None, problem };
    let failed = |hop: &Hop<'_>, problem| Failed { url: Some(url::shown(&hop.url.to_string())), problem };
    Method::from_bytes(check.method.as_bytes())
        .map_err(|_| invalid(format!("net/http: invalid method {:?}", check.method).into()))?;
    let url = Url::parse(&check.url).map_err(|problem| invalid(format!("the URL is not valid: {problem}").into()))?;
    let mut hop = Hop::first(check, url);
    let mut requests = 0;
    loop {
        requests += 1;
        let mut received = Received::new(BODY_BYTES_MAX, bytes_max);
        let asked = timeout_at(deadline, ask(tls, &hop, &mut received)).await;
        let Some(head) = received.head.take() else {
            let problem = asked.unwrap_or_else(|_| Err(TIMED_OUT.into())).err().unwrap_or_else(|| "".into());
            return Err(failed(&hop, problem));
        };
        let Some(location) = location(check, &head) else { return Ok((head, received.into_tail())) };
        let next = hop.next(&location, head.status());
        hop = next.map_err(|problem| failed(&hop, format!("failed to parse Location header: {problem}").into()))?;
        if requests == REQUESTS_MAX {
            return Err(failed(&hop, format!("stopped after {REQUESTS_MAX} redirects").into()));
        }
    }
}

/// The target of a redirect, if it is followed.
fn location(check: &Http, head: &Response<()>) -> Option<String> {
    let leads_on = check.follow_redirects && matches!(head.status().as_u16(), 301..=303 | 307 | 308);
    let location = head.headers().get(LOCATION).filter(|_| leads_on)?;
    // Bytes that are not UTF-8 go back to the server as they came.
    let mut text = String::new();
    for chunk in location.as_bytes().utf8_chunks() {
        text.push_str(chunk.valid());
        text.extend(chunk.invalid().iter().copied().map(percent::encode_byte));
    }
    Some(text).filter(|location| !location.is_empty())
}

/// What to do with the body that follows a head.
fn body_mode(hop: &Hop<'_>, head: &Response<()>) -> BodyMode {
    let is_packed =
        || head.headers().get(CONTENT_ENCODING).is_some_and(|value| value.as_bytes().eq_ignore_ascii_case(b"gzip"));
    match location(hop.check, head) {
        Some(_) => BodyMode::Nothing,
        None if hop.accepts_gzip() && is_packed() => BodyMode::Unpacked,
        None => BodyMode::AsItIs,
    }
}

/// Reads an answer from bytes, the way a run does from a connection. Returns the status with the end of the body, or
/// with the URL of a redirect. For the fuzzer.
pub async fn read_http_answer(answer: Vec<u8>) -> Result<(u16, String), RunError> {
    const KEPT_MAX: usize = 4096;
    let check = Http { method: "GET".to_owned(), follow_redirects: true, ..Http::default() };
    let hop = Hop::first(&check, Url::parse("http://user:secret@server.test:81/a/b?c")?);
    let mut received = Received::new(BODY_BYTES_MAX, KEPT_MAX);
    let stream = Box::new(tokio::io::join(std::io::Cursor::new(answer), tokio::io::sink()));
    let answered = exchange::http1(stream, hop.request()?, &mut received, &|head| body_mode(&hop, head)).await;
    let Some(head) = received.head.take() else {
        return Err(answered.err().map_or_else(|| "".into(), RunError::Exchange));
    };
    let text = match location(&check, &head) {
        Some(location) => hop.next(&location, head.status())?.url.to_string(),
        None => received.into_tail().text(),
    };
    Ok((head.status().as_u16(), text))
}

async fn ask(tls: &TlsConfigs, hop: &Hop<'_>, received: &mut Received) -> Result<(), RunError> {
    let default_port = match &*hop.url.scheme {
        "http" => 80,
        "https" => 443,
        other => return Err(format!("unsupported protocol scheme {other:?}").into()),
    };
    if hop.url.host.is_empty() {
        return Err("http: no Host in request URL".into());
    }
    let request = hop.request()?;
    let mode = |head: &Response<()>| body_mode(hop, head);
    let stream = dial::tcp(&hop.url.address(default_port)).await?;
    let stream: Box<dyn Stream> = if default_port == 80 {
        Box::new(stream)
    } else {
        let stream = tls.connect(stream, hop.url.host_name(), &hop.check.tls, Alpn::Anything).await;
        let stream = stream.map_err(|problem| match &problem {
            RunError::Handshake(error) if is_not_tls(error) => "http: server gave HTTP response to HTTPS client".into(),
            _ => problem,
        })?;
        Box::new(stream)
    };
    exchange::http1(stream, request, received, &mode).await.map_err(RunError::Exchange)
}
