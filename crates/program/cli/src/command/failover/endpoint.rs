//! Finds the server to ask, and asks it.

use std::time::Duration;

use base64::Engine as _;
use bytes::Bytes;
use hyper::header::{AUTHORIZATION, HeaderName, HeaderValue};
use hyper::{HeaderMap, Method, Request, Response, StatusCode};
use quorate_api::client::{Authorities, TlsSettings, unescaped};
use serde_json::Value;
use tokio::time::{sleep, timeout};

use super::given;
use crate::flags::FailoverApiFlags;

const DEFAULT_API: &str = "http://localhost:3000";
/// How long a server may take to say whether it leads.
const CHECK_TIMEOUT: Duration = Duration::from_secs(1);
/// How long a read may take.
const READ_TIMEOUT: Duration = Duration::from_secs(60);
/// How long a change may take. A takeover waits for replicas and hooks.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(60 * 60);
/// The pauses between the tries of a read. Together they outlast an election.
const PAUSES_MS: [u64; 5] = [100, 200, 500, 1_000, 2_000];
/// The largest answer: enough for a list of 20,000 database servers.
const ANSWER_BYTES_MAX: usize = 256 << 20;
/// How much is shown of an answer that is not JSON.
const SHOWN_CHARACTERS_MAX: usize = 200;

/// The failover API of one server.
pub(super) struct Endpoint {
    /// Ends with `/api`, and has no credentials.
    url: String,
    headers: HeaderMap,
    authorities: Authorities,
}

impl Endpoint {
    /// The only server that flags and environment name; or of several the leader, or else one that reaches it.
    pub(super) async fn choose(flags: &FailoverApiFlags) -> Result<Self, String> {
        let listed = given(flags.api.as_ref(), "ORCHESTRATOR_API").unwrap_or_else(|| DEFAULT_API.to_owned());
        let mut all: Vec<Self> =
            listed.split_whitespace().map(|url| Self::new(url, flags)).collect::<Result<_, _>>()?;
        if all.len() == 1 {
            return Ok(all.remove(0));
        }
        let mut problems = Vec::new();
        for check in ["leader-check", "routed-leader-check"] {
            problems.clear();
            for number in 0..all.len() {
                match all[number].send(Method::GET, check, CHECK_TIMEOUT).await {
                    Ok(answer) if answer.status() == StatusCode::OK => return Ok(all.swap_remove(number)),
                    Ok(answer) => problems.push(all[number].unexpected(&answer)),
                    Err(problem) => problems.push(problem),
                }
            }
        }
        Err(format!("Cannot determine leader: {}", problems.join("; ")))
    }

    fn new(url: &str, flags: &FailoverApiFlags) -> Result<Self, String> {
        let (scheme, rest) = url.split_once("://").unwrap_or(("http", url));
        let (credentials, rest) = rest.rsplit_once('@').map_or((None, rest), |(before, rest)| (Some(before), rest));
        let rest = rest.trim_end_matches('/');
        let url = format!("{scheme}://{}/api", rest.strip_suffix("/api").unwrap_or(rest));
        Ok(Self { url, headers: headers(flags, credentials)?, authorities: authorities(flags)? })
    }

    pub(super) fn url(&self) -> &str {
        &self.url
    }

    /// Reads a route. Tries again while nothing answers, or only a proxy does.
    pub(super) async fn get(&self, route: &str) -> Result<Value, String> {
        let mut pauses_ms = PAUSES_MS.into_iter();
        loop {
            let (result, may_pass) = match self.send(Method::GET, route, READ_TIMEOUT).await {
                Ok(answer) => (self.decode(&answer), answer.status().is_server_error()),
                Err(problem) => (Err(format!("Cannot access {problem}")), true),
            };
            match pauses_ms.next().filter(|_| result.is_err() && may_pass) {
                Some(pause_ms) => sleep(Duration::from_millis(pause_ms)).await,
                None => return result,
            }
        }
    }

    /// Asks for a change, once.
    pub(super) async fn post(&self, route: &str) -> Result<Value, String> {
        let unsure = |problem| format!("{problem}\nIf the request has arrived, the change may have been made.");
        let answer = self.send(Method::POST, route, CHANGE_TIMEOUT).await.map_err(unsure)?;
        let is_refused = answer.status().is_client_error();
        self.decode(&answer).map_err(|problem| if is_refused { problem } else { unsure(problem) })
    }

    async fn send(&self, method: Method, route: &str, limit: Duration) -> Result<Response<Bytes>, String> {
        let url = format!("{}/{route}", self.url);
        let request = Request::builder().method(method).uri(&url).body(Bytes::new());
        let mut request = request.map_err(|error| format!("{url}: {error}"))?;
        request.headers_mut().extend(self.headers.clone());
        let answer = timeout(limit, self.authorities.fetch(request, ANSWER_BYTES_MAX)).await;
        answer.map_err(|_| format!("{url}: no answer within {limit:?}"))?.map_err(|error| error.to_string())
    }

    /// The body of a success, or of an error in an envelope.
    fn decode(&self, answer: &Response<Bytes>) -> Result<Value, String> {
        let body = quorate_json::value(answer.body()).ok();
        body.filter(|body| answer.status().is_success() || body["Code"] == "ERROR")
            .ok_or_else(|| self.unexpected(answer))
    }

    fn unexpected(&self, answer: &Response<Bytes>) -> String {
        let body: String = String::from_utf8_lossy(answer.body()).trim().chars().take(SHOWN_CHARACTERS_MAX).collect();
        format!("{} answers {}: {body}", self.url, answer.status())
    }
}

fn authorities(flags: &FailoverApiFlags) -> Result<Authorities, String> {
    let files = [&flags.ca_file, &flags.client_cert, &flags.client_key].map(|path| path.as_ref().map(Into::into));
    match files {
        [None, None, None] => Ok(Authorities::of_machine()),
        [authority_file, certificate_file, key_file] => {
            let settings = TlsSettings { authority_file, certificate_file, key_file, ..TlsSettings::default() };
            Authorities::from_settings(&settings).map_err(|error| error.to_string())
        }
    }
}

/// The headers that say who asks. `in_url` is the `user:password` of the URL.
fn headers(flags: &FailoverApiFlags, in_url: Option<&str>) -> Result<HeaderMap, String> {
    let value = |text: &str| HeaderValue::from_str(text).map_err(|_| "the credentials don't fit into a header");
    let password = || given(None, "ORCHESTRATOR_AUTH_PASSWORD").unwrap_or_default();
    let of_environment = || given(None, "ORCHESTRATOR_AUTH_USER").map(|user| format!("{user}:{}", password()));
    let basic = flags.auth.clone().or_else(of_environment).map(String::into_bytes).or(in_url.map(unescaped));
    let basic =
        basic.map(|credentials| format!("Basic {}", base64::engine::general_purpose::STANDARD.encode(credentials)));
    let bearer = given(flags.token.as_ref(), "QUORATE_FAILOVER_TOKEN").map(|token| format!("Bearer {token}"));

    let mut headers = HeaderMap::new();
    if let Some(authorization) = bearer.or(basic) {
        headers.insert(AUTHORIZATION, value(&authorization)?);
    }
    if let Some(line) = given(flags.headers_auth.as_ref(), "ORCHESTRATOR_AUTH_USER_HEADER") {
        let parts = line.split_once(':').and_then(|(name, user)| Some((HeaderName::try_from(name).ok()?, user)));
        let (name, user) = parts.ok_or("-headers-auth must have the form HEADER:USER")?;
        headers.insert(name, value(user.trim())?);
    }
    Ok(headers)
}
