//! One call to a cloud's API: its request, its retries, and the vendor's words if it is refused.

use std::pin::Pin;
use std::time::Duration;

use bytes::Bytes;
use http::header::RETRY_AFTER;
use http::{HeaderValue, Method, Request, Response};
use quorate_base::{Host, percent};
use serde_json::Value;

use crate::client::Client;
use crate::error::Error;
use crate::json;
use crate::local::offload;
use crate::origin::authority;
use crate::secret::{HIDDEN, Secret};
use crate::xml::Element;

/// How long an API may take for one page.
const TIMEOUT: Duration = Duration::from_secs(20);
/// How long a metadata service may take to answer. Where there is none, packets to it often just vanish.
const METADATA_TIMEOUT: Duration = Duration::from_secs(3);
/// The largest page; room for 500 machines of 32 KiB each.
const ANSWER_BYTES_MAX: usize = 16 << 20;
/// The shortest pauses before the retries of a call to a busy server. Each gets up to as much again at random.
const PAUSES_MS: [u64; 2] = [250, 1_000];
/// If the server asks for a longer pause, the call fails, and its error has the pause.
const PAUSE_MAX: Duration = Duration::from_secs(5);
/// The longest `Retry-After` that is believed.
const RETRY_AFTER_MAX: Duration = Duration::from_secs(600);
/// A longer body is not the description of an error.
const REFUSAL_BYTES_MAX: usize = 64 << 10;
/// How much of a vendor's message is logged.
const MESSAGE_CHARACTERS_MAX: usize = 400;

/// A future that is compiled once, and not again wherever it is awaited.
pub(crate) type Pending<'a, T> = Pin<Box<dyn Future<Output = Result<T, Error>> + Send + 'a>>;

/// A request that is safe to repeat.
pub(crate) struct Call {
    pub(crate) request: Request<Bytes>,
    client: Client,
    timeout: Duration,
    /// Servers sometimes quote the request in their errors.
    secrets: Vec<Secret>,
}

/// Text as a part of a URL.
pub(crate) fn escaped(text: &str) -> String {
    percent::encode(text.as_bytes(), percent::COMPONENT).to_string()
}

/// A query or a form. Empty values are left out.
pub(crate) fn form(fields: &[(&str, &str)]) -> String {
    let given = fields.iter().filter(|(_, value)| !value.is_empty());
    Vec::from_iter(given.map(|(name, value)| format!("{name}={}", escaped(value)))).join("&")
}

impl Call {
    pub(crate) fn new(method: Method, url: &str, body: String) -> Result<Self, Error> {
        let request = Request::builder().method(method).uri(url).body(Bytes::from(body));
        let request = request.map_err(|_| Error::new("the URL is malformed"))?;
        Ok(Self { request, client: Client::default(), timeout: TIMEOUT, secrets: Vec::new() })
    }

    pub(crate) fn get(url: &str) -> Result<Self, Error> {
        Self::new(Method::GET, url, String::new())
    }

    pub(crate) fn post_form(url: &str, form: String) -> Result<Self, Error> {
        Self::new(Method::POST, url, form)?.header("content-type", "application/x-www-form-urlencoded")
    }

    pub(crate) fn metadata(method: Method, url: &str) -> Result<Self, Error> {
        Ok(Self { timeout: METADATA_TIMEOUT, ..Self::new(method, url, String::new())?.without_proxy() })
    }

    pub(crate) fn without_proxy(mut self) -> Self {
        self.client.is_direct = true;
        self
    }

    pub(crate) fn through(self, client: &Client) -> Self {
        Self { client: client.clone(), ..self }
    }

    pub(crate) fn header(mut self, name: &'static str, value: &str) -> Result<Self, Error> {
        let value = HeaderValue::from_str(value).map_err(|_| Error::new("it has a control character").about(name))?;
        self.request.headers_mut().insert(name, value);
        Ok(self)
    }

    pub(crate) fn bearer(self, token: &Secret) -> Result<Self, Error> {
        self.hiding(token).header("authorization", &format!("Bearer {}", token.expose()))
    }

    /// Keeps a secret in the request out of errors.
    pub(crate) fn hiding(mut self, secret: &Secret) -> Self {
        if !secret.expose().is_empty() {
            self.secrets.extend([secret.clone(), escaped(secret.expose()).into()]);
        }
        self
    }

    pub(crate) async fn text(self) -> Result<String, Error> {
        self.parsed(|body| Ok(String::from_utf8_lossy(body).trim().to_owned())).await
    }

    pub(crate) async fn json(self) -> Result<Value, Error> {
        self.parsed(json::parse).await
    }

    pub(crate) async fn xml(self) -> Result<Element, Error> {
        self.parsed(Element::parse).await
    }

    /// The answer of an OAuth 2 token endpoint.
    pub(crate) async fn access_token(self) -> Result<Secret, Error> {
        self.parsed(|body| Ok(json::required(&json::parse(body)?, "access_token")?.into())).await
    }

    async fn parsed<T: Send + 'static>(self, parse: fn(&[u8]) -> Result<T, Error>) -> Result<T, Error> {
        let body: Pending<'_, Bytes> = Box::pin(self.body());
        let body = body.await?;
        offload(move || parse(&body)).await.map_err(|error| error.about(authority(self.request.uri())))
    }

    async fn body(&self) -> Result<Bytes, Error> {
        let mut pauses_ms = PAUSES_MS.into_iter();
        loop {
            let answer = self.client.send(self.request.clone(), self.timeout, ANSWER_BYTES_MAX).await?;
            if answer.status().is_success() {
                return Ok(answer.into_body());
            }
            let error = refusal_without(&answer, &self.secrets);
            let is_busy = matches!(answer.status().as_u16(), 429 | 500 | 502..=504);
            let pause = pauses_ms.next().map(|ms| Duration::from_millis(ms + Host::real().random.below(ms)));
            match pause.map(|pause| pause.max(error.retry_after.unwrap_or_default())) {
                Some(pause) if is_busy && pause <= PAUSE_MAX => tokio::time::sleep(pause).await,
                _ => return Err(error.about(authority(self.request.uri()))),
            }
        }
    }
}

/// Why a request was refused: the status, and the vendor's code and message.
pub fn refusal(answer: &Response<Bytes>) -> Error {
    refusal_without(answer, &[])
}

fn refusal_without(answer: &Response<Bytes>, secrets: &[Secret]) -> Error {
    let body = Some(answer.body()).filter(|body| body.len() <= REFUSAL_BYTES_MAX);
    let words = body.and_then(|body| words_of_json(body).or_else(|| words_of_xml(body))).unwrap_or_default();
    let mut text = answer.status().to_string();
    for part in words.into_iter().flatten() {
        let part = secrets.iter().fold(part, |part, secret| part.replace(secret.expose(), HIDDEN));
        text.push_str(": ");
        // In further lines, AWS quotes the request's headers.
        text.extend(part.lines().next().unwrap_or_default().chars().take(MESSAGE_CHARACTERS_MAX));
    }
    let mut error = Error::new(text);
    let seconds = answer.headers().get(RETRY_AFTER).and_then(|value| value.to_str().ok()?.parse().ok());
    error.retry_after = seconds.map(|seconds| Duration::from_secs(seconds).min(RETRY_AFTER_MAX));
    error
}

/// The code and message of Google, Azure, OAuth, ECS or Kubernetes.
fn words_of_json(body: &[u8]) -> Option<[Option<String>; 2]> {
    let body = json::parse(body).ok()?;
    let first = |paths: &[&str]| paths.iter().find_map(|path| json::text(body.pointer(path)?)).map(str::to_owned);
    Some([
        first(&["/error/errors/0/reason", "/error/code", "/error", "/__type", "/reason"]),
        first(&["/error/message", "/error_description", "/message", "/Message"]),
    ])
}

/// Those of EC2, STS, S3 or Azure Storage.
fn words_of_xml(body: &[u8]) -> Option<[Option<String>; 2]> {
    let root = Element::parse(body).ok()?;
    let error = root.all("Errors/Error").into_iter().chain(root.all("Error")).next().unwrap_or(&root);
    Some(["Code", "Message"].map(|name| error.text_of(name).map(str::to_owned)))
}
