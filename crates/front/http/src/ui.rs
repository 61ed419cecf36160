//! Serves the web UI: its files, and its one page for all other paths below its root.
//!
//! Every address that a browser gets from here is relative, so a reverse proxy may put any prefix in front. The API is
//! not repeated below the root: that would lead around a proxy's rules for `/v1`.

use std::io;

use hyper::header::{self, HeaderValue};
use hyper::http::request::Parts;
use hyper::{Method, StatusCode};

use crate::reply::{self, Refused, Reply};
use crate::settings::Ui;
use crate::shared::Shared;
use crate::stream::Peer;
use crate::ui_files::{File, HTML, UiFiles, content_type};
use crate::{encode, gzip, path};

/// Names and values are written by others. Even if one became markup, it could neither run nor reach a different host.
const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; \
                      base-uri 'none'; form-action 'none'; frame-ancestors 'none'";

const INDEX: &str = "assets/index.html";

/// The UI, if this path is its own or leads to it.
pub(crate) fn at<'a>(server: &'a Shared, path: &str) -> Option<&'a Ui> {
    let ui = server.settings.ui.as_ref().filter(|_| !path.starts_with("/v1/") && !path.starts_with("//"))?;
    (path == "/" || path.starts_with(&ui.root) || ui.root.strip_suffix('/') == Some(path)).then_some(ui)
}

/// Answers a request for such a path.
pub(crate) async fn answer(server: &Shared, ui: &Ui, peer: Peer, head: &Parts) -> Reply {
    let mut reply = match (&head.method, head.uri.path().strip_prefix(&ui.root)) {
        (&Method::GET | &Method::HEAD, None) => redirect(ui, head),
        (&Method::GET | &Method::HEAD, Some(rest)) => {
            let found = find(server, ui, rest).await;
            found.and_then(|found| send(server, peer, head, found)).unwrap_or_else(Refused::into_reply)
        }
        (method, _) => reply::allowed_methods(method, "OPTIONS,GET,HEAD"),
    };
    let headers = reply.headers_mut();
    // Files keep their names across releases, so a browser has to ask whether they have changed.
    headers.insert(header::CACHE_CONTROL, HeaderValue::from_static("no-cache"));
    headers.insert(header::REFERRER_POLICY, HeaderValue::from_static("no-referrer"));
    headers.insert(header::X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
    reply
}

/// Leads from `/`, or from the root without its last slash, to the root.
fn redirect(ui: &Ui, head: &Parts) -> Reply {
    let folder_bytes = head.uri.path().rfind('/').unwrap_or(0);
    let query = head.uri.query().map(|query| format!("?{query}")).unwrap_or_default();
    let Ok(location) = HeaderValue::from_str(&format!(".{}{query}", &ui.root[folder_bytes..])) else {
        return reply::empty(StatusCode::BAD_REQUEST);
    };
    let mut reply = reply::empty(StatusCode::MOVED_PERMANENTLY);
    reply.headers_mut().insert(header::LOCATION, location);
    reply
}

struct Found {
    file: File,
    /// Whether it is a page of somebody else's UI in `ui_config.dir`, which our policy would break.
    is_foreign_page: bool,
}

/// What is served for the raw path after the root.
async fn find(server: &Shared, ui: &Ui, rest: &str) -> Result<Found, Refused> {
    let path = path::decode(rest.as_bytes()).map_err(|_| Refused::bad_request("400 Bad Request"))?;
    let path = encode::text_of(&path).into_owned();
    let files = ui.files.clone();
    let root = upwards(rest);
    let settings = settings(server, ui);
    let work = move || file_or_index(&files, &path).map(|file| file.map(|file| filled_in(file, &root, &settings)));
    match server.node.workers().run(work).await? {
        Ok(found) => found.ok_or_else(|| Refused::not_found("The web UI has no such file.\n")),
        Err(error) => Err(Refused::internal(format!("A file in ui_config.dir can't be read: {error}\n"))),
    }
}

fn file_or_index(files: &UiFiles, path: &str) -> io::Result<Option<File>> {
    // Without an extension, it is a page of a datacenter with the name `assets`.
    let is_asset = path.starts_with("assets/") && content_type(path).is_some();
    match files.get(path)? {
        None if !is_asset => files.get(INDEX),
        file => Ok(file),
    }
}

fn filled_in(file: File, root: &str, settings: &str) -> Found {
    if file.content_type != HTML {
        return Found { file, is_foreign_page: false };
    }
    let Ok(template) = str::from_utf8(&file.plain) else { return Found { file, is_foreign_page: true } };
    let page = template.replace("{{ROOT}}", root).replace("{{SETTINGS}}", settings);
    Found { file: File::new(INDEX, page.into(), gzip::compress), is_foreign_page: !template.contains("{{SETTINGS}}") }
}

/// The relative address that leads from the end of a relative path back to its start.
fn upwards(path: &str) -> String {
    match path.matches('/').count() {
        0 => "./".to_owned(),
        depth => "../".repeat(depth),
    }
}

/// What the page needs to know before it has a token, as the value of an attribute.
fn settings(server: &Shared, ui: &Ui) -> String {
    let in_force = server.in_force();
    let settings = serde_json::json!({
        "API": upwards(ui.root.trim_start_matches('/')) + "v1/",
        "Datacenter": server.node.datacenter(),
        "NodeName": server.settings.node_name,
        "Version": server.settings.quorate_version,
        "ACLsEnabled": server.node.acl().config().is_some(),
        "Domain": in_force.terms.dns.domain.trim_matches('.'),
        "DashboardURLTemplates": in_force.terms.dashboard_url_templates,
    });
    encode::html(&settings.to_string())
}

fn send(server: &Shared, peer: Peer, head: &Parts, Found { file, is_foreign_page }: Found) -> Result<Reply, Refused> {
    let mut reply = if is_cached(head, &file) {
        reply::empty(StatusCode::NOT_MODIFIED)
    } else {
        let is_compressed = gzip::is_accepted(&head.headers) && file.compressed.len() < file.plain.len();
        let body = if is_compressed { file.compressed } else { file.plain };
        let mut reply = reply::whole(StatusCode::OK, server.large.send(peer, body)?);
        reply.headers_mut().insert(header::CONTENT_TYPE, HeaderValue::from_static(file.content_type));
        if is_compressed {
            reply.headers_mut().insert(header::CONTENT_ENCODING, HeaderValue::from_static("gzip"));
        }
        reply
    };
    let headers = reply.headers_mut();
    headers.insert(header::VARY, HeaderValue::from_static("Accept-Encoding"));
    // The tag is weak because both encodings share it.
    if let Ok(tag) = HeaderValue::from_str(&format!("W/{}", file.tag)) {
        headers.insert(header::ETAG, tag);
    }
    if !is_foreign_page {
        headers.insert(header::CONTENT_SECURITY_POLICY, HeaderValue::from_static(POLICY));
    }
    Ok(reply)
}

fn is_cached(head: &Parts, file: &File) -> bool {
    let mut lists = head.headers.get_all(header::IF_NONE_MATCH).iter().filter_map(|tags| tags.to_str().ok());
    lists.any(|tags| tags == "*" || tags.contains(&file.tag))
}
