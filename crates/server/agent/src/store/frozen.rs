//! The files of each version, which are read forever. `fixtures` holds what the code of each version wrote.

use std::path::Path;

use quorate_api::go_json;
use quorate_fakes::FaultyDisk;
use quorate_state::CheckStatus;
use quorate_transcript::{contents, fixtures, frozen};

use super::*;
use crate::machine::{ProxyState, maintenance_of};

const SERVICE_DEFINITION: &str = r#"{
    "ID": "web-1", "Name": "web", "Tags": ["a", "b"], "Address": "10.0.0.3", "Port": 8080,
    "TaggedAddresses": {"wan": {"Address": "10.0.0.2", "Port": 80}}, "Meta": {"team": "x"},
    "Weights": {"Passing": 10, "Warning": 2}, "EnableTagOverride": true
}"#;

const CHECK_DEFINITION: &str = r#"{
    "ID": "web-1-http", "Name": "HTTP of web", "ServiceID": "web-1", "Notes": "see the runbook", "Status": "passing",
    "HTTP": "http://127.0.0.1:8080/health", "Method": "POST", "Header": {"X-A": ["1", "2"]}, "Body": "ping",
    "Interval": "10s", "Timeout": "2s", "SuccessBeforePassing": 2, "FailuresBeforeCritical": 3
}"#;

const TTL_DEFINITION: &str = r#"{"ID": "disk", "Name": "room on the disk", "TTL": "1m30s", "Notes": "zwei ü"}"#;

/// Every kind of file, with its key.
fn records() -> Vec<(StoreKey, Record)> {
    let check = |definition: &str, is_of_service| Record::Check {
        definition: Box::new(go_json::from_slice(definition.as_bytes()).unwrap()),
        is_of_service,
    };
    let maintenance = |service_id: &str, notes: &str| Record::Maintenance {
        service_id: service_id.into(),
        notes: notes.into(),
        token: "".into(),
    };
    let state = Record::State {
        id: "disk".into(),
        status: CheckStatus::Warning,
        output: "90 % \"full\"\n".into(),
        expires_ms: 1_700_000_090_000,
    };
    vec![
        (
            StoreKey::Service("web-1".into()),
            Record::Service(Box::new(go_json::from_slice(SERVICE_DEFINITION.as_bytes()).unwrap())),
        ),
        (StoreKey::Check("web-1-http".into()), check(CHECK_DEFINITION, true)),
        (StoreKey::Check("disk".into()), check(TTL_DEFINITION, false)),
        (StoreKey::Check(maintenance_of("web-1").into()), maintenance("web-1", "upgrade")),
        (StoreKey::Check("_node_maintenance".into()), maintenance("", "new kernel")),
        (StoreKey::State("disk".into()), state),
    ]
}

#[test]
fn files_of_the_newest_version_do_not_change() {
    let folder = fixtures(env!("CARGO_MANIFEST_DIR"), 2);
    for (key, record) in records() {
        frozen(&folder.join(file_name(&key)), &record.encode());
    }
    assert_eq!(contents(&folder).len(), records().len());
}

#[test]
fn the_file_of_a_proxy_does_not_change() {
    let merge = Some((r#"{"Mode":""}"#.to_owned(), r#"{"Mode":"direct"}"#.to_owned()));
    let id = "web-1-sidecar-proxy";
    let record = Record::Proxy { id: id.into(), state: ProxyState { sidecar_port: Some(21_000), merge } };
    let folder = fixtures(env!("CARGO_MANIFEST_DIR"), 3);
    frozen(&folder.join(file_name(&StoreKey::Proxy(id.into()))), &record.encode());
    assert_eq!(Directory::new(contents(&folder)).open().1, [record]);
}

/// An agent's directory on a disk in memory.
struct Directory(FaultyDisk);

impl Directory {
    const PATH: &str = "/data/agent";

    fn new(files: Vec<(String, Vec<u8>)>) -> Self {
        let directory = Self(FaultyDisk::default());
        files.iter().for_each(|(name, bytes)| directory.write(name, bytes));
        directory
    }

    fn write(&self, name: &str, bytes: &[u8]) {
        self.0.set_bytes(&Path::new(Self::PATH).join(name), bytes);
    }

    fn read(&self, name: &str) -> Vec<u8> {
        self.0.bytes(&Path::new(Self::PATH).join(name)).unwrap()
    }

    fn names(&self) -> Vec<String> {
        self.0.host().disk.list(Path::new(Self::PATH)).unwrap()
    }

    fn open(&self) -> (Store, Vec<Record>) {
        Store::open(self.0.host(), Path::new(Self::PATH)).unwrap()
    }
}

#[test]
fn files_of_all_versions_are_read() {
    for version in [1, 2] {
        let (_, read) = Directory::new(contents(&fixtures(env!("CARGO_MANIFEST_DIR"), version))).open();
        assert_eq!(read.len(), records().len());
        for (key, record) in records() {
            assert!(read.contains(&record), "{}: {read:#?}", file_name(&key));
        }
    }
}

#[tokio::test]
async fn files_without_a_checksum_get_one() {
    let directory = Directory::new(contents(&fixtures(env!("CARGO_MANIFEST_DIR"), 1)));
    let (store, _) = directory.open();
    tokio::select! {
        () = store.run() => {}
        () = store.settle() => {}
    }
    for (key, record) in records().into_iter().filter(|(key, _)| !matches!(key, StoreKey::State(_))) {
        assert_eq!(directory.read(&file_name(&key)), record.encode());
    }
}

#[test]
fn damaged_files_are_kept_under_another_name() {
    let files: Vec<_> = records().into_iter().map(|(key, record)| (file_name(&key), record.encode())).collect();
    let directory = Directory::new(files.clone());
    let (name, intact) = &files[0];
    let mut damaged = intact.clone();
    damaged[intact.len() / 2] ^= 1;
    for time in 1..3 {
        directory.write(name, &damaged);
        let (_, read) = directory.open();
        assert_eq!(read.len(), files.len() - 1);
        let kept = directory.names().into_iter().filter(|name| name.ends_with(DAMAGED)).collect::<Vec<_>>();
        assert_eq!(kept.len(), time);
        assert!(kept.iter().all(|name| directory.read(name) == damaged) && !directory.names().contains(name));
    }
}

#[test]
fn damaged_reports_are_removed() {
    let (key, report) = records().pop().unwrap();
    let name = file_name(&key);
    let mut bytes = report.encode();
    bytes[20] ^= 1;
    // After a power failure a file may be empty or full of zeroes.
    for damaged in [bytes, Vec::new(), vec![0; 100]] {
        let directory = Directory::new(vec![(name.clone(), damaged)]);
        assert_eq!(directory.open().1, Vec::new());
        assert_eq!(directory.names(), Vec::<String>::new());
    }
}
