//! The little that logging in needs of URLs.

use quorate_base::percent;

/// Escapes all but the unreserved characters of RFC 3986, so that the text fits anywhere in a URL.
pub(crate) fn escaped(text: &str) -> String {
    percent::encode(text.as_bytes(), percent::COMPONENT).to_string()
}

/// A name or value of a form.
pub(crate) fn form_escaped(text: &str) -> String {
    let mut escaped = String::new();
    percent::encode_form(text.as_bytes(), &mut escaped);
    escaped
}

/// A query, or the body of a form.
pub(crate) fn form(fields: &[(&str, &str)]) -> String {
    fields.iter().map(|(name, value)| format!("{name}={}", form_escaped(value))).collect::<Vec<_>>().join("&")
}

/// Whether a browser may be sent to `uri`. It must be the allowed one exactly, except for the port of a loopback
/// address, which a command picks when it starts (RFC 8252, section 7.3).
pub(crate) fn is_same_redirect(uri: &str, allowed: &str) -> bool {
    uri == allowed || loopback_without_port(uri).is_some_and(|uri| Some(uri) == loopback_without_port(allowed))
}

/// The scheme, the host and what follows the port.
fn loopback_without_port(uri: &str) -> Option<(&str, &str, &str)> {
    let (scheme, rest) = uri.split_once("://")?;
    let (authority, path) = rest.split_at(rest.find(['/', '?', '#']).unwrap_or(rest.len()));
    let host = ["localhost", "127.0.0.1", "[::1]"].into_iter().find(|host| authority.starts_with(host))?;
    let port = &authority[host.len()..];
    (port.is_empty() || port.strip_prefix(':')?.parse::<u16>().is_ok()).then_some((scheme, host, path))
}

/// Where a redirect leads. `None` if it is relative to the path, or leads from HTTPS to HTTP.
pub(crate) fn redirected(from: &str, location: &str) -> Option<String> {
    let from: hyper::Uri = from.parse().ok()?;
    let scheme = from.scheme_str()?;
    if location.starts_with('/') && !location.starts_with("//") {
        return Some(format!("{scheme}://{}{location}", from.authority()?));
    }
    (location.starts_with("https://") || location.starts_with("http://") && scheme == "http").then(|| location.into())
}
