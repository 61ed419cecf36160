//! Checks the texts that are compared with a service's name, or with a part of a request.
//!
//! An empty text passes. Whether it is required depends on the other fields.

use quorate_base::names::{Mistake, is_datacenter_name};
use quorate_filter::Pattern;
use serde_json::Value;

use crate::flaw::Flaw;
use crate::tree::WILDCARD;

/// The longest name that a certificate can have.
const SERVICE_BYTES_MAX: usize = 1_024;
/// Envoy's limits on the name of a query parameter, and on the value of a header.
const NAME_BYTES_MAX: usize = 1_024;
const TEXT_BYTES_MAX: usize = 16_384;
const PLACEHOLDER: &str = "it has a placeholder; for any segment, write [^/]+ in a PathRegex";
const PSEUDO_HEADERS: [&str; 5] = [":authority", ":method", ":path", ":protocol", ":scheme"];

/// The catalog takes any name, but a service in the mesh needs one that a certificate and an intention can have.
pub(crate) fn service(value: &Value) -> Result<(), Flaw> {
    let name = value.as_str().unwrap_or_default();
    let reason = match Mistake::in_name(name) {
        _ if name == WILDCARD => "the wildcard does not work here",
        _ if name.contains('/') => "it has a slash; write the name without a namespace",
        Some(Mistake::Wildcard) => "wildcard character '*' cannot be used with partial values",
        Some(mistake) => mistake.reason(),
        None if name.len() > SERVICE_BYTES_MAX => "it is too long for a certificate",
        None => return Ok(()),
    };
    Err(Flaw::ServiceName(name.to_owned(), reason))
}

pub(crate) fn service_or_all(value: &Value) -> Result<(), Flaw> {
    if *value == WILDCARD { Ok(()) } else { service(value) }
}

pub(super) fn datacenter(value: &Value) -> Result<(), Flaw> {
    let reason = "the name of a datacenter has only lower-case letters, digits, - and _";
    can_match(value, reason, |it| it.is_empty() || is_datacenter_name(it))
}

pub(super) fn header(value: &Value) -> Result<(), Flaw> {
    let is_token = |it: &str| it.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"!#$%&'*+-.^_`|~".contains(&byte));
    name(value)?;
    can_match(value, "it is not the name of a header", |it| {
        is_token(it) || PSEUDO_HEADERS.iter().any(|known| known.eq_ignore_ascii_case(it))
    })
}

pub(super) fn header_value(value: &Value) -> Result<(), Flaw> {
    text(value)?;
    can_match(value, "HTTP removes the spaces around a value", |it| it.trim_ascii() == it)
}

pub(super) fn parameter(value: &Value) -> Result<(), Flaw> {
    name(value)?;
    can_match(value, "it is not the name of a parameter", |it| !it.contains([' ', '#', '&', '=']))
}

pub(super) fn host(value: &Value) -> Result<(), Flaw> {
    can_match(value, "a host has no space and no slash", |it| !it.contains([' ', '/']))
}

/// A denial also matches the percent-encoded spelling, so a space inside a permission's path can work.
pub(super) fn permission_path(value: &Value) -> Result<(), Flaw> {
    text(value)?;
    can_match(value, "a path is compared without its query", |it| !it.contains(['?', '#']))?;
    can_match(value, "write a space as %20", |it| !it.ends_with(' '))?;
    let path = value.as_str().unwrap_or_default();
    let reason = match Mistake::in_name(path) {
        Some(Mistake::Wildcard) => "* is not a wildcard; use PathPrefix without it, or PathRegex",
        Some(mistake) => mistake.reason(),
        None if path.split('/').any(is_placeholder) => PLACEHOLDER,
        None => return Ok(()),
    };
    Err(Flaw::NeverMatches(path.to_owned(), reason))
}

/// Whether a segment of a path is like `{id}` or `<id>`, as web frameworks write a variable one.
pub(crate) fn is_placeholder(segment: &str) -> bool {
    let name = segment.strip_prefix(['{', '<']).filter(|rest| rest.contains(['}', '>']));
    name.is_some_and(|name| name.starts_with(|it: char| it.is_alphabetic() || it == '_'))
}

/// Whether a regular expression has a `*` after a slash, or at its end after a letter, as in `/admin/*` and `/admin*`.
pub(crate) fn is_glob(regex: &str) -> bool {
    let mut outside_classes = regex.split('[').map(|part| part.rsplit(']').next().unwrap_or(part));
    let before_letter = regex.strip_suffix('*').and_then(|rest| rest.strip_suffix(char::is_alphanumeric));
    outside_classes.any(|part| part.contains("/*")) || before_letter.is_some_and(|rest| !rest.ends_with('\\'))
}

pub(super) fn route_path(value: &Value) -> Result<(), Flaw> {
    permission_path(value)?;
    can_match(value, "write a space as %20", |it| !it.contains(' '))
}

pub(super) fn exposed_path(value: &Value) -> Result<(), Flaw> {
    route_path(value)?;
    can_match(value, "a path starts with a slash", |it| it.is_empty() || it.starts_with('/'))
}

/// Finds only the plain case: the first character is a letter or a digit, and nothing makes it optional.
pub(super) fn path_regex(value: &Value) -> Result<(), Flaw> {
    regex(value)?;
    if let Some(glob) = value.as_str().filter(|it| is_glob(it)) {
        return Err(Flaw::Glob(glob.to_owned()));
    }
    can_match(value, PLACEHOLDER, |it| !it.split('/').any(is_placeholder))?;
    can_match(value, "it must match the whole path, which starts with a slash", |it| {
        let rest = it.trim_start_matches('^').strip_prefix(char::is_alphanumeric);
        it.contains('|') || rest.is_none_or(|rest| rest.starts_with(['?', '*', '{']))
    })
}

fn can_match(value: &Value, reason: &'static str, holds: impl Fn(&str) -> bool) -> Result<(), Flaw> {
    let given = value.as_str().unwrap_or_default();
    if holds(given) { Ok(()) } else { Err(Flaw::NeverMatches(given.to_owned(), reason)) }
}

pub(super) fn name(value: &Value) -> Result<(), Flaw> {
    one_line(value.as_str().unwrap_or_default(), NAME_BYTES_MAX)
}

pub(super) fn text(value: &Value) -> Result<(), Flaw> {
    one_line(value.as_str().unwrap_or_default(), TEXT_BYTES_MAX)
}

pub(super) fn regex(value: &Value) -> Result<(), Flaw> {
    text(value).and_then(|()| check_regex(value.as_str().unwrap_or_default()))
}

pub(super) fn check_regex(regex: &str) -> Result<(), Flaw> {
    Pattern::parse(regex).and_then(|_| Pattern::check_for_go(regex)).map_err(Flaw::Regex)
}

fn one_line(text: &str, bytes_max: usize) -> Result<(), Flaw> {
    if text.len() > bytes_max || text.contains(['\0', '\n', '\r']) { Err(Flaw::Text(bytes_max)) } else { Ok(()) }
}
