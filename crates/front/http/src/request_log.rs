//! Logs each request at the level DEBUG, without the tokens in its URL.

use hyper::{Method, Request, StatusCode, Uri};
use tokio::time::Instant;

use crate::path;
use crate::stream::{ClientAddress, Peer};

/// A request that is logged once it is answered.
pub(crate) struct RequestLog {
    started: Instant,
    method: Method,
    url: String,
    peer: Peer,
}

impl RequestLog {
    /// Starts the log entry if DEBUG is enabled. Otherwise this costs nothing.
    pub(crate) fn new<B>(request: &Request<B>, peer: Peer) -> Option<Self> {
        tracing::enabled!(tracing::Level::DEBUG).then(|| Self {
            started: Instant::now(),
            method: request.method().clone(),
            url: without_tokens(request.uri()),
            peer,
        })
    }

    /// Writes the entry, in Consul's words.
    pub(crate) fn finish(self, status: StatusCode) {
        let Self { started, method, url, peer } = self;
        let latency = started.elapsed();
        tracing::debug!(%method, url, status = status.as_u16(), from = %ClientAddress(peer), ?latency, "Request finished");
    }
}

/// What replaces a token.
pub(crate) const HIDDEN: &str = "<hidden>";

/// What can follow `/v1/acl/` without a secret after it. Older versions of the API put tokens there, as in
/// `/v1/acl/info/TOKEN`, and people mistake a token's secret for its accessor.
const NAMED_BY_NO_SECRET: &[&str] = &["auth-method", "binding-rule", "policy", "role", "rules", "templated-policy"];

/// The path of a request, with anything replaced that may be a token.
pub(crate) fn path_without_tokens(raw: &str) -> String {
    let clean = path::cleaned(raw);
    let below_acl = clean.as_deref().unwrap_or(raw).strip_prefix("/v1/acl/");
    match below_acl.and_then(|rest| rest.split_once(['/', '%'])) {
        Some((kind, _)) if !NAMED_BY_NO_SECRET.contains(&kind) => format!("/v1/acl/{kind}/{HIDDEN}"),
        _ => raw.to_owned(),
    }
}

/// The path and query of a request, with its tokens replaced.
fn without_tokens(uri: &Uri) -> String {
    let mut url = path_without_tokens(uri.path());
    let mut separator = '?';
    for parameter in uri.query().into_iter().flat_map(|query| query.split('&')) {
        url.push(separator);
        separator = '&';
        match parameter.split_once('=') {
            // A name with escapes could be any name.
            Some((name, _)) if name == "token" || name.contains('%') => url.push_str(&format!("{name}={HIDDEN}")),
            _ => url.push_str(parameter),
        }
    }
    url
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tokens_are_hidden_and_nothing_else() {
        for (url, shown) in [
            ("/v1/kv/a%20b?raw&index=5", "/v1/kv/a%20b?raw&index=5"),
            ("/v1/kv/a?token=secret&dc=x&token=", "/v1/kv/a?token=<hidden>&dc=x&token=<hidden>"),
            ("/v1/kv/a?%74oken=secret", "/v1/kv/a?%74oken=<hidden>"),
            ("/v1/acl/info/secret", "/v1/acl/info/<hidden>"),
            ("/v1/acl/clone/secret?token=other", "/v1/acl/clone/<hidden>?token=<hidden>"),
            ("/v1//acl/./destroy/secret", "/v1/acl/destroy/<hidden>"),
            ("/v1/kv/acl/info/key", "/v1/kv/acl/info/key"),
            ("/v1/acl/info%2Fsecret", "/v1/acl/info/<hidden>"),
            ("/v1/acl/token/secret", "/v1/acl/token/<hidden>"),
            ("/v1/acl/list", "/v1/acl/list"),
            ("/v1/acl/policy/name/x", "/v1/acl/policy/name/x"),
        ] {
            assert_eq!(without_tokens(&url.parse().unwrap()), shown, "{url}");
        }
    }
}
