//! The configuration that servers hand to a client agent for its intro token (`auto_config`).
//!
//! It is a file in the data directory. The agent's own configuration takes precedence over it. Only the keys that are
//! named here count, so servers can't make an agent run scripts or open ports.

use std::path::Path;

use quorate_node::{IssuedFiles, Newcomer};
use quorate_state::Secret;
use serde_json::{Value, json};

use super::file::{self, Format};
use super::findings::Findings;
use super::merge::{self, Merged};
use super::{Entry, Origin};

/// The keys that client agents take over from the server's own configuration.
pub(super) const SHARED: &[&str] = &[
    "acl.default_policy",
    "acl.down_policy",
    "acl.enable_key_list_policy",
    "acl.policy_ttl",
    "acl.role_ttl",
    "acl.token_ttl",
    "encrypt_verify_incoming",
    "encrypt_verify_outgoing",
];
/// The key of the agent token.
pub(super) const TOKEN: &str = "acl.tokens.agent";
const ACL: &str = "acl.enabled";
const GOSSIP_KEY: &str = "encrypt";
const MEMBERS: &str = "retry_join";

/// The directory, in the data directory, for what servers have issued.
pub const DIRECTORY: &str = "issued";

/// Where a client agent with this data directory keeps what servers have issued to it.
pub fn files(data_directory: &Path) -> IssuedFiles {
    IssuedFiles(data_directory.join(DIRECTORY))
}

/// The text of the file for a client agent. `shared` has the server's values for [`SHARED`].
pub fn text(shared: &[(&'static str, Value)], newcomer: &Newcomer) -> Secret {
    let mut values = vec![(MEMBERS, json!(newcomer.members))];
    values.extend(newcomer.gossip_key.iter().map(|key| (GOSSIP_KEY, json!(key.exposed))));
    values.extend(newcomer.token.iter().flat_map(|token| [(ACL, json!(true)), (TOKEN, json!(token.exposed))]));
    let mut file = json!({});
    for (key, value) in values.iter().chain(shared) {
        *key.split('.').fold(&mut file, |object, name| &mut object[name]) = value.clone();
    }
    Secret { exposed: format!("{file:#}\n") }
}

/// Puts the file under the agent's own configuration, if that has `auto_config` and the file exists.
pub(super) fn add_to(own: Merged, findings: &mut Findings) -> Merged {
    let Some(path) = path(&own).filter(|path| path.exists()) else { return own };
    let entries = file::read_path(&path, Format::Json, findings).into_iter().flat_map(|layer| layer.entries);
    let counts = |key: &str| SHARED.contains(&key) || [TOKEN, ACL, GOSSIP_KEY, MEMBERS].contains(&key);
    let introduced = entries.filter(|entry| counts(entry.key.path) && !may_ask_cloud(entry)).collect();
    merge::merge(vec![introduced, own.into_values().collect()], Vec::new(), Vec::new())
}

/// Servers only send addresses. With `provider=`, or a template for it, they could choose where this machine's cloud
/// credentials go.
fn may_ask_cloud(entry: &Entry) -> bool {
    entry.key.path == MEMBERS && entry.value.to_string().contains(['=', '{'])
}

/// Whether the servers have yet to send the file. The configuration is read again when they have.
pub(super) fn is_awaited(merged: &Merged) -> bool {
    path(merged).is_some_and(|path| !path.exists())
}

/// Whether an entry comes from the file.
pub(super) fn is_source(merged: &Merged, entry: &Entry) -> bool {
    matches!(&entry.origin, Origin::File(origin, ..) if path(merged).is_some_and(|path| path == **origin))
}

fn path(merged: &Merged) -> Option<std::path::PathBuf> {
    merged.get("auto_config.enabled").filter(|entry| entry.value == true)?;
    Some(files(Path::new(merged.get("data_dir")?.value.as_str()?)).configuration())
}
