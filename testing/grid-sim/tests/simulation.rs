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
    let (wrong, stuck) = ("the reference has", "it has not recovered");
    // Each starts with a seed that is known to show it. That only saves time: a change may shuffle which ones do.
    for (variant, symptom, first) in [
        ("forgetful-journal", wrong, 3),
        ("abrupt-leave", wrong, 12),
        ("resends-all", wrong, 1),
        ("releases-early", wrong, 3),
        ("resends-nothing", stuck, 1),
        ("ignores-lineage", stuck, 2),
    ] {
        let seeds = (first..=12).chain(1..first);
        let mut runs = seeds.map(|seed| simulate(&[&format!("--seed={seed}"), "--variant", variant]));
        assert!(runs.any(|(has_passed, printed)| !has_passed && printed.contains(symptom)), "{variant}");
    }
}

#[test]
fn a_seed_gives_the_same_run() {
    assert!(simulate(&["--seed=6", "--verbose"]) == simulate(&["--seed=6", "--verbose"]));
}
