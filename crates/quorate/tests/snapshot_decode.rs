//! `snapshot decode`, on the archives of earlier releases.

use serde_json::Value;

use crate::running::commands::{run, text};
use crate::running::{QUORATE, Scratch};

fn archive_of(release: &str) -> String {
    format!("{}/fixtures/releases/{release}/archive.snap", env!("CARGO_MANIFEST_DIR"))
}

#[test]
fn entries_are_printed_up_to_the_end_or_the_damage() {
    let archive = archive_of("058a797");
    let whole = run(QUORATE, &["snapshot", "decode", &archive]);
    assert!(whole.status.success(), "{}", text(&whole.stderr));
    let lines: Vec<Value> = text(&whole.stdout).lines().map(|line| quorate_json::from_str(line).unwrap()).collect();
    assert_eq!(lines[0]["Data"]["Index"], 472);
    assert_eq!((lines.len(), lines.iter().filter(|line| line["Type"] == "KVS").count()), (145, 80));

    let scratch = Scratch::new("decode");
    let bytes = std::fs::read(&archive).unwrap();
    let path = scratch.path("cut.snap");
    std::fs::write(&path, &bytes[..bytes.len() - 1]).unwrap();
    let cut = run(QUORATE, &["snapshot", "decode", &path]);
    assert_eq!(text(&cut.stderr), "Error reading snapshot: the snapshot is cut short\n");
    assert_eq!(cut.status.code(), Some(1));
    assert!(cut.stdout.ends_with(b"}\n") && whole.stdout.starts_with(&cut.stdout));
}

#[test]
fn what_cannot_be_decoded_is_explained() {
    let old = archive_of("6d91b3e");
    let missing = archive_of("none");
    for (arguments, words) in [
        (&[][..], "Missing FILE argument"),
        (&["a", "b"], "Too many arguments"),
        (&[missing.as_str()], "Error opening snapshot file"),
        (&[old.as_str()], "save it again"),
        (&[QUORATE], "the snapshot is damaged"),
    ] {
        let output = run(QUORATE, &[&["snapshot", "decode"], arguments].concat());
        assert_eq!((output.status.code(), output.stdout.len()), (Some(1), 0));
        assert!(text(&output.stderr).contains(words), "{}", text(&output.stderr));
    }
}
