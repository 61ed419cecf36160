//! What holds on a node of a cluster that is joined with tokens, unless its configuration says otherwise.

use std::net::IpAddr;
use std::path::Path;

use quorate_base::Host;
use quorate_node::Membership;
use serde_json::Value;

use super::merge::Merged;
use super::{Entry, Origin, introduced, keys};

const HTTPS_PORT: u16 = 8501;

/// Whether the node makes such a cluster, joins one, or has done so.
pub(super) fn applies(merged: &Merged) -> bool {
    let is_asked = merged.get("init.enabled").is_some_and(|entry| entry.value == true)
        || ["init.secret", "join_token"].iter().any(|key| merged.contains_key(key));
    is_asked || merged.get("data_dir").and_then(|entry| entry.value.as_str()).is_some_and(has_joined)
}

/// A file that can't be read counts, so that its node doesn't start unprotected.
pub(super) fn has_joined(data_directory: &str) -> bool {
    let files = introduced::files(Path::new(data_directory));
    files.membership().exists()
        && Membership::load(&*Host::real().disk, &files).map_or(true, |kept| kept.is_some_and(|it| it.has_joined()))
}

/// Whether [`add_defaults`] has added this entry.
pub(super) fn is_default(entry: &Entry) -> bool {
    matches!(entry.origin, Origin::Named(name) if name == entry.key.path)
}

/// ACLs deny, and tokens don't cross the network in the clear: other machines get HTTPS in place of HTTP.
pub(super) fn add_defaults(merged: &mut Merged) {
    if !applies(merged) {
        return;
    }
    let mut defaults = vec![
        ("acl.enabled", Value::from(true)),
        ("acl.default_policy", "deny".into()),
        ("acl.enable_token_replication", true.into()),
    ];
    let clients = merged.get("client_addr").and_then(|entry| entry.value.as_str()).unwrap_or_default();
    let is_remote = |word: &&str| word.parse::<IpAddr>().is_ok_and(|address| !address.is_loopback());
    let (remote, mut local): (Vec<_>, Vec<_>) = clients.split_whitespace().partition(is_remote);
    if !remote.is_empty() {
        if local.iter().all(|word| word.starts_with("unix://")) {
            local.push("127.0.0.1");
        }
        defaults.extend([("addresses.http", local.join(" ").into()), ("ports.https", HTTPS_PORT.into())]);
    }
    for (key, value) in defaults.into_iter().filter_map(|(path, value)| Some((keys::find(path)?, value))) {
        merged.entry(key.path).or_insert(Entry::new(key, value, Origin::Named(key.path)));
    }
}
