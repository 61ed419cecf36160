//! The table of all keys in `docs/operating/configuration.md` is the one in [`keys`](quorate_config::keys). `testing/acceptance/config`
//! compares it with Consul.

use std::collections::BTreeMap;
use std::path::Path;

use super::flags_of;
use quorate_config::keys::is_reloaded;
use quorate_config::keys::{self, Key};
use quorate_config::{Shape, Treatment};

/// Keys that Consul does not have.
const OWN: &[&str] = &[
    "allow_consul_agents",
    "allow_consul_datacenters",
    "certificate_ttl",
    "http_config.allowed_origins",
    "init.enabled",
    "init.node",
    "init.secret",
    "init.servers",
    "init.token_ttl",
    "insecure",
    "join_token",
    "limits.txn_max_ops",
    "migrate_from_consul",
    "performance.http_thread",
    "tombstone_ttl",
];

/// A line for each supported key: `key | default | meaning`.
const MEANINGS: &str = include_str!("../../../../config/keys.txt");

const MARK: &str = "documentation -->\n";

fn kind(kind: Shape) -> &'static str {
    match kind {
        Shape::Bool => "bool",
        Shape::Int => "integer",
        Shape::Float => "number",
        Shape::Text => "text",
        Shape::List(Shape::Text) => "list",
        Shape::Map(Shape::Text) => "map",
        Shape::Duration => "duration",
        _ => "block",
    }
}

/// Who else has the key. `testing/acceptance/config` looks for these words.
fn origin(key: &Key) -> &'static str {
    if OWN.contains(&key.path) || ["backups.", "failover."].iter().any(|block| key.path.starts_with(block)) {
        " *(Quorate's own)*"
    } else if keys::other_releases::has(key.path) {
        " *(not in Consul 1.13)*"
    } else {
        ""
    }
}

/// What happens if the key is set; `None` if it is supported.
fn status(key: &Key) -> Option<String> {
    Some(match key.treatment {
        Treatment::Served => return None,
        Treatment::WarnedThat(why) => format!("ignored with a warning: {why}"),
        Treatment::NoEffect(why) => format!("ignored: {why}"),
        Treatment::NoEffectIf(value, why) => format!("ignored, with a warning unless it is `{value}`: {why}"),
        Treatment::Renamed(now) => format!("old name of `{now}`"),
        Treatment::Refused(why) => format!("**refused** unless it is false or empty: {why}"),
        Treatment::RefusedUnless(value, why) => format!("**refused** unless it is `{value}`: {why}"),
    })
}

fn row(key: &Key, rest: &str) -> String {
    let flags: Vec<String> = flags_of(key.path).iter().map(|flag| format!("`-{flag}`")).collect();
    format!("| `{}` | {} | {} | {rest}{} |\n", key.path, flags.join(", "), kind(key.kind), origin(key))
}

#[test]
fn documentation_lists_every_key() {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../docs/operating/configuration.md");
    let written = std::fs::read_to_string(&path).unwrap();
    let (before, _) = written.split_once(MARK).unwrap();
    let lines = MEANINGS.lines().filter(|line| !line.starts_with('#'));
    let mut meanings: BTreeMap<_, _> = lines.map(|line| line.split_once(" | ").unwrap()).collect();
    let mut keys: Vec<&Key> = keys::all().collect();
    keys.sort_by_key(|key| key.path);
    let mut supported = "| key | flag | kind | default | meaning |\n|---|---|---|---|---|\n".to_owned();
    let mut others = "| key | flag | kind | status |\n|---|---|---|---|\n".to_owned();
    for key in keys {
        if let Some(status) = status(key) {
            others += &row(key, &status);
            continue;
        }
        let meaning = meanings.remove(key.path).unwrap_or_else(|| panic!("keys.txt lacks {}", key.path));
        let reload = if is_reloaded(key.path) { " A reload applies it." } else { "" };
        supported += &row(key, &format!("{meaning}{reload}"));
    }
    assert!(meanings.is_empty(), "keys.txt has keys that are not supported: {:?}", meanings.keys());
    let expected = format!(
        "{before}{MARK}\n{supported}\n## Keys in Consul's files\n\n\
         These are known only so that files for Consul load, or fail with a reason. A key is ignored only if it changes\n\
         neither safety nor results.\n\n{others}"
    );
    quorate_transcript::settle(&path, &expected);
}

#[test]
fn real_looking_files_start() {
    let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("../config/testdata/good");
    let files: Vec<_> = std::fs::read_dir(directory).unwrap().map(|file| file.unwrap().path()).collect();
    assert!(files.len() >= 6);
    for file in files {
        let flags = quorate_config::Sources { config_paths: vec![file.clone()], ..Default::default() };
        let read = quorate_config::read(flags, &quorate_config::network::Machine::this());
        assert!(read.is_ok(), "{}: {:?}", file.display(), read.err());
    }
}

#[test]
fn what_consul_refuses_too_is_refused() {
    let lines = include_str!("../../../../config/testdata/refused.txt").lines().filter(|line| !line.starts_with('#'));
    for line in lines {
        let hcl = vec![format!("data_dir = \"/opt/consul\" {line}")];
        let read = quorate_config::read(
            quorate_config::Sources { hcl, ..Default::default() },
            &quorate_config::network::Machine::this(),
        );
        assert!(read.is_err(), "{line}");
    }
}
