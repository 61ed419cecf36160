//! A request as the audit log shows it: without secrets, and of bounded size.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use hyper::Request;
use quorate_node::Handle;
use serde::Serialize;

use crate::query::Parameters;
use crate::request_log::{HIDDEN, path_without_tokens};

/// A longer path is cut. With the next two limits, this keeps a few huge requests from filling the log's queue.
const PATH_BYTES_MAX: usize = 2_048;
/// The same for every other text.
const TEXT_BYTES_MAX: usize = 256;
/// Further parameters are left out.
const PARAMETERS_MAX: usize = 24;

/// A token, and what an OIDC provider sends back to the web UI.
const SECRET_PARAMETERS: [&str; 3] = ["token", "code", "state"];
/// The headers in which proxies name the real client.
const PROXY_HEADERS: [&str; 5] = ["Forwarded", "Via", "X-Forwarded-For", "X-Forwarded-Host", "X-Forwarded-Proto"];

/// The field `request` of an event.
#[derive(Serialize)]
pub(crate) struct AuditedRequest {
    operation: String,
    endpoint: String,
    remote_addr: String,
    user_agent: String,
    host: String,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    query_params: BTreeMap<String, String>,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    headers: BTreeMap<&'static str, String>,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    truncated: bool,
}

impl AuditedRequest {
    pub(crate) fn new<B>(
        request: &Request<B>,
        parameters: &Parameters,
        from: Option<SocketAddr>,
        node: &Handle,
    ) -> Self {
        let mut truncated = parameters.iter().count() > PARAMETERS_MAX;
        let mut cut = |text: &str, bytes_max: usize| {
            truncated |= text.len() > bytes_max;
            text[..text.floor_char_boundary(bytes_max)].to_owned()
        };
        let mut query_params = BTreeMap::new();
        for (name, value) in parameters.iter().take(PARAMETERS_MAX) {
            let is_secret = SECRET_PARAMETERS.iter().any(|secret| name.eq_ignore_ascii_case(secret));
            // `?raw?token=...` is a common slip.
            let is_secret = is_secret || name.to_ascii_lowercase().ends_with("token") || value.contains("token=");
            let value = cut(if is_secret { HIDDEN } else { &value }, TEXT_BYTES_MAX);
            query_params.entry(cut(&name, TEXT_BYTES_MAX)).or_insert(value);
        }
        let present = PROXY_HEADERS.into_iter().filter(|name| request.headers().contains_key(*name));
        let headers = present.map(|name| (name, cut(&header(request, name), TEXT_BYTES_MAX))).collect();
        // HTTP/2 has the host in the URL, where a password may precede it.
        let host = request.uri().authority().and_then(|authority| authority.as_str().rsplit('@').next());
        Self {
            operation: cut(request.method().as_str(), TEXT_BYTES_MAX),
            endpoint: cut(&endpoint(request.uri().path(), node), PATH_BYTES_MAX),
            // That is Go's name for the client of a Unix socket.
            remote_addr: from.map_or_else(|| "@".to_owned(), |from| from.to_string()),
            user_agent: cut(&header(request, "user-agent"), TEXT_BYTES_MAX),
            host: cut(host.unwrap_or(&header(request, "host")), TEXT_BYTES_MAX),
            query_params,
            headers,
            truncated,
        }
    }
}

fn header<B>(request: &Request<B>, name: &str) -> String {
    let values = request.headers().get_all(name).into_iter();
    values.map(|value| String::from_utf8_lossy(value.as_bytes())).collect::<Vec<_>>().join(", ")
}

/// The path. A token's id is shown only if it is known to be an accessor, and so no secret.
fn endpoint(path: &str, node: &Handle) -> String {
    // The first is a slip for `?token=`, and the second takes a token's id.
    for mark in ["&token=", "/v1/acl/rules/translate/"] {
        if let Some((before, _)) = path.split_once(mark) {
            return format!("{}{mark}{HIDDEN}", path_without_tokens(before));
        }
    }
    let id = path.strip_prefix("/v1/acl/token/").map(|rest| rest.strip_suffix("/clone").unwrap_or(rest));
    let is_accessor = id.and_then(|id| node.stored_token(id.parse().ok()?)).is_some();
    let has_no_id = matches!(path, "/v1/acl/token/self" | "/v1/acl/oidc/auth-url" | "/v1/acl/oidc/callback");
    if is_accessor || has_no_id { path.to_owned() } else { path_without_tokens(path) }
}
