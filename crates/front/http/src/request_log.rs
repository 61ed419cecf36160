//! Logs each request at the level DEBUG, without the secrets in its URL.

use hyper::{Method, Request, StatusCode, Uri};
use quorate_state::redact::HIDDEN;
use tokio::time::Instant;

use crate::query::Parameters;
use crate::query::admission::known;
use crate::query::declared::Takes;
use crate::redact::{Redactor, Tokens};
use crate::routes::{self, pattern_length};
use crate::stream::{ClientAddress, Peer};

/// The longest name of an unknown parameter that is shown. Generated secrets are longer, or have digits.
const WORD_BYTES_MAX: usize = 16;

/// A request that is logged once it is answered.
pub(crate) struct RequestLog {
    started: Instant,
    method: String,
    url: String,
    peer: Peer,
}

impl RequestLog {
    /// Starts the log entry if DEBUG is enabled. Otherwise this costs nothing.
    pub(crate) fn new<B>(request: &Request<B>, peer: Peer, tokens: &dyn Tokens) -> Option<Self> {
        tracing::enabled!(tracing::Level::DEBUG).then(|| {
            let redactor = Redactor::new(tokens);
            let method = redactor.text(request.method().as_str());
            Self { started: Instant::now(), method, url: redacted(request.method(), request.uri(), &redactor), peer }
        })
    }

    /// Writes the entry, in Consul's words.
    pub(crate) fn finish(self, status: StatusCode) {
        let Self { started, method, url, peer } = self;
        let latency = started.elapsed();
        tracing::debug!(%method, url, status = status.as_u16(), from = %ClientAddress(peer), ?latency, "Request finished");
    }
}

/// The path and query of a request as they were sent, except for secrets and what may be one.
fn redacted(method: &Method, uri: &Uri, redactor: &Redactor<'_>) -> String {
    let path = redactor.path(uri.path(), pattern_length);
    let Some(query) = uri.query() else { return path };
    let takes = routes::takes(method, uri.path());
    let pairs = query.split('&').map(|pair| redacted_pair(pair, takes, redactor).unwrap_or_else(|| HIDDEN.to_owned()));
    format!("{path}?{}", Vec::from_iter(pairs).join("&"))
}

fn redacted_pair(pair: &str, takes: &Takes, redactor: &Redactor<'_>) -> Option<String> {
    let parsed = Parameters::parse(pair).ok()?;
    let Some((name, value)) = parsed.iter().next() else { return Some(String::new()) };
    let Some(parameter) = known(takes, name.as_bytes()) else {
        // A misspelt name helps to find a client's bug.
        let is_word = name.len() <= WORD_BYTES_MAX && name.chars().all(|c| c.is_ascii_alphabetic() || "-_".contains(c));
        let equals = if value.is_empty() { String::new() } else { format!("={HIDDEN}") };
        return is_word.then(|| redactor.text(&name) + &equals);
    };
    let shown = redactor.value(parameter.kind, &value);
    Some(if shown == value { pair.to_owned() } else { format!("{name}={shown}") })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::redact::tests::OneToken;

    #[test]
    fn tokens_are_hidden_and_nothing_else() {
        for (url, shown) in [
            ("/v1/kv/a%20b?raw&index=5", "/v1/kv/a%20b?raw&index=5"),
            ("/v1/kv/a?token=secret&dc=x&token=", "/v1/kv/a?token=<hidden>&dc=x&token=<hidden>"),
            ("/v1/kv/a?%74oken=secret", "/v1/kv/a?token=<hidden>"),
            ("/v1/kv/a?raw?token=secret&s3cret&%zz", "/v1/kv/a?<hidden>&<hidden>&<hidden>"),
            ("/v1/kv/a?recurze&Token=secret&root", "/v1/kv/a?recurze&Token=<hidden>&<hidden>"),
            ("/v1/kv/a%3Ftoken=secret?dc=x?token=secret", "/v1/kv/a%3Ftoken=<hidden>?dc=x?token=<hidden>"),
            ("/v1/acl/explain?accessor=secret", "/v1/acl/explain?accessor=<hidden>"),
            ("/v1/acl/rules/translate/secret", "/v1/acl/rules/<hidden>"),
            ("/v1/acl/token/self", "/v1/acl/token/self"),
            ("/v1/acl/info/secret", "/v1/acl/info/<hidden>"),
            ("/v1/acl/clone/secret?token=other", "/v1/acl/clone/<hidden>?token=<hidden>"),
            ("/v1//acl/./destroy/secret", "/v1/acl/destroy/<hidden>"),
            ("/v1/kv/acl/info/key", "/v1/kv/acl/info/key"),
            ("/v1/acl/info%2Fsecret", "/v1/acl/info/<hidden>"),
            ("/v1/acl/token/secret", "/v1/acl/token/<hidden>"),
            ("/v1/acl/list", "/v1/acl/list"),
            ("/v1/acl/policy/name/x", "/v1/acl/policy/name/x"),
        ] {
            assert_eq!(redacted(&Method::GET, &url.parse().unwrap(), &Redactor::new(&OneToken)), shown, "{url}");
        }
    }
}
