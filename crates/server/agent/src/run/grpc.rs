//! gRPC: calls the standard health service (`grpc.health.v1.Health/Check`) over HTTP/2, and passes if it answers
//! SERVING.
//!
//! The request has the service's name in field 1, and the answer has the status there. `prost` encodes a `String` and a
//! `u64` as just such messages, so they need no types of their own.

use std::time::Duration;

use bytes::Bytes;
use futures_util::FutureExt as _;
use http_body_util::{BodyExt as _, Full, Limited};
use hyper::client::conn::http2;
use hyper::header::{CONTENT_TYPE, HeaderMap, HeaderValue, TE, USER_AGENT};
use hyper::rt::Executor;
use hyper::{Method, Request, Uri};
use hyper_util::rt::TokioIo;
use prost::Message as _;
use quorate_base::Host;
use quorate_base::network::Stream;

use super::tls::{Alpn, TlsConfigs};
use super::{RunError, critical, dial, exchange, passing};
use crate::definition::Grpc;
use crate::machine::RunResult;

/// The largest answer. A few bytes are expected.
const ANSWER_BYTES_MAX: usize = 4096;
/// The serving status that passes.
const SERVING: u64 = 1;

pub(super) async fn run(tls: &TlsConfigs, host: &Host, check: &Grpc, timeout: Duration) -> RunResult {
    match tokio::time::timeout(timeout, ask(tls, host, check)).await {
        Ok(Ok(())) => passing(format!("gRPC check {}: success", check.endpoint)),
        Ok(Err(problem)) => critical(problem.to_string()),
        Err(_) => critical("rpc error: code = DeadlineExceeded desc = context deadline exceeded"),
    }
}

fn unavailable(problem: &str) -> String {
    format!(
        "rpc error: code = Unavailable desc = connection error: desc = \"transport: Error while dialing {problem}\""
    )
}

async fn ask(tls: &TlsConfigs, host: &Host, check: &Grpc) -> Result<(), RunError> {
    let address = check.address();
    let stream = dial::tcp(address).await.map_err(|problem| unavailable(&problem.to_string()))?;
    match &check.tls {
        None => call(Box::new(stream), "http", host, check).await,
        Some(how) => {
            let name = dial::host(address)?;
            let stream = tls
                .connect(stream, name, how, Alpn::Http2)
                .await
                .map_err(|problem| unavailable(&format!("authentication handshake failed: {problem}")))?;
            call(Box::new(stream), "https", host, check).await
        }
    }
}

/// The connection broke, or the server doesn't speak HTTP/2.
fn broken(_: hyper::Error) -> String {
    "rpc error: code = Unavailable desc = connection closed".to_owned()
}

/// Runs hyper's tasks on the host.
#[derive(Clone)]
struct HostExecutor(Host);

impl<F: Future<Output = ()> + Send + 'static> Executor<F> for HostExecutor {
    fn execute(&self, task: F) {
        self.0.spawn(task);
    }
}

/// The stream is boxed, so that the HTTP/2 client is compiled only once.
async fn call(stream: Box<dyn Stream>, scheme: &str, host: &Host, check: &Grpc) -> Result<(), RunError> {
    let (mut sender, connection) =
        http2::handshake(HostExecutor(host.clone()), TokioIo::new(stream)).await.map_err(broken)?;
    let request = request(scheme, check)?;
    exchange::while_connected(connection.boxed(), async {
        let (head, body) = sender.send_request(request).await.map_err(broken)?.into_parts();
        if !head.status.is_success() {
            return Err(format!(
                "rpc error: code = Unknown desc = unexpected HTTP status code {}",
                head.status.as_str()
            )
            .into());
        }
        refuse_error(&head.headers)?;
        let body = Limited::new(body, ANSWER_BYTES_MAX).collect().await;
        let body = body.map_err(|_| "rpc error: code = Internal desc = the answer can't be read")?;
        let trailers = body.trailers().filter(|trailers| quorate_grpc::has_status(trailers));
        refuse_error(trailers.ok_or("rpc error: code = Internal desc = the answer ended without a status")?)?;
        match read_health_reply(&body.to_bytes()) {
            Some(SERVING) => Ok(()),
            Some(status) => Err(format!("gRPC {} serving status: {}", check.endpoint, status_word(status)).into()),
            None => Err("rpc error: code = Internal desc = the answer is not a health response".into()),
        }
    })
    .await
}

fn request(scheme: &str, check: &Grpc) -> Result<Request<Full<Bytes>>, RunError> {
    let uri = format!("{scheme}://{}/grpc.health.v1.Health/Check", check.address());
    let uri: Uri = uri.parse().map_err(|_| format!("{:?} is not an address", check.address()))?;
    let mut request = Request::new(Full::new(health_request(check.service())));
    *request.method_mut() = Method::POST;
    *request.uri_mut() = uri;
    let headers = request.headers_mut();
    headers.insert(CONTENT_TYPE, HeaderValue::from_static(quorate_grpc::CONTENT_TYPE));
    headers.insert(TE, HeaderValue::from_static("trailers"));
    headers.insert(USER_AGENT, HeaderValue::from_static("Consul Health Check"));
    Ok(request)
}

/// Fails if headers or trailers have a status other than OK.
fn refuse_error(headers: &HeaderMap) -> Result<(), RunError> {
    let Some((code, reason)) = quorate_grpc::failure(headers) else { return Ok(()) };
    Err(format!("rpc error: code = {} desc = {reason}", code_word(code)).into())
}

/// The name of a gRPC status code.
fn code_word(number: &str) -> &str {
    const WORDS: [&str; 17] = [
        "OK",
        "Canceled",
        "Unknown",
        "InvalidArgument",
        "DeadlineExceeded",
        "NotFound",
        "AlreadyExists",
        "PermissionDenied",
        "ResourceExhausted",
        "FailedPrecondition",
        "Aborted",
        "OutOfRange",
        "Unimplemented",
        "Internal",
        "Unavailable",
        "DataLoss",
        "Unauthenticated",
    ];
    number.parse().ok().and_then(|at: usize| WORDS.get(at).copied()).unwrap_or(number)
}

/// The name of a serving status.
fn status_word(status: u64) -> String {
    match status {
        0 => "UNKNOWN".to_owned(),
        2 => "NOT_SERVING".to_owned(),
        3 => "SERVICE_UNKNOWN".to_owned(),
        other => other.to_string(),
    }
}

fn health_request(service: &str) -> Bytes {
    let mut framed = Vec::new();
    quorate_grpc::put_message(&mut framed, &String::from(service).encode_to_vec());
    framed.into()
}

/// Reads the status in the framed answer of a health service; `None` if it isn't one. Unknown fields are skipped.
pub fn read_health_reply(body: &[u8]) -> Option<u64> {
    u64::decode(quorate_grpc::only_message(body)?).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn requests_name_the_service() {
        assert_eq!(&health_request("")[..], [0, 0, 0, 0, 0]);
        assert_eq!(&health_request("ab")[..], [0, 0, 0, 0, 4, 0x0a, 2, b'a', b'b']);
        assert_eq!(&health_request(&"x".repeat(200))[..8], [0, 0, 0, 0, 203, 0x0a, 0xc8, 1]);
    }

    #[test]
    fn answers_are_read() {
        for (body, reply) in [
            (&[0, 0, 0, 0, 2, 8, 1][..], Some(SERVING)),
            (&[0, 0, 0, 0, 2, 8, 2], Some(2)),
            (&[0, 0, 0, 0, 0], Some(0)),
            (&[0, 0, 0, 0, 5, 0x12, 1, 9, 8, 1], Some(SERVING)),
            (&[1, 0, 0, 0, 2, 8, 1], None),
            (&[0, 0, 0, 0, 3, 8, 1], None),
            (&[0, 0, 0, 0, 1, 8], None),
            (&[0, 0, 0, 0, 2, 0x12, 9], None),
            (&[], None),
        ] {
            assert_eq!(read_health_reply(body), reply, "{body:?}");
        }
    }
}
