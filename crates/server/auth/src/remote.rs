//! Requests to the provider of one auth method: few at a time, and each with a time-out.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use hyper::header::{ACCEPT, AUTHORIZATION, CONTENT_TYPE, LOCATION, USER_AGENT};
use hyper::{Request, Response};
use quorate_api::client::Authorities;
use quorate_base::Host;
use tokio::sync::Semaphore;

use crate::error::Error;
use crate::url::redirected;
use crate::web::Web;

/// How long a request to a provider may take, including the wait for its turn.
const CALL_TIMEOUT: Duration = Duration::from_secs(10);
/// How many requests one auth method sends concurrently.
const CALLS_MAX: usize = 16;
/// How many redirects are followed to a public document.
const REDIRECTS_MAX: usize = 3;
/// Kubernetes serves its keys only as the second type. Others label JSON as they like.
const MEDIA_TYPES: &str = "application/json, application/jwk-set+json, */*;q=0.1";

/// The way to one auth method's provider. Clones share its limits.
#[derive(Clone)]
pub(crate) struct Remote {
    web: Arc<dyn Web>,
    calls: Arc<Semaphore>,
    authorities: Authorities,
    pub(crate) host: Host,
}

/// A request to a provider.
#[derive(Default)]
pub(crate) struct Call<'a> {
    pub(crate) url: &'a str,
    /// The value of the header `Authorization`.
    pub(crate) authorization: Option<String>,
    /// The content type and the body of a POST.
    pub(crate) body: Option<(&'static str, String)>,
}

impl Remote {
    pub(crate) fn new(authorities: Authorities, host: Host, web: Arc<dyn Web>) -> Self {
        Self { web, calls: Arc::new(Semaphore::new(CALLS_MAX)), authorities, host }
    }

    /// Sends a request. Redirects are not followed, so a credential goes nowhere else.
    pub(crate) async fn call(&self, call: Call<'_>) -> Result<Response<Bytes>, Error> {
        let url = call.url;
        self.send(call).await.map_err(|error| error.to_string().replace(url, &without_credentials(url)).into())
    }

    async fn send(&self, call: Call<'_>) -> Result<Response<Bytes>, Error> {
        let url = call.url;
        let mut request = Request::get(url).header(ACCEPT, MEDIA_TYPES).header(USER_AGENT, "Quorate");
        if let Some(authorization) = call.authorization {
            request = request.header(AUTHORIZATION, authorization);
        }
        let request = match call.body {
            Some((kind, body)) => request.method("POST").header(CONTENT_TYPE, kind).body(body.into()),
            None => request.body(Bytes::new()),
        };
        let request = request.map_err(|error| format!("{url}: the request can't be sent: {error}"))?;
        let answer = tokio::time::timeout(CALL_TIMEOUT, async {
            let _turn = self.calls.acquire().await;
            self.web.fetch(request, &self.authorities).await
        });
        answer.await.map_err(|_| format!("{url}: no answer within {CALL_TIMEOUT:?}"))?
    }

    /// Reads a public document. Errors leave out the body: anybody may see them, and the server may be internal.
    pub(crate) async fn document(&self, url: &str) -> Result<Bytes, Error> {
        let mut url = url.to_owned();
        for _ in 0..=REDIRECTS_MAX {
            let answer = self.call(Call { url: &url, ..Call::default() }).await?;
            let status = answer.status();
            if status.is_success() {
                return Ok(answer.into_body());
            }
            let location = answer.headers().get(LOCATION).filter(|_| status.is_redirection());
            let next = location.and_then(|location| redirected(&url, location.to_str().ok()?));
            url = next.ok_or_else(|| format!("{}: {status}", without_credentials(&url)))?;
        }
        Err(format!("{}: stopped after {REDIRECTS_MAX} redirects", without_credentials(&url)).into())
    }
}

/// A URL without its user and its query, for errors that anybody may see.
fn without_credentials(url: &str) -> String {
    let url = url.split_once('?').map_or(url, |(before, _)| before);
    let Some((scheme, rest)) = url.split_once("://") else { return url.to_owned() };
    let host_at = rest.split('/').next().and_then(|authority| authority.rfind('@')).map_or(0, |at| at + 1);
    format!("{scheme}://{}", &rest[host_at..])
}

#[cfg(test)]
mod tests {
    #[test]
    fn errors_name_no_credentials() {
        let shown = super::without_credentials("https://user:secret@example.com/keys/@a?key=secret");
        assert_eq!(shown, "https://example.com/keys/@a");
    }
}
