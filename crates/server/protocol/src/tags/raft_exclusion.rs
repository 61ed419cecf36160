//! Tags with which Consul's client agents use one of our servers, while Consul's servers can't add it to their Raft.
//!
//! Both go by `role=consul`, and we can't keep a server of Consul from hearing of us through one of its agents. But only
//! servers look closely at these:
//!
//! | tag | what stops Consul |
//! |---|---|
//! | `id` as a URN | the leader of 1.13 first looks the id up in its catalog, and can't parse it |
//! | `raft_vsn=1` | the leader of 1.8 falls back to a way of adding servers that its own Raft refuses |
//! | `bootstrap`, with any value | `bootstrap_expect` forms no cluster, and a leader adds none of two members that have it |
//!
//! All releases of Quorate read the same server from these tags as from the usual ones.

use uuid::Uuid;

use super::names::{ALONE, EXPECTED, ID, RAFT_VERSION, RAFT_VERSION_USUAL, ROLE, SERVER, Tags, value};

/// The value of a tag that is there only for its name.
const FILLER: &str = "0";

/// Rewrites the tags of the server with this id, so that Consul's servers can't add it to their Raft.
pub(super) fn apply(tags: &mut Tags, id: Uuid) {
    tags.insert(ROLE.to_owned(), SERVER.to_owned());
    tags.insert(ID.to_owned(), id.urn().to_string());
    tags.insert(RAFT_VERSION.to_owned(), "1".to_owned());
    if !tags.contains_key(ALONE) {
        tags.insert(ALONE.to_owned(), FILLER.to_owned());
        // For Quorate, this one comes first.
        tags.entry(EXPECTED.to_owned()).or_insert_with(|| FILLER.to_owned());
    }
}

/// Restores the usual tags, for people and tools.
pub(super) fn undo(tags: &mut Tags) {
    let Some(id) = value(tags, ID).strip_prefix("urn:uuid:").map(str::to_owned) else { return };
    tags.insert(ID.to_owned(), id);
    tags.insert(RAFT_VERSION.to_owned(), RAFT_VERSION_USUAL.to_owned());
    tags.retain(|name, value| value != FILLER || ![ALONE, EXPECTED].contains(&name.as_str()));
}
