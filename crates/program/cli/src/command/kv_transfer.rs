//! `kv export` and `kv import`: keys as JSON, from one cluster to another.
//!
//! The format is Consul's, so that each can import what the other exports. Keys are taken literally, while Consul's
//! import cleans them like paths and turns `a//b` into `a/b`.

use std::collections::HashMap;
use std::fs::File;
use std::io::IsTerminal as _;
use std::path::Path;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use quorate_api::{Bytes64, KvPair, TxnKv, go_json};
use quorate_state::Record;
use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize};

use super::hidden;
use super::history::read_past;
use super::key_transactions::{OPERATIONS_MAX, foresee_refusal, run};
use super::kv::{key_of, without_slash};
use super::output::{Failure, go_json, note, print, print_raw, require, text_data, write};
use super::progress::Progress;
use super::snapshot::{cannot_open, read_archive};
use crate::flags::{KvExportFlags, KvImportFlags};
use quorate_base::printable;

/// A key in an export.
#[derive(Serialize)]
struct Exported<'a> {
    key: &'a str,
    flags: u64,
    /// The value in base64.
    value: String,
}

/// A key to import. Like Go, the decoder ignores the case of field names, so answers of the HTTP API can be imported
/// too.
#[derive(Deserialize)]
#[serde(rename = "Entry")]
struct Imported {
    key: String,
    #[serde(default)]
    flags: u64,
    /// It may be `null`, but not missing: that would empty the key.
    value: String,
    #[serde(default, rename = "LockIndex")]
    _lock_index: u64,
    #[serde(default, rename = "CreateIndex")]
    _create_index: u64,
    #[serde(default, rename = "ModifyIndex")]
    _modify_index: u64,
    #[serde(default, rename = "Session")]
    _session: String,
}

/// Prints all keys under a prefix.
pub(super) async fn export(flags: KvExportFlags) -> Result<(), Failure> {
    let prefix = key_of(flags.arguments)?;
    if let Some(path) = &flags.snapshot {
        return print_export(&keys_in_snapshot(path, &prefix)?);
    }
    // The history refuses a token that may not write all of these keys, so it hides none.
    if let Some(moment) = &flags.as_of {
        let past = read_past(&flags.agent, &prefix, true, moment).await?;
        return print_export(&past.entries).and_then(|()| past.check_complete());
    }
    let client = flags.agent.client().await?;
    let pairs =
        client.kv_list(&prefix, &flags.agent.query()).await.map_err(Failure::of("Error querying Consul agent"))?;
    match hidden::among_keys(&client, &prefix).await {
        None => {}
        Some(hidden) if flags.partial == Some(true) => note(format_args!("Warning: {hidden}")),
        Some(hidden) => {
            let remedy = "Use a token that may read all of these keys, or -partial";
            return Err(Failure::new(format!("Error! Nothing was exported: {hidden}. {remedy}")));
        }
    }
    print_export(&pairs.value)
}

/// The keys with a prefix in a snapshot. Its checksums come last, so all of it is read first.
fn keys_in_snapshot(path: &Path, prefix: &str) -> Result<Vec<KvPair<'static>>, Failure> {
    let mut file = File::open(path).map_err(|error| cannot_open(path, &error))?;
    let pair = |record: &Record| match record {
        Record::Key(key, entry) if key.as_bytes().starts_with(prefix.as_bytes()) => Some(KvPair {
            key: String::from_utf8_lossy(key.as_bytes()).into_owned().into(),
            flags: entry.flags,
            value: Some(Bytes64(entry.value.to_vec().into())),
            ..KvPair::default()
        }),
        _ => None,
    };
    let mut pairs = Vec::new();
    let read = read_archive(&mut file, |_, records| pairs.extend(records.iter().filter_map(pair)));
    read.map_err(Failure::of("Error reading snapshot"))?;
    Ok(pairs)
}

fn print_export(pairs: &[KvPair<'_>]) -> Result<(), Failure> {
    let exported = pairs.iter().map(|pair| Exported {
        key: &pair.key,
        flags: pair.flags,
        value: STANDARD.encode(pair.value_bytes()),
    });
    let exported: Vec<Exported> = exported.collect();
    for Exported { key, .. } in exported.iter().filter(|exported| exported.key.contains(char::REPLACEMENT_CHARACTER)) {
        note(format_args!(
            "[WARN] the name of the key {key:?} may not be UTF-8; an import would create a different key"
        ));
    }
    print_raw(go_json(&exported, "\t").map_err(Failure::of("Error exporting KV data"))?)
}

/// On a terminal, up to this many keys are listed. For more, there is a counter instead.
const LISTED_MAX: usize = 100;

/// Writes keys, unless the server says beforehand that it would refuse one. If it still does, this stops after that
/// transaction.
pub(super) async fn import(flags: KvImportFlags) -> Result<(), Failure> {
    let count = flags.arguments.len();
    let mut arguments = flags.arguments.into_iter();
    let argument = match (arguments.next(), arguments.next()) {
        (None, _) => return Err(Failure::new("Error! Missing DATA argument")),
        (Some(_), Some(_)) => {
            return Err(Failure::new(format!("Error! Too many arguments (expected 1, got {count})")));
        }
        (Some(empty), None) if empty.is_empty() => return Err(Failure::new("Error! Empty DATA argument")),
        (Some(file), None) if file != "-" && Path::new(&file).is_file() => {
            let file = file.display();
            return Err(Failure::new(format!("Cannot unmarshal data: to import the file {file}, write @{file}")));
        }
        (Some(argument), None) => argument,
    };
    let mut keys = from_json(text_data(argument)?.as_bytes())?;
    keys.iter_mut().for_each(|key| key.key = prefixed(without_slash(&flags.prefix), &key.key));
    check_repeats(&keys)?;
    let client = flags.agent.client().await?;
    let total = keys.len();
    let nothing = "Error! Nothing was imported";
    if total > 1
        && let Some(reason) = foresee_refusal(&client, &keys).await.map_err(Failure::of(nothing))?
    {
        return Err(Failure::of(nothing)(reason));
    }
    // Both together would mix on the screen.
    let is_terminal = std::io::stdout().is_terminal();
    let is_listed = !is_terminal || total <= LISTED_MAX;
    let is_counted = !is_terminal || total > LISTED_MAX;
    let mut progress = Progress::new();
    let mut keys = keys.into_iter().peekable();
    let mut imported = 0;
    while keys.peek().is_some() {
        let batch = Vec::from_iter(keys.by_ref().take(OPERATIONS_MAX));
        let count = batch.len();
        let outcome = run(&client, batch).await.map_err(|error| {
            let extent =
                format!("The first {imported} of {total} keys were imported, and the next {count} may have been");
            Failure::new(format!("Error! Failed writing data: {error}. {extent}"))
        })?;
        let tried = imported + count;
        imported += outcome.pairs.len();
        if is_listed {
            let keys = outcome.pairs.iter().map(|pair| printable::line(&pair.key));
            let lines: String = keys.map(|key| format!("Imported: {key}\n")).collect();
            write(&[lines.as_bytes()])?;
        }
        if !outcome.refused.is_empty() {
            let line = |(operation, reason): &(TxnKv, String)| {
                printable::line(&format!("Error! Failed writing data for key {}: {reason}", operation.key)).into_owned()
            };
            drop(progress);
            let extent = format!("{imported} of {total} keys were imported: the first {tried}, except for those above");
            let lines = Vec::from_iter(outcome.refused.iter().map(line).chain((imported > 0).then_some(extent)));
            return Err(Failure::new(lines.join("\n")).multiline());
        }
        if is_counted {
            progress.show(format_args!("Imported {imported} of {total} keys"));
        }
    }
    drop(progress);
    if is_listed { Ok(()) } else { print(format!("Imported {imported} keys")) }
}

/// Decodes an export to the operations that write its keys. Errors are found here, before any key is written.
fn from_json(json: &[u8]) -> Result<Vec<TxnKv>, Failure> {
    let failed = "Cannot unmarshal data";
    // This names the line of a syntax error.
    quorate_json::from_slice::<IgnoredAny>(json).map_err(Failure::of(failed))?;
    let entries: Option<Vec<Imported>> = go_json::from_request(json).map_err(|error| {
        let is_tenant = |field: &str| ["namespace", "partition"].iter().any(|it| it.eq_ignore_ascii_case(field));
        match error.unknown_field().filter(|field| is_tenant(field)) {
            Some(what) => Failure::new(format!("Error! Only the {what} \"default\" exists; nothing was imported")),
            None => Failure::of(failed)(error),
        }
    })?;
    // The decoder turns half of a surrogate pair into U+FFFD. Python writes bytes that are not UTF-8 that way.
    if entries.iter().flatten().any(|entry| entry.key.contains(char::REPLACEMENT_CHARACTER)) {
        quorate_json::value(json).map_err(Failure::of(failed))?;
    }
    let decode = |entry: Imported| {
        require(&entry.key, "Error! An entry has no key; nothing was imported")?;
        let Imported { key, flags, value, .. } = entry;
        let value = quorate_api::kv::decode_base64(value.as_bytes()).map_err(|offset| {
            let problem = format!("illegal base64 data at input byte {offset}");
            Failure::new(format!("Error base 64 decoding value for key {key}: {problem}"))
        })?;
        Ok(TxnKv { verb: "set".to_owned(), key, value: Some(Bytes64(value.into())), flags, ..TxnKv::default() })
    };
    entries.into_iter().flatten().map(decode).collect()
}

/// Of two values for one key, only the last would be stored.
fn check_repeats(keys: &[TxnKv]) -> Result<(), Failure> {
    let mut by_key = HashMap::new();
    for write @ TxnKv { key, .. } in keys {
        if by_key.insert(key, write).is_some_and(|earlier| earlier != write) {
            return Err(Failure::new(format!("Error! The key {key} has two different values; nothing was imported")));
        }
    }
    Ok(())
}

/// Joins a prefix and a key with one `/`.
fn prefixed(prefix: &str, key: &str) -> String {
    match prefix {
        "" => key.to_owned(),
        _ => format!("{}/{}", prefix.trim_end_matches('/'), key.trim_start_matches('/')),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(json: &[u8]) -> Vec<(String, Vec<u8>, u64)> {
        let keys = from_json(json).unwrap().into_iter();
        keys.map(|key| (key.key, key.value.unwrap().0.into_owned(), key.flags)).collect()
    }

    #[test]
    fn what_is_exported_is_imported() {
        let entry = |key, flags, value: &[u8]| Exported { key, flags, value: STANDARD.encode(value) };
        let exported = [entry("a//b/", 42, b""), entry("<é&>", u64::MAX, b"\x00\xff")];
        let json = go_json(&exported, "\t").unwrap();
        assert!(json.contains("\"key\": \"\\u003cé\\u0026\\u003e\""), "{json}");
        assert_eq!(
            read(json.as_bytes()),
            [("a//b/".to_owned(), vec![], 42), ("<é&>".to_owned(), vec![0, 0xff], u64::MAX)]
        );
        assert_eq!(go_json(&Vec::<Exported<'_>>::new(), "\t").unwrap(), "[]");
    }

    #[test]
    fn what_others_export_is_imported() {
        let json =
            br#"[{"key":"a","flags":0,"value":null,"namespace":"default","partition":""},{"key":"b","value":"YQ=="},
            {"LockIndex":0,"Key":"c","Flags":3,"Value":"YQ==","CreateIndex":1,"ModifyIndex":1}]"#;
        let expected = [("a", &b""[..], 0), ("b", b"a", 0), ("c", b"a", 3)];
        assert_eq!(read(json), expected.map(|(key, value, flags)| (key.to_owned(), value.to_vec(), flags)));
        assert!(from_json(b"null").unwrap().is_empty());
    }

    #[test]
    fn damaged_exports_are_refused_before_anything_is_written() {
        let refused = from_json(br#"[{"key":"a","value":"YQ=="},{"key":"b","value":"!"}]"#).unwrap_err();
        assert_eq!(refused.to_string(), "Error base 64 decoding value for key b: illegal base64 data at input byte 0");
        for damaged in [&b"{}"[..], b"[] []", b"[", br#"[{"key":1}]"#, br#"[{"key":"caf\udce9"}]"#] {
            assert!(from_json(damaged).unwrap_err().to_string().starts_with("Cannot unmarshal data: "));
        }
        let refused = from_json(br#"[{"key":"a","value":"YQ=="},{"key":"b","valeu":"YQ=="}]"#).unwrap_err();
        assert_eq!(refused.to_string(), r#"Cannot unmarshal data: json: unknown field "valeu"; did you mean "value"?"#);
        for (json, words) in [
            (r#"[{"key":"a","flags":1}]"#, "missing field `value`"),
            (r#"[{"value":"YQ=="}]"#, "missing field `key`"),
            (r#"[{"key":"","value":"YQ=="}]"#, "has no key"),
            (r#"[{"key":"a","value":"YQ==","Value":"Yg=="}]"#, "given twice"),
        ] {
            assert!(from_json(json.as_bytes()).unwrap_err().to_string().contains(words), "{json}");
        }
        for tenant in ["namespace", "partition"] {
            let json = format!(r#"[{{"key":"a","value":"YQ=="}},{{"key":"a","value":"Yg==","{tenant}":"x"}}]"#);
            let refused = from_json(json.as_bytes()).unwrap_err().to_string();
            assert!(refused.contains(&format!("Only the {tenant} \"default\" exists")), "{refused}");
        }
    }

    #[test]
    fn prefixes_are_joined_with_one_slash() {
        assert_eq!(prefixed("", "/a"), "/a");
        assert_eq!(prefixed("p", "a/"), "p/a/");
        assert_eq!(prefixed("p/", "a"), "p/a");
    }
}
