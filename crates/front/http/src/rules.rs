//! Rules for all routes: headers on every answer, blocked paths, networks that may write, and web pages that may use
//! the API.

use std::str::FromStr;

use hyper::header::{HeaderName, HeaderValue};
use hyper::{Method, StatusCode};

use crate::networks::Network;
use crate::origins::AllowedPages;
use crate::path;
use crate::reply::{self, Reply};
use crate::settings::Terms;
use crate::stream::Peer;

/// Why a blocked path is refused.
pub(crate) const BLOCKED: &str = "Endpoint is blocked by agent configuration";

/// Whether this name and value make a valid header.
pub fn is_header(name: &str, value: &str) -> bool {
    HeaderName::from_str(name).is_ok() && HeaderValue::from_str(value).is_ok()
}

/// The rules, ready to be applied.
pub(crate) struct Rules {
    headers: Vec<(HeaderName, HeaderValue)>,
    blocked: Vec<Vec<u8>>,
    writers: Vec<Network>,
    pub(crate) pages: AllowedPages,
}

impl Rules {
    pub(crate) fn new(terms: &Terms) -> Self {
        let header = |(name, value): (&String, &String)| {
            Some((HeaderName::from_str(name).ok()?, HeaderValue::from_str(value).ok()?))
        };
        Self {
            headers: terms.response_headers.iter().filter_map(header).collect(),
            blocked: terms.blocked_paths.iter().map(|path| path.clone().into_bytes()).collect(),
            writers: terms.write_networks.clone(),
            pages: AllowedPages::new(&terms.allowed_origins, &terms.response_headers),
        }
    }

    /// The answer for a blocked path.
    pub(crate) fn blocked(&self, path: &str) -> Option<Reply> {
        if self.blocked.is_empty() {
            return None;
        }
        // A path with escapes is the same path.
        let path = path::decode(path.as_bytes()).unwrap_or_default();
        let is_blocked = self.blocked.iter().any(|blocked| path.starts_with(blocked) || leads_around(&path, blocked));
        is_blocked.then(|| reply::text(StatusCode::FORBIDDEN, BLOCKED))
    }

    /// Whether any path that starts like this is blocked.
    pub(crate) fn blocks_part_of(&self, path: &str) -> bool {
        self.blocked.iter().any(|blocked| overlap(path.as_bytes(), blocked))
    }

    /// The answer for a write from a network that may not write.
    pub(crate) fn refuse_write(&self, method: &Method, peer: Peer) -> Option<Reply> {
        if self.writers.is_empty() || matches!(*method, Method::GET | Method::HEAD | Method::OPTIONS) {
            return None;
        }
        let is_allowed = peer.is_some_and(|peer| self.writers.iter().any(|network| network.contains(peer)));
        (!is_allowed).then(|| reply::text(StatusCode::FORBIDDEN, "Access is restricted"))
    }

    /// Whether there are headers for every answer.
    pub(crate) fn has_headers(&self) -> bool {
        !self.headers.is_empty()
    }

    /// Adds the headers for every answer. A header that the route has set stays.
    pub(crate) fn add_headers_to(&self, reply: &mut Reply) {
        for (name, value) in &self.headers {
            reply.headers_mut().entry(name).or_insert_with(|| value.clone());
        }
    }
}

/// Whether one of our own routes would show or change what is behind a blocked path.
fn leads_around(path: &[u8], blocked: &[u8]) -> bool {
    const SAME_DATA: &[(&[u8], &[u8])] = &[
        (b"/v1/changes", b"/v1/kv/"),
        (b"/v1/changes", b"/v1/health/service/"),
        (b"/v1/search/", b"/v1/kv/"),
        (b"/v1/folder/", b"/v1/kv/"),
        (b"/v1/grid", b"/v1/kv/quorate-grid/"),
        (b"/v1/explain/connection", b"/v1/connect/intentions"),
        (b"/v1/explain/dns/", b"/v1/health/service/"),
        (b"/v1/history/", b"/v1/kv/"),
        (b"/v1/history/config/", b"/v1/config"),
        (b"/v1/history/config/", b"/v1/connect/intentions"),
        (b"/v1/history/undo/", b"/v1/acl/"),
        (b"/v1/history/undo/", b"/v1/config"),
        (b"/v1/history/undo/", b"/v1/connect/intentions"),
    ];
    SAME_DATA.iter().any(|(own, other)| path.starts_with(own) && overlap(other, blocked))
}

/// Whether a path can start with both.
fn overlap(one: &[u8], other: &[u8]) -> bool {
    one.starts_with(other) || other.starts_with(one)
}
