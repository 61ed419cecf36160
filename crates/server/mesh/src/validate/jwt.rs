//! Checks JWT providers.

use base64::Engine as _;
use serde_json::Value;

use super::parts::{each, one_of};
use crate::context::{Checked, ensure};
use crate::tree::Tree;

pub(super) fn provider(tree: &Value) -> Checked {
    ensure!(tree.has("JSONWebKeySet"), "JSONWebKeySet is required");
    exactly_one(tree, "JSONWebKeySet", &["Local", "Remote"])?;
    let keys = &tree["JSONWebKeySet"];
    exactly_one(keys, "Local", &["JWKS", "Filename"])?;
    let inline = keys["Local"].text("JWKS").replace(['\r', '\n'], "");
    ensure!(
        base64::engine::general_purpose::STANDARD.decode(inline).is_ok(),
        "JWKS must be valid base64 encoded string"
    );
    if keys.has("Remote") {
        remote(&keys["Remote"])?;
    }
    ensure!(
        !tree.has("Forwarding") || tree["Forwarding"].has("HeaderName"),
        "Header name required for forwarding config"
    );
    each(tree.items("Locations"), "Locations[#] ", &|location| {
        ensure!(location.pairs().count() == 1, "must set exactly one of: Header, QueryParam, Cookie");
        ensure!(location.pairs().all(|(_, place)| place.has("Name")), "needs a Name");
        Ok(())
    })
}

fn remote(keys: &Value) -> Checked {
    let uri = keys.text("URI");
    ensure!(!uri.is_empty(), "Remote JWKS URI is required");
    ensure!(uri.starts_with('/') || uri.contains(':'), "Remote JWKS URI is invalid: {uri:?} is not absolute");
    let backoff = &keys["RetryPolicy"]["RetryPolicyBackOff"];
    ensure!(
        !backoff.has("MaxInterval") || backoff.int("BaseInterval") <= backoff.int("MaxInterval"),
        "retry policy backoff's MaxInterval should be greater or equal to BaseInterval"
    );
    let cluster = &keys["JWKSCluster"];
    one_of(cluster, "DiscoveryType", &["STRICT_DNS", "STATIC", "LOGICAL_DNS", "EDS", "ORIGINAL_DST"])?;
    exactly_one(cluster, "TLSCertificates", &["CaCertificateProviderInstance", "TrustedCA"])?;
    exactly_one(
        &cluster["TLSCertificates"],
        "TrustedCA",
        &["Filename", "EnvironmentVariable", "InlineString", "InlineBytes"],
    )
}

/// Checks an optional record whose fields exclude each other.
fn exactly_one(tree: &Value, name: &str, choices: &[&str]) -> Checked {
    ensure!(
        !tree.has(name) || choices.iter().filter(|choice| tree[name].has(choice)).count() == 1,
        "{name} must specify exactly one of: {}",
        choices.join(", ")
    );
    Ok(())
}
