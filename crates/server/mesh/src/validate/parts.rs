//! Checks the parts that several kinds have.

use std::collections::BTreeSet;

use serde_json::Value;

use crate::context::{Checked, ensure};
use crate::kinds::GLOBAL;
use crate::tree::Tree;

/// Consul's limits on metadata.
const META_PAIRS_MAX: usize = 64;
const META_KEY_BYTES_MAX: usize = 128;
pub(super) const TEXT_BYTES_MAX: usize = 512;

pub(super) const METHODS: [&str; 9] = ["GET", "HEAD", "POST", "PUT", "PATCH", "DELETE", "CONNECT", "OPTIONS", "TRACE"];
pub(super) const PATHS: [&str; 3] = ["PathExact", "PathPrefix", "PathRegex"];
const TLS_VERSIONS: [&str; 5] = ["TLS_AUTO", "TLSv1_0", "TLSv1_1", "TLSv1_2", "TLSv1_3"];

/// Checks each item of a list. An error gets the prefix, with the item's position in place of `#`.
pub(super) fn each(items: &[Value], prefix: &str, check: &dyn Fn(&Value) -> Checked) -> Checked {
    for (at, item) in items.iter().enumerate() {
        check(item).map_err(|error| prefix.replace('#', &at.to_string()) + &error)?;
    }
    Ok(())
}

/// Checks that a field is empty, or one of some words.
pub(super) fn one_of(tree: &Value, name: &str, words: &[&str]) -> Checked {
    let word = tree.text(name);
    ensure!(word.is_empty() || words.contains(&word), "Invalid {name} {word:?}. Must be one of {words:?}");
    Ok(())
}

pub(super) fn is_global(tree: &Value) -> Checked {
    ensure!(tree.text("Name") == GLOBAL, "invalid name ({:?}), only {GLOBAL:?} is supported", tree.text("Name"));
    Ok(())
}

pub(super) fn errors_of_meta(meta: &Value) -> Vec<String> {
    let mut errors = Vec::new();
    if meta.pairs().count() > META_PAIRS_MAX {
        errors.push(format!("Meta exceeds maximum element count {META_PAIRS_MAX}"));
    }
    for (key, _) in meta.pairs() {
        if key.len() > META_KEY_BYTES_MAX {
            errors.push(format!("Meta key {key:?} exceeds maximum length {META_KEY_BYTES_MAX}"));
        }
        if meta.text(key).len() > TEXT_BYTES_MAX {
            errors.push(format!("Meta value for key {key:?} exceeds maximum length {TEXT_BYTES_MAX}"));
        }
    }
    errors
}

/// Whether DNS can carry a name. Any characters are allowed.
pub(super) fn is_host_name(name: &str) -> bool {
    let name = name.strip_suffix('.').unwrap_or(name);
    name.len() <= 253 && name.split('.').all(|label| (1..=63).contains(&label.len()))
}

/// Whether a text has only lower-case letters, digits, and dashes between them.
pub(super) fn is_label(text: &str) -> bool {
    let is_plain = text.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-'));
    is_plain && !text.is_empty() && text.trim_matches('-') == text
}

pub(super) fn has_inner_wildcard(host: &str) -> bool {
    host.strip_prefix("*.").unwrap_or(host).contains('*')
}

/// Checks the conditions on a request, in a route or an intention. In errors, `dot` precedes the names of fields.
pub(super) fn http_match(http: &Value, dot: char) -> Checked {
    for name in ["PathExact", "PathPrefix"] {
        ensure!(http.text_or(name, "/").starts_with('/'), "{dot}{name} doesn't start with '/': {:?}", http.text(name));
    }
    ensure!(http.count(&PATHS) <= 1, " should only contain at most one of PathExact, PathPrefix, or PathRegex");
    for (list, choices) in
        [("Header", "Present, Exact, Prefix, Suffix, or Regex"), ("QueryParam", "Present, Exact, or Regex")]
    {
        each(http.items(list), &format!("{dot}{list}[#] "), &|item| {
            ensure!(item.has("Name"), "missing required Name field");
            let tests = item.count(&["Present", "Exact", "Prefix", "Suffix", "Contains", "Regex"]);
            ensure!(tests == 1, "should only contain one of {choices}");
            Ok(())
        })?;
    }
    let mut seen = BTreeSet::new();
    for method in http.texts("Methods") {
        ensure!(METHODS.contains(&method), "{dot}Methods contains an invalid method {method:?}");
        ensure!(seen.insert(method), "{dot}Methods contains {method:?} more than once");
    }
    Ok(())
}

pub(super) fn tls(tls: &Value) -> Checked {
    let min = tls.text_or("TLSMinVersion", tls.text("MinVersion"));
    let max = tls.text_or("TLSMaxVersion", tls.text("MaxVersion"));
    for version in [min, max] {
        ensure!(
            version.is_empty() || TLS_VERSIONS.contains(&version),
            "no matching TLS version found for {version}, please specify one of [{}]",
            TLS_VERSIONS.join(", ")
        );
    }
    ensure!(
        !max.starts_with("TLSv") || min <= max,
        "configuring max version {max} less than the configured min version {min} is invalid"
    );
    let mut suites = tls.texts("CipherSuites");
    ensure!(
        suites.is_empty() || min != "TLSv1_3",
        "configuring CipherSuites is only applicable to connections negotiated with TLS 1.2 or earlier, TLSMinVersion is set to {min}"
    );
    suites.retain(|suite| !is_envoy_suite(suite));
    ensure!(suites.is_empty(), "no matching Envoy TLS cipher suite found for {}", suites.join(","));
    Ok(())
}

fn is_envoy_suite(suite: &str) -> bool {
    let (exchange, cipher) = suite.split_once("_WITH_").unwrap_or_default();
    let is_aes = matches!(cipher, "AES_128_GCM_SHA256" | "AES_128_CBC_SHA" | "AES_256_GCM_SHA384" | "AES_256_CBC_SHA");
    match exchange {
        "TLS_ECDHE_ECDSA" | "TLS_ECDHE_RSA" => is_aes || cipher == "CHACHA20_POLY1305_SHA256",
        _ => is_aes && exchange == "TLS_RSA",
    }
}

pub(super) fn failover_policy(policy: &Value) -> Checked {
    one_of(policy, "Mode", &["sequential", "order-by-locality"]).map_err(|error| format!("Failover policy: {error}"))
}

pub(super) fn locality(tree: &Value) -> Checked {
    one_of(&tree["PrioritizeByLocality"], "Mode", &["none", "failover"])
        .map_err(|error| format!("PrioritizeByLocality: {error}"))
}
