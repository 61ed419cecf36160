//! Runs each target of `testing/fuzz` on its seeds, and on a fixed number of mutations of them.
//!
//! There is no instrumentation, so this needs no build of its own, and finds only shallow faults. It keeps the targets
//! compiling and their seeds passing between the runs of the real fuzzer.

// The targets import their macro from this name.
extern crate self as libfuzzer_sys;

mod mutation;
mod stand_in;

use std::panic::catch_unwind;
use std::path::{Path, PathBuf};

use self::mutation::Mutator;
use self::stand_in::fuzz_target;

/// How many mutations each target gets. Most take less than a millisecond for one.
const MUTATIONS: usize = 1_000;
/// How many mutations a slow target gets. One takes up to a tenth of a second in a debug build.
const SLOW_MUTATIONS: usize = 30;
/// libFuzzer ignores longer words in a dictionary.
const WORD_BYTES_MAX: usize = 64;

/// Declares a module and a test for each target.
macro_rules! targets {
    ($($name:ident in $path:literal,)*) => {
        $(
            #[path = $path]
            #[allow(unused_attributes, reason = "each target is also a program without a main function")]
            mod $name;

            #[test]
            fn $name() {
                check(stringify!($name), $name::run_target);
            }
        )*
        const TARGETS: &[&str] = &[$(stringify!($name)),*];
    };
}

targets! {
    acl_rules in "../../fuzz/targets/acl_rules.rs",
    actor_frames in "../../fuzz/targets/actor_frames.rs",
    agent_files in "../../fuzz/targets/agent_files.rs",
    archive in "../../fuzz/targets/archive.rs",
    bodies in "../../fuzz/targets/bodies.rs",
    certificates in "../../fuzz/targets/certificates.rs",
    cloud in "../../fuzz/targets/cloud.rs",
    commands in "../../fuzz/targets/commands.rs",
    config_entry in "../../fuzz/targets/config_entry.rs",
    consul_calls in "../../fuzz/targets/consul_calls.rs",
    consul_methods in "../../fuzz/targets/consul_methods.rs",
    database_answers in "../../fuzz/targets/database_answers.rs",
    definitions in "../../fuzz/targets/definitions.rs",
    dns in "../../fuzz/targets/dns.rs",
    duration in "../../fuzz/targets/duration.rs",
    failover_api in "../../fuzz/targets/failover_api.rs",
    filter in "../../fuzz/targets/filter.rs",
    gossip_members in "../../fuzz/targets/gossip_members.rs",
    gossip_packet in "../../fuzz/targets/gossip_packet.rs",
    gossip_stream in "../../fuzz/targets/gossip_stream.rs",
    grid in "../../fuzz/targets/grid.rs",
    hcl in "../../fuzz/targets/hcl.rs",
    health_reply in "../../fuzz/targets/health_reply.rs",
    http_answer in "../../fuzz/targets/http_answer.rs",
    jwt in "../../fuzz/targets/jwt.rs",
    keyring_file in "../../fuzz/targets/keyring_file.rs",
    log in "../../fuzz/targets/log.rs",
    messages in "../../fuzz/targets/messages.rs",
    peer_frames in "../../fuzz/targets/peer_frames.rs",
    protoactor in "../../fuzz/targets/protoactor.rs",
    proxy in "../../fuzz/targets/proxy.rs",
    query_template in "../../fuzz/targets/query_template.rs",
    raft_messages in "../../fuzz/targets/raft_messages.rs",
    replication in "../../fuzz/targets/replication.rs",
    service_ca in "../../fuzz/targets/service_ca.rs",
    snapshot in "../../fuzz/targets/snapshot.rs",
    target in "../../fuzz/targets/target.rs",
    yamux in "../../fuzz/targets/yamux.rs",
    yamux_answerer in "../../fuzz/targets/yamux_answerer.rs",
}

#[test]
fn no_target_is_left_out() {
    let files = files_in(&fuzz_folder().join("targets"));
    assert_eq!(Vec::from_iter(files.iter().map(|file| file.file_stem().unwrap())), TARGETS);
}

#[test]
fn each_target_has_a_dictionary() {
    for name in TARGETS {
        let path = fuzz_folder().join("dictionaries").join(name);
        let text = std::fs::read_to_string(&path).unwrap_or_else(|error| panic!("{}: {error}", path.display()));
        let words = Vec::from_iter(text.lines().filter(|line| !line.is_empty() && !line.starts_with('#')));
        assert!(!words.is_empty(), "the dictionary of {name} is empty");
        for word in words {
            assert!(word_bytes(word).is_some_and(|bytes| (1..=WORD_BYTES_MAX).contains(&bytes)), "{name}: {word}");
        }
    }
}

/// The length of the word on a line of a dictionary. `None` if libFuzzer would refuse the line.
fn word_bytes(line: &str) -> Option<usize> {
    let mut rest = line.strip_prefix('"')?.strip_suffix('"')?.as_bytes();
    let mut bytes = 0;
    loop {
        rest = match rest {
            [] => return Some(bytes),
            [b'\\', b'x', high, low, rest @ ..] if high.is_ascii_hexdigit() && low.is_ascii_hexdigit() => rest,
            [b'\\', b'\\' | b'"', rest @ ..] => rest,
            [byte @ b' '..=b'~', rest @ ..] if *byte != b'\\' => rest,
            _ => return None,
        };
        bytes += 1;
    }
}

fn check(name: &str, run: fn(&[u8])) {
    let seeds = files_in(&fuzz_folder().join("seeds").join(name));
    assert!(!seeds.is_empty(), "{name} has no seeds in testing/fuzz/seeds/{name}");
    let seeds: Vec<_> = seeds.iter().map(|file| std::fs::read(file).unwrap()).chain([Vec::new()]).collect();
    let mut mutator = Mutator::new(&seeds);
    let count = if matches!(name, "archive" | "consul_methods") { SLOW_MUTATIONS } else { MUTATIONS };
    for input in seeds.iter().cloned().chain(std::iter::repeat_with(|| mutator.mutation()).take(count)) {
        assert!(catch_unwind(|| run(&input)).is_ok(), "{name} fails on b\"{}\"", input.escape_ascii());
    }
}

fn fuzz_folder() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../fuzz")
}

/// Sorted. A missing folder has none.
fn files_in(folder: &Path) -> Vec<PathBuf> {
    let mut files: Vec<_> = folder.read_dir().into_iter().flatten().map(|entry| entry.unwrap().path()).collect();
    files.sort();
    files
}
