//! Signs and sends the requests to an object store, and repeats those that fail for a moment.

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use http::header::AUTHORIZATION;
use http::{Method, Request, Response, StatusCode};
use md5::{Digest as _, Md5};
use quorate_base::WallClock as _;
use quorate_base::host::RealWallClock;
use quorate_cloud::aws::{self, Credentials};
use quorate_cloud::azure::SharedKey;
use quorate_cloud::xml::Element;
use quorate_cloud::{Client, Secret, refusal};

/// How long one request may take: enough for a part at 30 KiB/s.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(300);

/// The largest answer. A page of a listing has 1,000 keys of up to 1 KiB, each with its properties.
const ANSWER_BYTES_MAX: usize = 8 << 20;

/// The pauses before the second and the third try. S3 answers a few requests with 500 or 503 even when it is healthy.
const RETRY_PAUSES: [Duration; 2] = [Duration::from_millis(250), Duration::from_secs(1)];

/// What AWS's SDKs retry whatever the status is.
const TRANSIENT_CODES: [&str; 7] = [
    "BandwidthLimitExceeded",
    "InternalError",
    "PriorRequestNotComplete",
    "RequestTimeout",
    "RequestTimeoutException",
    "SlowDown",
    "Throttling",
];

/// How a request proves who sends it.
pub(crate) enum Authorization {
    Aws {
        credentials: Credentials,
        region: String,
    },
    SharedKey(Box<SharedKey>),
    Bearer(Secret),
    /// For an emulator.
    Anonymous,
}

pub(crate) struct Requests {
    pub(crate) client: Client,
    pub(crate) authorization: Authorization,
}

impl Requests {
    /// The answer, whatever its status.
    pub(crate) async fn send(
        &self,
        method: Method,
        url: &str,
        headers: &[(&str, &str)],
        body: Bytes,
    ) -> Result<Response<Bytes>> {
        let request = Request::builder().method(method).uri(url);
        let request = headers.iter().fold(request, |request, (name, value)| request.header(*name, *value));
        let response = self.with_retries(request.body(body).context("the request can't be sent")?).await?;
        Ok(if response.status().is_success() { response } else { response.map(|body| self.without_token(body)) })
    }

    /// Some servers quote the request's headers when they refuse it.
    fn without_token(&self, body: Bytes) -> Bytes {
        let token = match &self.authorization {
            Authorization::Aws { credentials, .. } => credentials.session_token.as_ref(),
            Authorization::Bearer(token) => Some(token),
            Authorization::SharedKey(_) | Authorization::Anonymous => None,
        };
        let Some(token) = token else { return body };
        String::from_utf8_lossy(&body).replace(token.expose(), "hidden").into()
    }

    async fn with_retries(&self, request: Request<Bytes>) -> Result<Response<Bytes>> {
        for pause in RETRY_PAUSES {
            match self.once(request.clone()).await {
                Ok(response) if !is_transient(&response) => return Ok(response),
                _ => tokio::time::sleep(pause).await,
            }
        }
        self.once(request).await
    }

    async fn once(&self, mut request: Request<Bytes>) -> Result<Response<Bytes>> {
        match &self.authorization {
            Authorization::Aws { credentials, region } => {
                aws::sign(&mut request, credentials, region, "s3", RealWallClock.now_ms())?;
            }
            Authorization::SharedKey(key) => key.sign(&mut request)?,
            Authorization::Bearer(token) => {
                let value = format!("Bearer {}", token.expose()).parse().context("the access token is malformed")?;
                request.headers_mut().insert(AUTHORIZATION, value);
            }
            Authorization::Anonymous => {}
        }
        Ok(self.client.send(request, REQUEST_TIMEOUT, ANSWER_BYTES_MAX).await?)
    }
}

/// Whether a request may succeed if it is sent again. S3 reports some such errors with the status 400, and those of a
/// long operation after it has sent 200.
fn is_transient(answer: &Response<Bytes>) -> bool {
    let error = || Element::parse(answer.body()).ok().filter(|root| root.name == "Error");
    match answer.status().as_u16() {
        408 | 429 | 500 | 502..=504 => true,
        200 => error().is_some(),
        _ => error().is_some_and(|error| error.text_of("Code").is_some_and(|code| TRANSIENT_CODES.contains(&code))),
    }
}

/// The answer, if its status says that the request succeeded.
pub(crate) fn successful(answer: Response<Bytes>) -> Result<Response<Bytes>> {
    if answer.status().is_success() { Ok(answer) } else { Err(refusal(&answer).into()) }
}

/// The outcome of a deletion. The object may be gone because the answer to an earlier try was lost.
pub(crate) fn deleted(answer: Response<Bytes>) -> Result<()> {
    if answer.status() == StatusCode::NOT_FOUND { Ok(()) } else { successful(answer).map(drop) }
}

/// The value of `Content-MD5`.
pub(crate) fn content_md5(body: &[u8]) -> String {
    STANDARD.encode(Md5::digest(body))
}

/// The XML of an answer. S3 may report an error there after it has sent the status 200.
pub(crate) fn document(answer: &Response<Bytes>, root: &str) -> Result<Element> {
    let document = Element::parse(answer.body())?;
    ensure!(document.name == root, "expected {root}, but got {}", refusal(answer));
    Ok(document)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn errors_that_pass_are_known_by_their_code() {
        let is_retried = |status: u16, body: &str| {
            is_transient(&Response::builder().status(status).body(body.to_owned().into()).unwrap())
        };
        let error = |code: &str| format!("<Error><Code>{code}</Code></Error>");
        assert!(is_retried(400, &error("RequestTimeout")));
        assert!(is_retried(200, &format!("  \n<?xml version=\"1.0\"?>{}", error("InternalError"))));
        assert!(is_retried(503, ""));
        assert!(!is_retried(400, &error("InvalidDigest")) && !is_retried(403, &error("AccessDenied")));
        assert!(!is_retried(200, "") && !is_retried(200, "<ListBucketResult><Key>Error</Key></ListBucketResult>"));
    }

    #[test]
    fn an_error_after_the_status_200_is_an_error() {
        let read = |text: &'static str| document(&Response::new(text.into()), "Done").map(drop);
        assert!(read("  <?xml version=\"1.0\"?>\n <Done/>").is_ok());
        let error = read("<Error><Code>InternalError</Code><Message>Try again</Message></Error>").unwrap_err();
        assert!(error.to_string().contains("InternalError"), "{error}");
    }
}
