//! `debug` against the real binary: what it saves, also when things go wrong. `testing/acceptance/cli` compares a recording of
//! full length with Consul's.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::os::unix::fs::PermissionsExt as _;
use std::process::{Child, Stdio};

use crate::running::commands::text;
use crate::running::{Agent, Scratch, signal, wait_until};
use nix::sys::signal::Signal;

/// Starts a long recording, and waits until each of its files has something.
fn recording(agent: &Agent, scratch: &Scratch) -> Child {
    let process = agent.spawn(&["debug", "-output", &scratch.path("out/")], Stdio::piped(), Stdio::piped());
    let has =
        |file: &str, words| fs::read_to_string(scratch.0.join("out").join(file)).is_ok_and(|all| all.contains(words));
    wait_until("the log is followed", || has("consul.log", ""));
    agent.tell(&["services", "register", "-name=web"], b"");
    wait_until("all is recorded", || CONTENTS.iter().all(|(file, words)| has(file, words)));
    process
}

/// Each file, and something that is in it.
const CONTENTS: [(&str, &str); 6] = [
    ("agent.json", "DebugConfig"),
    ("consul.log", "Registered service: service=web"),
    ("host.json", "Memory"),
    ("index.json", r#""AgentVersion": "1.13.9""#),
    ("members.json", "127.0.0.1"),
    ("metrics.json", "Gauges"),
];

/// Checks that a recording ends well and leaves a complete archive. Returns what it printed as errors.
fn saved(process: Child, scratch: &Scratch) -> String {
    let output = process.wait_with_output().unwrap();
    assert!(output.status.success(), "{output:?}");
    assert!(!scratch.0.join("out").exists());
    let file = File::open(scratch.path("out.tar.gz")).unwrap();
    assert_eq!(file.metadata().unwrap().permissions().mode() & 0o777, 0o600);
    let mut archive = tar::Archive::new(flate2::read::GzDecoder::new(file));
    let entries = archive.entries().unwrap().map(Result::unwrap);
    let files: BTreeMap<_, _> =
        entries.map(|entry| (text(&entry.path_bytes()), std::io::read_to_string(entry).unwrap())).collect();
    assert_eq!(files.len(), CONTENTS.len() + 1, "the files and their directory: {:?}", files.keys());
    for (file, words) in CONTENTS {
        assert!(files[&format!("out/{file}")].contains(words), "{file}");
    }
    text(&output.stderr)
}

#[test]
fn an_interrupted_recording_is_saved() {
    let agent = Agent::start_in_memory(&[]);
    let scratch = Scratch::new("debug-interrupted");
    let process = recording(&agent, &scratch);
    signal(&process, Signal::SIGINT);
    assert_eq!(saved(process, &scratch), "==> Interrupted; saving what was captured so far\n");
}

#[test]
fn the_recording_of_an_agent_that_dies_is_saved() {
    let agent = Agent::start_in_memory(&[]);
    let scratch = Scratch::new("debug-killed");
    let process = recording(&agent, &scratch);
    agent.signal(Signal::SIGKILL);
    let errors = saved(process, &scratch);
    assert!(errors.contains("Error capturing logs") && errors.contains("Error capturing metrics"), "{errors}");
}

#[test]
fn the_files_stay_if_the_archive_cannot_be_written() {
    let agent = Agent::start_in_memory(&[]);
    let scratch = Scratch::new("debug-blocked");
    fs::create_dir(scratch.path("out.tar.gz")).unwrap();
    let output = scratch.path("out");
    let (code, _, errors) = agent.outcome(&["debug", "-capture=cluster", "-capture=members", "-output", &output]);
    assert!(code == Some(1) && errors.starts_with("==> Error writing the archive"), "{errors}");
    let mut files: Vec<_> = fs::read_dir(output).unwrap().map(|file| file.unwrap().file_name()).collect();
    files.sort();
    assert_eq!(files, ["index.json", "members.json"]);
}

#[test]
fn whoever_asks_for_profiles_learns_that_there_are_none() {
    let agent = Agent::start_in_memory(&[]);
    let scratch = Scratch::new("debug-pprof");
    for (other, wanted) in [("-capture=pprof", 1), ("-capture=host", 0)] {
        let (code, _, errors) = agent.outcome(&["debug", "-capture=pprof", other, "-output", &scratch.path("out")]);
        assert!(code == Some(wanted) && errors.contains("pprof can't be captured"), "{other}: {errors}");
    }
}
