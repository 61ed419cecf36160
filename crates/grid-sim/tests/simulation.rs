//! A few seeds of each scenario, with the assertions that a release leaves out, and the broken variants.

use std::process::Command;

/// Whether all runs have passed, and what was printed.
fn simulate(arguments: &[&str]) -> (bool, String) {
    let output = Command::new(env!("CARGO_BIN_EXE_quorate-grid-sim")).args(arguments).output().unwrap();
    (output.status.success(), String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned())
}

#[test]
fn the_outputs_are_those_of_the_reference() {
    let (has_passed, printed) = simulate(&["--runs=12"]);
    assert!(has_passed, "{printed}");
}

#[test]
fn each_broken_variant_is_noticed() {
    for variant in ["forgetful-journal", "abrupt-leave"] {
        let (has_passed, printed) = simulate(&["--runs=12", "--variant", variant]);
        assert!(!has_passed && printed.contains("and the reference has"), "{variant}: {printed}");
    }
}

#[test]
fn a_seed_gives_the_same_run() {
    assert!(simulate(&["--seed=6", "--verbose"]) == simulate(&["--seed=6", "--verbose"]));
}
