//! A build without the feature `consul` refuses whatever would need it.

use std::process::Output;

use crate::running::commands::{run, text};
use crate::running::{QUORATE, Scratch};

const NEEDED: &str = "needs a build of Quorate with the feature consul";

/// Validates a server with these further settings, and these files in its gossip directory.
fn validate(name: &str, settings: &str, files: &[&str]) -> Output {
    let scratch = Scratch::new(&format!("without-consul-{name}"));
    let data = scratch.path("data");
    std::fs::create_dir_all(format!("{data}/gossip")).unwrap();
    for file in files {
        std::fs::write(format!("{data}/gossip/{file}"), "").unwrap();
    }
    let usual = format!("server = true\nbootstrap_expect = 1\nbind_addr = \"127.0.0.1\"\ndata_dir = {data:?}");
    run(QUORATE, &["validate", &scratch.file("agent.hcl", &format!("{usual}\n{settings}\n"))])
}

#[track_caller]
fn assert_refused(output: &Output) {
    assert!(!output.status.success() && text(&output.stderr).contains(NEEDED), "{output:?}");
}

#[test]
fn its_settings_are_refused() {
    for setting in ["migrate_from_consul", "allow_consul_agents", "allow_consul_datacenters"] {
        assert_refused(&validate(setting, &format!("{setting} = true"), &[]));
    }
}

#[test]
fn a_node_starts_only_after_its_migration_is_finished() {
    assert_refused(&validate("switched", "", &["migration.json"]));
    assert_refused(&validate("undecided", "", &["any-pool", quorate_gossip::MEMBERS_FILE]));
    let finished = validate("finished", "", &["migration.json", "quorate-pool"]);
    assert!(finished.status.success(), "{finished:?}");
}
