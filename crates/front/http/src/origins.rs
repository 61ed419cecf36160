//! Which web pages may use the API.
//!
//! Any page that somebody opens can have the browser send requests to every agent that the browser can reach, such as
//! one on localhost. Browsers say where such a request comes from, in `Origin` and in `Sec-Fetch-Site`. Other clients
//! send neither header and are not affected.
//!
//! A page may use the agent that served it, and so may pages whose origin is allowed by the configuration.
//! `Access-Control-Allow-Origin` in `response_headers` allows its origin too: that is what the header says. The browser
//! of an allowed page learns from each answer that the page may read it. Before a write it asks, with a *preflight*,
//! what the page may send.
//!
//! With DNS rebinding, a page can pretend that the agent served it: the attacker first resolves a name to a server with
//! the page, and then to the agent. So over plain HTTP, a page from a domain name counts as served by the agent only if
//! public DNS can't have that name. The reads of such a page have neither header. But browsers always send
//! `Accept-Language`, which a page can change and not remove, and programs have no use for it.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::str::FromStr;

use hyper::header::{
    ACCEPT_LANGUAGE, ACCESS_CONTROL_ALLOW_HEADERS, ACCESS_CONTROL_ALLOW_METHODS, ACCESS_CONTROL_ALLOW_ORIGIN,
    ACCESS_CONTROL_REQUEST_METHOD, ALLOW, HOST, HeaderName, HeaderValue, ORIGIN, VARY,
};
use hyper::http::request::Parts;
use hyper::{Method, Request, StatusCode, Version};

use crate::reply::{self, Reply};

/// How the page that sends a request relates to the agent: `same-origin`, `cross-site`, …
const SEC_FETCH_SITE: HeaderName = HeaderName::from_static("sec-fetch-site");
/// What the request is for: `navigate` if somebody follows a link.
const SEC_FETCH_MODE: HeaderName = HeaderName::from_static("sec-fetch-mode");

/// Where a page comes from: `https://dashboard.example.com`, or `*` for anywhere.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Origin(String);

/// The text is not an origin.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("it is not an origin such as https://dashboard.example.com")]
pub struct InvalidOrigin;

impl FromStr for Origin {
    type Err = InvalidOrigin;

    fn from_str(text: &str) -> Result<Self, InvalidOrigin> {
        let text = text.trim().to_ascii_lowercase();
        // Files and sandboxed pages have the origin `null`.
        if matches!(&*text, "*" | "null") {
            return Ok(Self(text));
        }
        let (scheme, host) = text.split_once("://").ok_or(InvalidOrigin)?;
        let host = host.strip_suffix('/').unwrap_or(host);
        // Browsers leave out the default port.
        let host = match scheme {
            "http" => host.strip_suffix(":80").unwrap_or(host),
            "https" => host.strip_suffix(":443").unwrap_or(host),
            _ => host,
        };
        let is_host = !host.is_empty() && !host.contains(['/', '?', '#', '@', ' ', '*']);
        if is_host && !scheme.is_empty() { Ok(Self(format!("{scheme}://{host}"))) } else { Err(InvalidOrigin) }
    }
}

/// The pages that may use the API, besides those that the agent served.
pub(crate) struct AllowedPages(Vec<Origin>);

impl AllowedPages {
    /// The configured origins, including the one in the response header that allows it.
    pub(crate) fn new(allowed: &[Origin], response_headers: &BTreeMap<String, String>) -> Self {
        let says_so = |name: &str| name.eq_ignore_ascii_case(ACCESS_CONTROL_ALLOW_ORIGIN.as_str());
        let of_headers = response_headers.iter().filter(|(name, _)| says_so(name));
        Self(allowed.iter().cloned().chain(of_headers.filter_map(|(_, origin)| origin.parse().ok())).collect())
    }

    fn contain(&self, origin: &str) -> bool {
        self.0.iter().any(|Origin(allowed)| allowed == "*" || allowed.eq_ignore_ascii_case(origin))
    }

    /// What the browser needs to know about a request from an allowed page; `None` for any other request.
    pub(crate) fn permission<B>(&self, request: &Request<B>) -> Option<Permission> {
        let origin = request.headers().get(ORIGIN)?;
        let asks_first = request.headers().contains_key(ACCESS_CONTROL_REQUEST_METHOD);
        let is_preflight = request.method() == Method::OPTIONS && asks_first;
        self.contain(origin.to_str().ok()?).then(|| Permission { origin: origin.clone(), is_preflight })
    }

    /// The answer to a request from a page that may not use the API; `None` for any other request.
    pub(crate) fn refuse(&self, head: &Parts) -> Option<Reply> {
        let site = head.headers.get(SEC_FETCH_SITE);
        let named = head.headers.get(ORIGIN).map(|origin| origin.to_str().unwrap_or("null"));
        let implied = (named.is_none() && is_plain_browser(head)).then(|| format!("http://{}", host(head)));
        let origin = named.or(implied.as_deref());
        let is_served_here = match (site.map(HeaderValue::as_bytes), origin) {
            // Browsers send this header only where the identity of the server is certain.
            (Some(site), _) => matches!(site, b"same-origin" | b"none") || is_navigation(head),
            (None, Some(origin)) => is_own(origin, host(head)),
            (None, None) => true,
        };
        if is_served_here || self.contain(origin.unwrap_or_default()) {
            return None;
        }
        let text = match origin {
            Some(origin) => format!(
                "Web pages of {origin} may not use this agent. To allow them, add {origin:?} to \
                 http_config.allowed_origins."
            ),
            None => "Web pages of other sites may not use this agent. To allow one, add its origin to \
                     http_config.allowed_origins."
                .to_owned(),
        };
        Some(reply::text(StatusCode::FORBIDDEN, text))
    }
}

/// The request headers that a page may set: those that the API reads, and the type of the body. Browsers add the others
/// themselves.
const PAGE_HEADERS: HeaderValue = HeaderValue::from_static(
    "Authorization, Cache-Control, Content-Type, Last-Event-ID, X-Consul-Namespace, X-Consul-Partition, X-Consul-Token",
);

/// Permission for a page to read an answer and, after a preflight, to send its request.
pub(crate) struct Permission {
    origin: HeaderValue,
    is_preflight: bool,
}

impl Permission {
    /// Adds the permission to an answer. Headers that it has already stay: they were configured.
    pub(crate) fn add_to(self, reply: &mut Reply) {
        let headers = reply.headers_mut();
        // Without a route there are no methods to allow.
        if self.is_preflight
            && let Some(methods) = headers.get(ALLOW).cloned()
        {
            headers.entry(ACCESS_CONTROL_ALLOW_METHODS).or_insert(methods);
            headers.entry(ACCESS_CONTROL_ALLOW_HEADERS).or_insert(PAGE_HEADERS);
        }
        if !headers.contains_key(ACCESS_CONTROL_ALLOW_ORIGIN) {
            headers.insert(ACCESS_CONTROL_ALLOW_ORIGIN, self.origin);
            headers.append(VARY, HeaderValue::from_static("Origin"));
        }
    }
}

/// Whether a request may come from a browser over plain HTTP. Browsers use HTTP/2, and send the headers `Sec-Fetch-*`,
/// only where the identity of the server is certain. Node.js imitates the other headers, and sends those too.
fn is_plain_browser(head: &Parts) -> bool {
    head.headers.contains_key(ACCEPT_LANGUAGE)
        && head.version < Version::HTTP_2
        && !head.headers.contains_key(SEC_FETCH_MODE)
}

/// Whether somebody follows a link to the agent. The page with the link does not see the answer.
fn is_navigation(head: &Parts) -> bool {
    let mode = head.headers.get(SEC_FETCH_MODE);
    head.method == Method::GET && mode.is_some_and(|mode| mode == "navigate")
}

/// The host and port that the request is for.
fn host(head: &Parts) -> &str {
    let of_header = head.headers.get(HOST).and_then(|host| host.to_str().ok());
    of_header.or_else(|| head.uri.authority().map(|authority| authority.as_str())).unwrap_or_default()
}

/// Whether a page comes from the host that it sends requests to, and nobody else can point the name of that host at the
/// agent.
fn is_own(origin: &str, host: &str) -> bool {
    let Some((scheme, of_origin)) = origin.split_once("://") else { return false };
    // With HTTPS, the browser has verified the name.
    of_origin.eq_ignore_ascii_case(host) && (scheme == "https" || is_local_name(host))
}

/// Whether a host is an address, or a name that public DNS can't have, such as those of the catalog (`.consul`).
fn is_local_name(host: &str) -> bool {
    // An IPv6 address has colons of its own, but stands in brackets.
    let name = match host.rsplit_once(':') {
        Some((name, port)) if port.bytes().all(|byte| byte.is_ascii_digit()) => name,
        _ => host,
    };
    let name = name.trim_matches(['[', ']']).trim_end_matches('.').to_ascii_lowercase();
    let is_reserved =
        [".consul", ".localhost", ".local", ".internal", ".home.arpa"].iter().any(|it| name.ends_with(it));
    name.parse::<IpAddr>().is_ok() || !name.contains('.') || is_reserved
}

#[cfg(test)]
mod tests {
    use super::*;

    const PUT: &str = "PUT";
    const GET: &str = "GET";

    fn is_refused(pages: &AllowedPages, method: &str, host: &str, headers: &[(&str, &str)]) -> bool {
        let mut request = hyper::Request::builder().method(method).uri("/v1/kv/a").header(HOST, host);
        for (name, value) in headers {
            request = request.header(*name, *value);
        }
        pages.refuse(&request.body(()).unwrap().into_parts().0).is_some()
    }

    #[test]
    fn pages_of_other_sites_are_refused_and_clients_without_a_page_are_not() {
        let pages = AllowedPages(Vec::new());
        let local = "localhost:8500";
        for (method, host, headers, expected) in [
            (PUT, "consul.example.com:8500", &[][..], false),
            // A current browser, and one that sends `Origin` alone.
            (PUT, local, &[("Origin", "https://evil.example"), ("Sec-Fetch-Site", "cross-site")], true),
            (GET, local, &[("Sec-Fetch-Site", "cross-site"), ("Sec-Fetch-Mode", "no-cors")], true),
            (PUT, local, &[("Origin", "https://evil.example")], true),
            (GET, local, &[("Origin", "null")], true),
            // A different port is a different server.
            (PUT, local, &[("Origin", "http://localhost:3000"), ("Sec-Fetch-Site", "same-site")], true),
            // Pages of the agent, directly or through a proxy, links to the agent, and addresses typed by hand.
            (PUT, local, &[("Origin", "http://localhost:8500"), ("Sec-Fetch-Site", "same-origin")], false),
            (PUT, "127.0.0.1:8500", &[("Origin", "https://ui.example"), ("Sec-Fetch-Site", "same-origin")], false),
            (PUT, "ui.example", &[("Origin", "https://ui.example")], false),
            (GET, local, &[("Sec-Fetch-Site", "cross-site"), ("Sec-Fetch-Mode", "navigate")], false),
            (PUT, local, &[("Sec-Fetch-Site", "cross-site"), ("Sec-Fetch-Mode", "navigate")], true),
            (GET, local, &[("Sec-Fetch-Site", "none")], false),
            // DNS rebinding, and names and addresses that are safe from it.
            (PUT, "evil.example:8500", &[("Origin", "http://evil.example:8500")], true),
            (GET, "evil.example:8500", &[("Accept-Language", "en")], true),
            (GET, "evil.example:8500", &[("Accept-Language", "")], true),
            (GET, "10.0.0.1:8500", &[("Accept-Language", "en")], false),
            (GET, "ip-10-0-0-1.ec2.internal:8500", &[("Accept-Language", "en")], false),
            (GET, "consul.example.com", &[("Accept-Language", "*"), ("Sec-Fetch-Mode", "cors")], false),
            (PUT, "10.0.0.1:8500", &[("Origin", "http://10.0.0.1:8500")], false),
            (PUT, "[::1]:8500", &[("Origin", "http://[::1]:8500")], false),
            (PUT, "consul:8500", &[("Origin", "http://consul:8500")], false),
            (PUT, "consul.service.consul:8500", &[("Origin", "http://consul.service.consul:8500")], false),
        ] {
            assert_eq!(is_refused(&pages, method, host, headers), expected, "{method} {host} {headers:?}");
        }
    }

    #[test]
    fn origins_can_be_allowed() {
        let evil = [("Origin", "https://evil.example"), ("Sec-Fetch-Site", "cross-site")];
        let good = [("Origin", "https://good.example"), ("Sec-Fetch-Site", "cross-site")];
        let listed = AllowedPages::new(&["https://Good.example:443/".parse().unwrap()], &BTreeMap::new());
        let in_header = |value: &str| {
            AllowedPages::new(&[], &[("access-control-allow-origin".to_owned(), value.to_owned())].into())
        };
        for (pages, is_evil_refused) in
            [(listed, true), (in_header("https://good.example"), true), (in_header("*"), false)]
        {
            assert!(!is_refused(&pages, PUT, "localhost:8500", &good), "{:?}", pages.0);
            assert_eq!(is_refused(&pages, PUT, "localhost:8500", &evil), is_evil_refused, "{:?}", pages.0);
        }
        let plain = AllowedPages::new(&["http://ui.example:8500".parse().unwrap()], &BTreeMap::new());
        assert!(!is_refused(&plain, GET, "ui.example:8500", &[("Accept-Language", "en")]));
        for text in ["good.example", "https://", "https://good.example/ui", "https://*.example", ""] {
            assert_eq!(text.parse::<Origin>(), Err(InvalidOrigin), "{text}");
        }
    }
}
