//! Checks the parts that several kinds have.

use quorate_base::spelling::did_you_mean;
use serde_json::Value;

use crate::context::{Checked, ensure};
use crate::kinds::GLOBAL;
use crate::model::Texts;
use crate::tree::Tree;

/// Consul's limits on metadata.
const META_PAIRS_MAX: usize = 64;
const META_KEY_BYTES_MAX: usize = 128;
pub(super) const TEXT_BYTES_MAX: usize = 512;

pub(super) const METHODS: [&str; 9] = ["GET", "HEAD", "POST", "PUT", "PATCH", "DELETE", "CONNECT", "OPTIONS", "TRACE"];
const TLS_VERSIONS: [&str; 5] = ["TLS_AUTO", "TLSv1_0", "TLSv1_1", "TLSv1_2", "TLSv1_3"];

/// Checks each item of a list. An error gets the prefix, with the item's position in place of `#`.
pub(super) fn each<T>(items: &[T], prefix: &str, check: &dyn Fn(&T) -> Checked) -> Checked {
    for (at, item) in items.iter().enumerate() {
        check(item).map_err(|error| prefix.replace('#', &at.to_string()) + &error.0)?;
    }
    Ok(())
}

/// Checks that a field is empty, or one of some words.
pub(super) fn one_of(tree: &Value, name: &str, words: &[&str]) -> Checked {
    let word = tree.text(name);
    ensure!(
        word.is_empty() || words.contains(&word),
        "Invalid {name} {word:?}. Must be one of {words:?}{}",
        did_you_mean(word, words.iter().copied())
    );
    Ok(())
}

pub(super) fn is_global(name: &str) -> Checked {
    ensure!(name == GLOBAL, "invalid name ({name:?}), only {GLOBAL:?} is supported");
    Ok(())
}

pub(super) fn errors_of_meta(meta: &Texts) -> Vec<String> {
    let mut errors = Vec::new();
    if meta.len() > META_PAIRS_MAX {
        errors.push(format!("Meta exceeds maximum element count {META_PAIRS_MAX}"));
    }
    for (key, value) in meta {
        if key.len() > META_KEY_BYTES_MAX {
            errors.push(format!("Meta key {key:?} exceeds maximum length {META_KEY_BYTES_MAX}"));
        }
        if value.len() > TEXT_BYTES_MAX {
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

pub(super) fn tls(min: &str, max: &str, suites: &[String]) -> Checked {
    for version in [min, max] {
        ensure!(
            version.is_empty() || TLS_VERSIONS.contains(&version),
            "no matching TLS version found for {version}, please specify one of [{}]{}",
            TLS_VERSIONS.join(", "),
            did_you_mean(version, TLS_VERSIONS)
        );
    }
    ensure!(
        !max.starts_with("TLSv") || min <= max,
        "configuring max version {max} less than the configured min version {min} is invalid"
    );
    ensure!(
        suites.is_empty() || min != "TLSv1_3",
        "configuring CipherSuites is only applicable to connections negotiated with TLS 1.2 or earlier, TLSMinVersion is set to {min}"
    );
    let suites = Vec::from_iter(suites.iter().map(String::as_str).filter(|suite| !is_envoy_suite(suite)));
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
