//! Real, unusual and damaged archives as JSON.

use std::io::Write as _;

use quorate_base::hex;
use quorate_state::{AclEntry, ConfigEntry, MANAGEMENT_POLICY, Policy};
use ring::digest::{SHA256, digest};
use serde_json::{Value, json};

use super::{ArchiveDecoder, Decoded};
use crate::container::ENTRY_BYTES_MAX;
use crate::reader::ArchiveError;

const CATALOG: &[u8] = include_bytes!("../../tests/consul-1.13.snap");
const ACL: &[u8] = include_bytes!("../../tests/consul-1.13-acl.snap");

fn decode(archive: &[u8], piece: usize) -> Result<Vec<Value>, ArchiveError> {
    let mut decoder = ArchiveDecoder::default();
    let mut pieces = archive.chunks(piece);
    let mut lines = Vec::new();
    loop {
        let mut line = Vec::new();
        match decoder.next(&mut line)? {
            Decoded::Line => lines.push(quorate_json::from_slice(&line).unwrap()),
            Decoded::Starved => match pieces.next() {
                Some(piece) => decoder.feed(piece),
                None => decoder.end_input(),
            },
            Decoded::End => return Ok(lines),
        }
    }
}

/// An archive with this state, and the checksum of `summed`.
fn pack(state: &[u8], summed: &[u8]) -> Vec<u8> {
    let sum = |bytes: &[u8]| hex(digest(&SHA256, bytes).as_ref());
    let sums = format!("{}  meta.json\n{}  state.bin\n", sum(b"{}"), sum(summed));
    let mut tar = tar::Builder::new(Vec::new());
    for (name, content) in [("meta.json", &b"{}"[..]), ("state.bin", state), ("SHA256SUMS", sums.as_bytes())] {
        let mut head = tar::Header::new_ustar();
        head.set_size(content.len() as u64);
        tar.append_data(&mut head, name, content).unwrap();
    }
    let mut gzip = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
    gzip.write_all(&tar.into_inner().unwrap()).unwrap();
    gzip.finish().unwrap()
}

fn decode_entry(entry: &[u8]) -> Result<Value, ArchiveError> {
    let state = [b"\x80", entry].concat();
    Ok(decode(&pack(&state, &state), 100)?.remove(1))
}

#[test]
fn every_entry_of_consuls_archives_is_shown_however_the_bytes_arrive() {
    let catalog = decode(CATALOG, usize::MAX).unwrap();
    let acl = decode(ACL, usize::MAX).unwrap();
    assert_eq!((catalog.len(), acl.len()), (17, 36));
    let header = json!({ "Version": 1, "ID": "2-21-1798224063934", "Index": 21, "Term": 2, "Size": 7013 });
    assert_eq!(acl[0], json!({ "Type": "SnapshotHeader", "Data": header }));
    let first = |name: &str| &catalog.iter().find(|line| line["Type"] == name).unwrap()["Data"];
    assert_eq!([&first("KVS")["Key"], &first("KVS")["Value"]], ["lock", "aGVsZA=="]);
    assert_eq!(first("ACLToken")["CreateTime"], "2023-11-14T22:13:20.000000005Z");
    assert_eq!(first("ACLToken")["Hash"], "AQI=");
    assert_eq!((decode(CATALOG, 1), decode(ACL, 7)), (Ok(catalog), Ok(acl)));
}

#[test]
fn config_entries_are_unwrapped() {
    for kind in ["service-defaults", "proxy-defaults", "mesh"] {
        let meta = json!({ "Hash": "text", "BuiltAt": "noon" });
        let body = json!({ "Name": "global", "Meta": meta }).to_string();
        let mut bytes = Vec::new();
        let entry = ConfigEntry { kind: kind.into(), name: "global".into(), body, ..ConfigEntry::default() };
        crate::config::write(&mut bytes, &entry);
        let shown = &decode_entry(&bytes).unwrap()["Data"]["Entry"];
        assert_eq!((&shown["Kind"], &shown["Meta"]), (&json!(kind), &meta));
    }
}

#[test]
fn unknown_and_unreadable_entries_are_shown_too() {
    for (entry, name, data) in [
        (&b"\x63\x82\x07\xc0\xa1a\xa1\xff"[..], "Unknown(99)", json!({ "7": null, "a": "\u{fffd}" })),
        (b"\x63\xa2\x01\x02", "Unknown(99)", json!("AQI=")),
        (b"\x16\xa1\xc1", "ConfigEntry", json!("wQ==")),
    ] {
        assert_eq!(decode_entry(entry), Ok(json!({ "Type": name, "Data": data })));
    }
}

#[test]
fn damage_is_an_error() {
    for length in (0..CATALOG.len()).step_by(37).chain([CATALOG.len() - 1]) {
        assert!(decode(&CATALOG[..length], 500).is_err(), "{length} bytes");
    }
    let deep = [&[2][..], &[0x91; 200], &[0]].concat();
    let huge = [&b"\x80\x02\xdb\xff\xff\xff\xff"[..], &vec![0; ENTRY_BYTES_MAX]].concat();
    for (error, words) in [
        (decode(&pack(b"\x80", b"other"), 100).unwrap_err(), "the checksum of state.bin is wrong"),
        (decode(&pack(&huge, b""), 4096).unwrap_err(), "more than 67108864 bytes"),
        (decode_entry(b"\x02\x81").unwrap_err(), "ends within an entry"),
        (decode_entry(b"\x02\xc1").unwrap_err(), "no MessagePack value"),
        (decode_entry(b"\x02\xdd\xff\xff\xff\xff").unwrap_err(), "more than 2097152 values"),
        (decode_entry(&deep).unwrap_err(), "nested deeper"),
    ] {
        assert!(error.to_string().contains(words), "{error}; expected {words:?}");
    }
}

#[test]
fn memory_does_not_grow_with_the_archive() {
    let entry = [&b"\x63\xda\x10\x00"[..], &[0; 0x1000]].concat();
    let state = [vec![0x80], entry.repeat(500)].concat();
    let mut decoder = ArchiveDecoder::default();
    let mut count = 0;
    decoder.feed(&pack(&state, &state));
    while decoder.next(&mut Vec::new()).unwrap() == Decoded::Line {
        count += 1;
        assert!(decoder.unpacker.state.len() < state.len() / 10);
    }
    assert_eq!(count, 501);
}

#[test]
fn the_management_policy_keeps_the_hash_that_consul_gave_it() {
    let is_management = |line: &Value| line["Data"]["Name"] == "global-management";
    let theirs = decode(ACL, usize::MAX).unwrap().into_iter().find(is_management).unwrap();
    let text = |name: &str| theirs["Data"][name].as_str().unwrap().to_owned();
    let policy = Policy {
        id: MANAGEMENT_POLICY,
        name: text("Name"),
        description: text("Description"),
        rules: text("Rules").into(),
        ..Policy::default()
    };
    let mut ours = Vec::new();
    crate::acl::write(&mut ours, &AclEntry::Policy(policy.into()));
    assert_eq!(decode_entry(&ours).unwrap()["Data"]["Hash"], text("Hash"));
}
