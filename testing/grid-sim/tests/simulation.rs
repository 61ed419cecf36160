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
    let wrong =
        ["forgetful-journal", "abrupt-leave", "resends-all", "releases-early"].map(|it| (it, "the reference has"));
    let stuck = ["resends-nothing", "ignores-lineage"].map(|it| (it, "it has not recovered"));
    for (variant, symptom) in wrong.into_iter().chain(stuck) {
        let mut runs = (1..=12).map(|seed| simulate(&[&format!("--seed={seed}"), "--variant", variant]));
        assert!(runs.any(|(has_passed, printed)| !has_passed && printed.contains(symptom)), "{variant}");
    }
}

#[test]
fn a_seed_gives_the_same_run() {
    assert!(simulate(&["--seed=6", "--verbose"]) == simulate(&["--seed=6", "--verbose"]));
}
