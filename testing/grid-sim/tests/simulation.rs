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
#[ignore = "it tests the simulator, so it is left to the long run"]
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

/// Whether a seed of the same scenario as `first` shows the symptom.
fn is_noticed(variant: &str, symptom: &str, first: u64, rounds: u8) -> bool {
    let rounds = format!("--rounds={rounds}");
    let run = |seed| simulate(&[&format!("--seed={seed}"), &rounds, "--variant", variant]);
    (first..).step_by(6).take(100).map(run).any(|(has_passed, printed)| !has_passed && printed.contains(symptom))
}

#[test]
#[ignore = "it tests the simulator, so it is left to the long run"]
fn broken_moves_feeders_and_undoing_are_noticed_in_short_runs() {
    for (variant, first, rounds) in [
        ("stays-without-states", 6, 0),
        ("skips-replay", 6, 1),
        ("half-changed", 6, 0),
        ("skips-log", 11, 0),
        ("ignores-position", 17, 2),
        ("acknowledges-early", 17, 2),
    ] {
        assert!(is_noticed(variant, "the reference has", first, rounds), "{variant}");
    }
}

#[test]
#[ignore = "few seeds have a death at the right moment; the grid's `stalls` tests arrange both cases"]
fn replays_that_differ_are_noticed() {
    assert!(is_noticed("fickle", "it has made different signals", 3, 5));
    assert!(is_noticed("ignores-author", "the reference has", 22, 5));
}

#[test]
fn a_seed_gives_the_same_run() {
    assert!(simulate(&["--seed=6", "--verbose"]) == simulate(&["--seed=6", "--verbose"]));
}
