//! `kv get` and `kv put`.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use quorate_api::KvPair;
use quorate_api::client::{PutCondition, Write};
use quorate_base::text_file;

use super::hidden;
use super::history::read_past;
use super::output::{Failure, at_most_one, columns, data, print, print_raw, text};
use crate::flags::{KvGetFlags, KvPutFlags};
use quorate_base::printable;

/// Prints the value of a key, or the keys under a prefix.
pub(super) async fn get(flags: KvGetFlags) -> Result<(), Failure> {
    let key = key_of(flags.arguments)?;
    let keys = flags.keys.unwrap_or(false);
    let recurse = flags.recurse.unwrap_or(false);
    if key.is_empty() && !keys && !recurse {
        return Err(Failure::new("Error! Missing KEY argument"));
    }
    let form = Form { is_base64: flags.base64.unwrap_or(false), is_detailed: flags.detailed.unwrap_or(false) };
    if let Some(moment) = &flags.as_of {
        if keys {
            return Err(Failure::new("Cannot specify both -as-of and -keys!"));
        }
        let past = read_past(&flags.agent, &key, recurse, moment).await?;
        if recurse {
            return form.print_all(&past.entries).and_then(|()| past.check_complete());
        }
        return past.check_complete().and_then(|()| form.print_one(&key, past.entries.first()));
    }
    let client = flags.agent.client().await?;
    let query = flags.agent.query();
    let failed = "Error querying Consul agent";
    if keys {
        let separator = if recurse { "" } else { &flags.separator };
        let keys = client.kv_keys(&key, separator, &query).await.map_err(Failure::of(failed))?;
        keys.value.iter().try_for_each(print)?;
    } else if recurse {
        form.print_all(&client.kv_list(&key, &query).await.map_err(Failure::of(failed))?.value)?;
    } else {
        return form.print_one(&key, client.kv_get(&key, &query).await.map_err(Failure::of(failed))?.value.as_ref());
    }
    hidden::warn(&client, "key", &key).await;
    Ok(())
}

/// How keys are printed.
struct Form {
    is_base64: bool,
    is_detailed: bool,
}

impl Form {
    fn print_one(&self, key: &str, pair: Option<&KvPair<'_>>) -> Result<(), Failure> {
        let pair = pair.ok_or_else(|| Failure::new(format!("Error! No key exists at: {key}")))?;
        print_raw(if self.is_detailed { details(pair, self.is_base64) } else { value(pair, self.is_base64) })
    }

    fn print_all(&self, pairs: &[KvPair<'_>]) -> Result<(), Failure> {
        for (position, pair) in pairs.iter().enumerate() {
            if !self.is_detailed {
                print_raw([printable::line(&pair.key).as_bytes(), b":", &value(pair, self.is_base64)].concat())?;
                continue;
            }
            print_raw(details(pair, self.is_base64))?;
            if position + 1 < pairs.len() {
                print("")?;
            }
        }
        Ok(())
    }
}

/// Writes a key.
pub(super) async fn put(flags: KvPutFlags) -> Result<(), Failure> {
    let (key, value) = key_and_data(flags.arguments)?;
    let value = match flags.base64.unwrap_or(false) {
        true => from_base64(&value)?,
        false => value,
    };
    let acquire = flags.acquire.unwrap_or(false);
    let release = flags.release.unwrap_or(false);
    if (acquire || release) && flags.session.is_empty() {
        return Err(Failure::new("Error! Missing -session (required with -acquire and -release)"));
    }
    if key.starts_with('/') {
        return Err(Failure::new(format!(
            "Error! Failed writing data: Invalid key. Key must not begin with a '/': {key}"
        )));
    }
    let client = flags.agent.client().await?;
    let put = async |condition| client.kv_put(&key, &value, &Write { flags: flags.flags, condition }).await;
    if flags.cas.unwrap_or(false) {
        let failed = format!("Error! Did not write to {key}");
        let index = flags.modify_index;
        return match put(PutCondition::Cas(index)).await.map_err(Failure::of(&failed))? {
            true => print(format!("Success! Data written to: {key}")),
            false if index == 0 => {
                Err(Failure::new(format!("{failed}: CAS performed with index=0 and key already exists.")))
            }
            false => Err(Failure::new(format!("{failed}: CAS failed"))),
        };
    }
    let (condition, success, refused) = match (acquire, release) {
        (true, _) => (PutCondition::Acquire(flags.session), "Lock acquired on", "Error! Did not acquire lock"),
        (_, true) => (PutCondition::Release(flags.session), "Lock released on", "Error! Did not release lock"),
        // A write without a condition is never refused with `false`.
        _ => (PutCondition::None, "Data written to", "Error! Failed writing data"),
    };
    match put(condition).await.map_err(Failure::of("Error! Failed writing data"))? {
        true => print(format!("Success! {success}: {key}")),
        false => Err(Failure::new(refused)),
    }
}

fn from_base64(data: &[u8]) -> Result<Vec<u8>, Failure> {
    let failed = "Error! Cannot base 64 decode data";
    let text = text_file::decode(data).map_err(Failure::of(failed))?;
    let illegal = |offset| Failure::new(format!("{failed}: illegal base64 data at input byte {offset}"));
    quorate_api::kv::decode_base64(text.trim_end().as_bytes()).map_err(illegal)
}

/// The key or prefix in the arguments.
pub(super) fn key_of(arguments: Vec<std::ffi::OsString>) -> Result<String, Failure> {
    let key = at_most_one(arguments)?.map(text).transpose()?.unwrap_or_default();
    Ok(without_slash(&key).to_owned())
}

/// A key or prefix without the `/` that people type before it. Hardly any key begins with one.
pub(super) fn without_slash(key: &str) -> &str {
    key.strip_prefix('/').unwrap_or(key)
}

fn key_and_data(arguments: Vec<std::ffi::OsString>) -> Result<(String, Vec<u8>), Failure> {
    let count = arguments.len();
    let mut arguments = arguments.into_iter();
    match (arguments.next(), arguments.next()) {
        (None, _) => Err(Failure::new("Error! Missing KEY argument")),
        _ if count > 2 => Err(Failure::new(format!("Error! Too many arguments (expected 1 or 2, got {count})"))),
        (Some(key), argument) => Ok((text(key)?, argument.map(data).transpose()?.unwrap_or_default())),
    }
}

fn value(pair: &KvPair<'_>, is_base64: bool) -> Vec<u8> {
    let value = pair.value_bytes();
    if is_base64 { STANDARD.encode(value).into_bytes() } else { value.to_vec() }
}

/// A key with its metadata.
fn details(pair: &KvPair<'_>, is_base64: bool) -> Vec<u8> {
    let session = if pair.session.is_empty() { "-" } else { &pair.session };
    let row = |name: &str, value: &dyn std::fmt::Display| vec![name.to_owned(), value.to_string()];
    let rows = [
        row("CreateIndex", &pair.create_index),
        row("Flags", &pair.flags),
        row("Key", &pair.key),
        row("LockIndex", &pair.lock_index),
        row("ModifyIndex", &pair.modify_index),
        row("Session", &session),
        row("Value", &""),
    ];
    let mut details = columns(&rows, "", 6).into_bytes();
    details.extend(value(pair, is_base64));
    details
}
