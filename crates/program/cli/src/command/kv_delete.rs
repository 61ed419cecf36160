//! `kv delete`.

use quorate_api::client::{Client, Delete, Query};

use super::hidden;
use super::kv::key_of;
use super::output::{Failure, print};
use crate::flags::KvDeleteFlags;

/// Deletes a key, or all keys under a prefix.
pub(super) async fn delete(mut flags: KvDeleteFlags) -> Result<(), Failure> {
    let key = key_of(std::mem::take(&mut flags.arguments))?;
    let delete = scope(&flags, &key)?;
    let client = flags.agent.client().await?;
    let (failed, success) = match delete {
        Delete::Recurse => (format!("Error! Did not delete prefix {key}"), format!("Deleted keys with prefix: {key}")),
        Delete::Cas(_) => (format!("Error! Did not delete key {key}"), format!("Deleted key: {key}")),
        Delete::Key => (format!("Error deleting key {key}"), format!("Deleted key: {key}")),
    };
    if flags.dry_run == Some(true) {
        let doomed = doomed_keys(&client, &key, delete).await.map_err(Failure::of(&failed))?;
        doomed.iter().try_for_each(|key| print(format!("Would delete: {key}")))?;
        return print("Nothing was changed: this is a dry run");
    }
    match client.kv_delete(&key, delete).await.map_err(Failure::of(&failed))? {
        false if matches!(delete, Delete::Cas(_)) => Err(Failure::of(&failed)(Obstacle::Changed)),
        _ => print(format!("Success! {success}")),
    }
}

/// Which keys the flags say to delete.
fn scope(flags: &KvDeleteFlags, key: &str) -> Result<Delete, Failure> {
    let is_all = flags.all == Some(true);
    let is_recursive = is_all || flags.recurse == Some(true);
    let refused = match (flags.cas == Some(true), is_recursive, flags.modify_index) {
        (_, false, _) if key.is_empty() => "Error! Missing KEY argument",
        (true, _, None | Some(0)) => {
            "Cannot delete a key that does not exist. Provide a -modify-index greater than than 0."
        }
        (false, _, Some(_)) => "Cannot specify -modify-index without -cas!",
        (true, true, _) => "Cannot specify both -cas and -recurse!",
        _ if is_all && !key.is_empty() => "Error! -all deletes every key, so it takes no prefix",
        _ if !is_all && key.is_empty() => "Error! The prefix is empty. To delete every key, use -all",
        (true, false, Some(index)) => return Ok(Delete::Cas(index)),
        (false, true, None) => return Ok(Delete::Recurse),
        (false, false, None) => return Ok(Delete::Key),
    };
    Err(Failure::new(refused))
}

/// Why a deletion would fail.
#[derive(Debug, thiserror::Error)]
enum Obstacle {
    #[error(transparent)]
    Request(#[from] quorate_api::client::Error),
    #[error("Permission denied")]
    Denied,
    #[error("CAS failed")]
    Changed,
}

/// The keys that a deletion would remove. This only reads: an agent that doesn't know `?dry-run` would delete them.
async fn doomed_keys(client: &Client, key: &str, delete: Delete) -> Result<Vec<String>, Obstacle> {
    let access = if delete == Delete::Recurse { "write-prefix" } else { "write" };
    if !hidden::allows(client, "key", access, key).await? {
        return Err(Obstacle::Denied);
    }
    if delete == Delete::Recurse {
        return Ok(client.kv_keys(key, "", &Query::default()).await?.value);
    }
    match (client.kv_get(key, &Query::default()).await?.value, delete) {
        (Some(pair), Delete::Cas(index)) if pair.modify_index != index => Err(Obstacle::Changed),
        (pair, _) => Ok(Vec::from_iter(pair.map(|pair| pair.key.into_owned()))),
    }
}
