//! Misspells every key of every file by machine. Each must be refused, by name.

use std::path::PathBuf;

use quorate_base::schema::Field;
use quorate_base::schema::catalog::SERVICE;
use serde_json::{Value, json};

use crate::network::Machine;
use crate::{ConfigError, Shape, Sources, keys, orchestrator, snapshot_agent};

/// A file for one test, removed with this.
struct Scratch(PathBuf);

impl Scratch {
    fn new(name: &str) -> Self {
        Self(std::env::temp_dir().join(format!("quorate-misspelt-{name}-{}.json", std::process::id())))
    }

    fn with(&self, content: &Value) -> PathBuf {
        std::fs::write(&self.0, content.to_string()).unwrap();
        self.0.clone()
    }
}

impl Drop for Scratch {
    fn drop(&mut self) {
        std::fs::remove_file(&self.0).unwrap();
    }
}

/// A name without its last letter, with a letter doubled, and with two letters swapped.
fn typos(name: &str) -> Vec<String> {
    let mut swapped = name.as_bytes().to_vec();
    swapped.swap(0, 1);
    let typos =
        [name[..name.len() - 1].to_owned(), format!("{}{name}", &name[..1]), String::from_utf8(swapped).unwrap()];
    typos.into_iter().filter(|typo| !typo.eq_ignore_ascii_case(name)).collect()
}

/// For each part of a path and each typo in it, the path up to that typo.
fn misspelt_paths(path: &str) -> Vec<Vec<String>> {
    let parts: Vec<String> = match path.strip_suffix(keys::WITH_DOT) {
        Some(group) => vec![group.trim_end_matches('.').to_owned(), keys::WITH_DOT.to_owned()],
        None => path.split('.').map(str::to_owned).collect(),
    };
    let up_to = |position: usize, typo| [&parts[..position], &[typo]].concat();
    (0..parts.len())
        .flat_map(|position| typos(&parts[position]).into_iter().map(move |typo| up_to(position, typo)))
        .collect()
}

fn nested(path: &[String], value: Value) -> Value {
    path.iter().rev().fold(value, |value, name| json!({ name: value }))
}

/// Values of this kind that have one misspelt field each, at any depth, and that field.
fn misspelt_blocks(shape: Shape, around: &mut Vec<Shape>) -> Vec<(Value, String)> {
    let fields = match shape {
        Shape::Record(fields) | Shape::List(&Shape::Record(fields)) | Shape::Map(&Shape::Record(fields)) => fields,
        // A sidecar is a service within a service.
        Shape::Sidecar if !around.contains(&shape) => SERVICE,
        _ => return Vec::new(),
    };
    around.push(shape);
    let is_known = |typo: &String| fields.iter().any(|field| [field.key, field.alias].contains(&Some(typo)));
    let mut blocks = Vec::new();
    for Field { key, shape, .. } in fields {
        let Some(name) = *key else { continue };
        blocks.extend(typos(name).into_iter().filter(|typo| !is_known(typo)).map(|typo| (json!({ &typo: "a" }), typo)));
        blocks.extend(misspelt_blocks(*shape, around).into_iter().map(|(value, typo)| (json!({ name: value }), typo)));
    }
    around.pop();
    let wrap = |block| match shape {
        Shape::List(_) => json!([block]),
        Shape::Map(_) => json!({ "label": block }),
        _ => block,
    };
    blocks.into_iter().map(|(block, typo)| (wrap(block), typo)).collect()
}

fn assert_refused<T>(read: Result<T, ConfigError>, typo: &str) {
    let errors = read.err().unwrap_or_else(|| panic!("{typo} is accepted")).0;
    let names_it = |error: &String| error.contains("unknown key") && error.contains(&format!("{typo}\""));
    assert!(errors.iter().any(names_it), "{typo}: {errors:?}");
}

fn machine() -> Machine {
    Machine { hostname: "host".to_owned(), outbound_v4: None, outbound_v6: None, interfaces: Vec::new() }
}

#[test]
fn every_misspelt_key_of_an_agent_is_refused() {
    let file = Scratch::new("agent");
    let read = |content: &Value| {
        crate::read(Sources { is_dev: true, config_paths: vec![file.with(content)], ..Sources::default() }, &machine())
    };
    assert!(read(&json!({"datacenter": "a"})).is_ok());
    let mut paths: Vec<_> = keys::all().flat_map(|key| misspelt_paths(key.path)).collect();
    paths.sort();
    paths.dedup();
    // `services` without its last letter is a key too.
    paths.retain(|path| keys::find(&path.join(".")).is_none() && !keys::is_group(&path.join(".")));
    assert!(paths.len() > 1_500, "{}", paths.len());
    for path in paths {
        assert_refused(read(&nested(&path, json!("a"))), &path.join("."));
    }
    let mut fields = 0;
    for key in keys::all() {
        let path: Vec<String> = key.path.split('.').map(str::to_owned).collect();
        for (value, typo) in misspelt_blocks(key.kind, &mut Vec::new()) {
            assert_refused(read(&nested(&path, value)), &typo);
            fields += 1;
        }
    }
    assert!(fields > 1_000, "{fields}");
}

#[test]
fn every_misspelt_key_of_orchestrator_is_refused_with_the_nearest() {
    let file = Scratch::new("orchestrator");
    let read = |content: &Value| {
        let hcl = format!("failover {{ database {{ user = \"a\" }} orchestrator_config = {:?} }}", file.with(content));
        crate::read(Sources { is_dev: true, hcl: vec![hcl], ..Sources::default() }, &machine())
    };
    assert!(read(&json!({"PreFailoverProcesses": ["true"], "#": "a comment"})).is_ok());
    assert!(orchestrator::names().count() > 200);
    for typo in orchestrator::names().flat_map(typos) {
        let read = read(&json!({ &typo: "a" }));
        assert!(read.as_ref().is_err_and(|error| error.to_string().contains("did you mean")), "{typo}");
        assert_refused(read, &typo);
    }
}

#[test]
fn every_misspelt_key_of_a_snapshot_agent_is_refused() {
    let file = Scratch::new("snapshots");
    let read = |content: Value| {
        let paths = vec![file.with(&json!({ "snapshot_agent": content }))];
        snapshot_agent::read(snapshot_agent::Sources { paths, ..Default::default() })
    };
    assert!(read(json!({"datacenter": "a"})).is_ok());
    for typo in typos("snapshot_agent") {
        let paths = vec![file.with(&json!({"snapshot_agent": {}, &typo: {}}))];
        assert_refused(snapshot_agent::read(snapshot_agent::Sources { paths, ..Default::default() }), &typo);
    }
    for path in snapshot_agent::KEYS.iter().flat_map(|key| misspelt_paths(key.path)) {
        assert_refused(read(nested(&path, json!("a"))), &path.join("."));
    }
}
