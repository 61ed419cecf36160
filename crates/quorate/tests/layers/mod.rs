//! Keeps crates and modules from importing upwards.
//!
//! - Crates depend on each other as [`CRATES`] says and in no other way, so that ARCHITECTURE.md stays true.
//! - The parts of `node` import only parts before them in [`NODE_PARTS`].
//! - Sibling modules, each with everything below it, import in one direction. Modules that import each other, directly or in a
//!   circle, are a *knot*. A parent and its children count as one: a child may use what its parent has. Code that is only for tests
//!   does not count.
//!
//! The existing knots are in [`KNOTS`], each with a reason. The list only shrinks.

mod knots;
mod source;
mod string_errors;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::path::{Path, PathBuf};

use self::knots::Knot;
use self::source::Modules;

/// Any crate may depend on this one, since it is the only way to read JSON.
const FOR_ALL: &str = "json";

/// What each crate may depend on, from the bottom up. Dependencies of tests do not count.
const CRATES: &[(&str, &[&str])] = &[
    ("base", &[]),
    ("doctor", &[]),
    ("filter", &["base"]),
    ("grpc", &[]),
    ("hcl", &[]),
    ("json", &[]),
    ("mysql-wire", &[]),
    ("prometheus", &[]),
    ("ports", &[]),
    ("prerequisites", &[]),
    ("fuzz-quick", &[]),
    ("transcript", &[]),
    ("fakes", &["base"]),
    ("harness", &["base"]),
    ("linearizability", &[]),
    ("topology", &[]),
    ("tls", &[]),
    ("ui", &[]),
    ("acl", &["base", "hcl"]),
    ("api", &["base", "tls"]),
    ("cloud", &["base", "tls"]),
    ("actor-macros", &[]),
    ("actor", &["actor-macros", "api", "prometheus", "tls"]),
    ("actor-sql", &["actor", "mysql-wire", "tls"]),
    ("actor-sim", &["actor", "base", "fakes", "harness"]),
    ("journals", &["actor", "actor-sql"]),
    ("grid-model", &["hcl", "prometheus"]),
    ("grid", &["actor", "api", "grid-model"]),
    ("grid-sim", &["actor", "actor-sim", "grid", "harness"]),
    ("consensus", &["base"]),
    ("gossip", &["base"]),
    ("peer", &["base", "tls"]),
    ("state", &["base"]),
    ("mesh", &["acl", "api", "base", "filter", "hcl", "state", "tls"]),
    ("mysql", &["base", "mysql-wire", "tls", "topology"]),
    ("archive", &["api", "base", "mesh", "state"]),
    ("auth", &["acl", "api", "base", "filter", "state", "tls"]),
    ("protocol", &["acl", "archive", "base", "consensus", "doctor", "filter", "gossip", "mesh", "state"]),
    ("ca", &["base", "protocol", "state", "tls"]),
    (
        "node",
        &[
            "acl",
            "archive",
            "auth",
            "base",
            "ca",
            "consensus",
            "doctor",
            "filter",
            "gossip",
            "mesh",
            "peer",
            "protocol",
            "state",
            "tls",
        ],
    ),
    ("consul-interop", &["base", "gossip", "node", "peer", "protocol", "state"]),
    (
        "consul-rpc",
        &["acl", "archive", "base", "ca", "consul-interop", "grpc", "mesh", "node", "peer", "protocol", "state", "tls"],
    ),
    ("agent", &["api", "base", "grpc", "mesh", "node", "protocol", "state", "tls"]),
    ("dns", &["base", "node", "protocol", "state"]),
    ("xds", &["agent", "base", "ca", "grpc", "mesh", "node", "protocol", "state"]),
    ("failover", &["base", "node", "protocol", "state", "topology"]),
    ("failover-http", &["api", "base", "failover", "node", "protocol", "tls", "topology"]),
    (
        "http",
        &[
            "acl",
            "agent",
            "api",
            "base",
            "ca",
            "dns",
            "doctor",
            "failover-http",
            "filter",
            "grid-model",
            "mesh",
            "node",
            "prometheus",
            "protocol",
            "state",
            "tls",
        ],
    ),
    ("scripts", &["api"]),
    ("proxy", &["api", "base", "tls"]),
    ("migration", &["archive", "mesh", "protocol", "state"]),
    ("backup", &["api", "archive", "base", "cloud"]),
    (
        "config",
        &[
            "agent",
            "api",
            "backup",
            "base",
            "ca",
            "cloud",
            "dns",
            "failover",
            "failover-http",
            "gossip",
            "hcl",
            "http",
            "mysql",
            "mesh",
            "node",
            "peer",
            "protocol",
            "scripts",
            "state",
            "tls",
            "topology",
        ],
    ),
    (
        "cli",
        &[
            "acl",
            "agent",
            "api",
            "archive",
            "backup",
            "base",
            "ca",
            "config",
            "doctor",
            "grid-model",
            "hcl",
            "mesh",
            "migration",
            "node",
            "peer",
            "protocol",
            "proxy",
            "scripts",
            "state",
            "tls",
        ],
    ),
    (
        "quorate",
        &[
            "agent",
            "api",
            "auth",
            "backup",
            "base",
            "ca",
            "cli",
            "cloud",
            "config",
            "consul-interop",
            "consul-rpc",
            "dns",
            "doctor",
            "failover",
            "failover-http",
            "gossip",
            "http",
            "mysql",
            "mesh",
            "node",
            "peer",
            "protocol",
            "proxy",
            "scripts",
            "state",
            "tls",
            "ui",
            "xds",
        ],
    ),
    (
        "sim",
        &[
            "acl",
            "archive",
            "base",
            "consensus",
            "consul-interop",
            "failover",
            "fakes",
            "gossip",
            "harness",
            "linearizability",
            "mesh",
            "migration",
            "node",
            "peer",
            "protocol",
            "state",
            "topology",
        ],
    ),
    ("bench", &["base"]),
];

/// The modules of `node` from the bottom up, as in ARCHITECTURE.md. Those in one row don't import each other.
const NODE_PARTS: &[&[&str]] = &[
    &["hooks"],
    &["local", "store"],
    &["routing"],
    &["client", "server"],
    &["role"],
    &["acl"],
    &["reads", "writes"],
    &["leader", "membership"],
    &["federation"],
    &["certificates", "doctor"],
    &["node"],
    &["start"],
    &["extension"],
];

/// A known knot: its crate, the parent of its members, the members, and why it is still there.
type Known = (&'static str, &'static str, &'static [&'static str], &'static str);

/// The existing knots. Remove those that are untied, and members that have left theirs.
const KNOTS: &[Known] =
    &[("state", "", &["apply", "effects", "records", "state"], "the state has its commands as methods")];

#[test]
fn crates_depend_downwards() {
    let known: BTreeMap<&str, &[&str]> = CRATES.iter().copied().collect();
    let mut problems = String::new();
    for folder in crates() {
        let name = name_of(&folder);
        let Some(allowed) = known.get(name.as_str()) else {
            problems += &format!("{name}: CRATES does not say what it may depend on\n");
            continue;
        };
        let manifest = std::fs::read_to_string(folder.join("Cargo.toml")).unwrap();
        for dependency in own_dependencies(&manifest).filter(|it| *it != FOR_ALL && !allowed.contains(it)) {
            problems += &format!("{name} depends on {dependency}\n");
        }
    }
    assert!(problems.is_empty(), "crates that import upwards, or past a layer:\n{problems}");
}

#[test]
fn modules_import_in_one_direction() {
    let mut problems = String::new();
    let mut known: BTreeSet<(String, String, Vec<String>)> = KNOTS.iter().map(key_of).collect();
    for folder in crates() {
        for root in ["src/lib.rs", "src/main.rs"].map(|root| folder.join(root)).iter().filter(|root| root.exists()) {
            for knot in knots::of(&Modules::below(root)) {
                if !known.remove(&(name_of(&folder), knot.parent.clone(), knot.members.clone())) {
                    describe(&mut problems, &folder, &knot);
                }
            }
        }
    }
    for (name, parent, members) in known {
        problems += &format!("KNOTS has one that is gone: {name} {parent:?} {members:?}\n");
    }
    assert!(problems.is_empty(), "modules that import each other:\n{problems}");
}

#[test]
fn the_parts_of_a_node_import_downwards() {
    let modules = Modules::below(&workspace().join("crates/server/node/src/lib.rs"));
    let row = |part: &str| {
        let row = NODE_PARTS.iter().position(|row| row.contains(&part));
        row.unwrap_or_else(|| panic!("NODE_PARTS does not have {part}"))
    };
    let edges = knots::edges_by_parent(&modules).remove(&Vec::new()).unwrap();
    let upwards = edges.iter().filter(|edge| row(&edge.from) <= row(&edge.to));
    let problems: Vec<_> = upwards.map(|it| format!("{}:{}: {}", it.file.display(), it.line, it.import)).collect();
    assert!(problems.is_empty(), "parts that import upwards or sideways:\n{}", problems.join("\n"));
}

/// `Internals` checks no permissions, so a front end must not use it.
#[test]
fn only_extensions_reach_into_a_node() {
    for folder in
        crates().iter().filter(|folder| !["node", "consul-interop", "consul-rpc"].contains(&&*name_of(folder)))
    {
        for root in ["src/lib.rs", "src/main.rs"].map(|root| folder.join(root)).iter().filter(|root| root.exists()) {
            for module in Modules::below(root).by_path.values() {
                let text = std::fs::read_to_string(&module.file).unwrap();
                assert!(!text.contains("Internals::of"), "{} reaches into a node", module.file.display());
            }
        }
    }
}

/// Cargo does not find the files beside a `tests/main.rs`. Tests in one that it does not name would never run.
#[test]
fn every_test_file_is_part_of_its_program() {
    for tests in crates().iter().map(|folder| folder.join("tests")) {
        let Ok(main) = std::fs::read_to_string(tests.join("main.rs")) else { continue };
        for path in std::fs::read_dir(&tests).unwrap().map(|entry| entry.unwrap().path()) {
            let is_module = path.extension().is_some_and(|ending| ending == "rs") || path.join("mod.rs").exists();
            let name = path.file_stem().unwrap().to_string_lossy();
            assert!(!is_module || name == "main" || main.contains(&format!("mod {name};")), "{}", path.display());
            assert!(!path.join("main.rs").exists(), "{}", path.display());
        }
    }
}

fn key_of(&(name, parent, members, reason): &Known) -> (String, String, Vec<String>) {
    assert!(!reason.is_empty(), "a knot needs a reason: {name} {members:?}");
    (name.to_owned(), parent.to_owned(), members.iter().map(|&member| member.to_owned()).collect())
}

/// The knot and each import that ties it.
fn describe(problems: &mut String, folder: &Path, knot: &Knot) {
    // Writing to a String can't fail.
    let _ = writeln!(problems, "{} {:?} {:?}", name_of(folder), knot.parent, knot.members);
    for edge in &knot.edges {
        let file = edge.file.strip_prefix(workspace()).unwrap_or(&edge.file).display();
        let _ = writeln!(problems, "    {} -> {}: {file}:{}: {}", edge.from, edge.to, edge.line, edge.import);
    }
}

fn workspace() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../..").canonicalize().unwrap()
}

/// The folders of all crates.
fn crates() -> Vec<PathBuf> {
    let children = |folder: PathBuf| std::fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path());
    let mut folders = vec![workspace().join("bench")];
    for folder in children(workspace().join("crates")).chain([workspace().join("testing")]) {
        if folder.join("Cargo.toml").exists() { folders.push(folder) } else { folders.extend(children(folder)) }
    }
    // The fuzz targets are a workspace of their own.
    folders.retain(|folder| folder.join("Cargo.toml").exists() && !folder.ends_with("fuzz"));
    folders.sort();
    assert!(folders.len() >= CRATES.len(), "crates are missing: {folders:?}");
    folders
}

/// A crate's name without the prefix that all share.
fn name_of(folder: &Path) -> String {
    let manifest = std::fs::read_to_string(folder.join("Cargo.toml")).unwrap();
    let name = manifest.lines().find_map(|line| line.strip_prefix("name = ")).unwrap().trim_matches('"');
    name.strip_prefix("quorate-").unwrap_or(name).to_owned()
}

/// The crates of this workspace that a manifest needs outside of tests.
fn own_dependencies(manifest: &str) -> impl Iterator<Item = &str> {
    let mut is_dependencies = false;
    manifest.lines().filter_map(move |line| {
        if line.starts_with('[') {
            is_dependencies = line.ends_with("dependencies]") && !line.contains("dev-");
        }
        let name = line.split(['.', ' ', '=']).next().filter(|_| is_dependencies)?;
        name.strip_prefix("quorate-")
    })
}
