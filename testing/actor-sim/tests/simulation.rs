//! A few seeds pass, a seed always gives the same run, and each broken variant is caught.

use std::process::Command;

/// How many seeds a broken variant may get through. A few usually do, but each change of the code shuffles which.
const SEEDS_MAX: u64 = 200;

/// Whether the simulator passed, and what it printed.
fn simulate(arguments: &str) -> (bool, String) {
    let output = Command::new(env!("CARGO_BIN_EXE_quorate-actor-sim")).args(arguments.split(' ')).output().unwrap();
    (output.status.success(), String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned())
}

fn passes(arguments: &str) -> String {
    let (has_passed, text) = simulate(arguments);
    assert!(has_passed, "{text}");
    text
}

/// `control` is the variant that has the same faults and breaks nothing. It must pass, or the catch proves nothing.
fn is_caught(variant: &str, property: &str, control: &str) {
    // Some hold only for certain seeds. Starting with one that is known to work only saves time.
    let (first, step) = match property {
        _ if variant == "changed-unit" => (12, 12),
        "nothing-lost" => (8, 4),
        "in-order" => (12, 4),
        "one-writer" => (6, 1),
        "one-activation" => (2, 1),
        "tells-survive" => (10, 16),
        _ => (1, 1),
    };
    let mut runs = (0..SEEDS_MAX)
        .map(|it| first + it * step)
        .map(|seed| (seed, simulate(&format!("--seed {seed} --variant {variant}"))));
    let caught = runs.find(|(_, (_, text))| text.contains(&format!(": {property} violated: ")));
    let (seed, (has_passed, text)) = caught.unwrap_or_else(|| panic!("{property} does not catch {variant}"));
    assert!(!has_passed);
    assert!(text.contains(&format!("--seed={seed} --provider=register --variant={variant}")), "{text}");
    passes(&format!("--seed {seed} --variant {control}"));
}

#[test]
fn seeds_pass_with_the_register() {
    assert!(passes("--runs 4 --provider register").ends_with("4 passed, 0 failed\n"));
}

/// The very first dial between two members is reset.
#[test]
fn a_reset_run_passes() {
    passes("--seed 1862");
}

/// A calm run that deploys, and one in which the register is down while counters wait for the journal.
#[test]
fn a_deployment_and_an_outage_pass() {
    let log = passes("--seed 12 --verbose");
    let starts = log.lines().filter(|line| line.contains(" starts")).map(|line| line.contains("Second"));
    assert!(starts.skip_while(|is_changed| !is_changed).any(|is_changed| !is_changed), "no rollback in {log}");
    assert!(passes("--seed 14 --verbose").contains("its busy virtual actors go on"));
}

#[test]
#[ignore = "it tests the simulator, so it is left to the long run"]
fn a_build_that_changes_the_unit_of_a_stored_field_is_caught() {
    is_caught("changed-unit", "acknowledged-writes", "intact");
}

#[test]
fn seeds_pass_with_support_nodes() {
    assert!(passes("--runs 4 --provider support-node").ends_with("4 passed, 0 failed\n"));
}

#[test]
fn a_seed_gives_the_same_run_with_and_without_logs() {
    for provider in ["register", "support-node"] {
        let summary = passes(&format!("--seed 5 --provider {provider}"));
        assert!(summary.contains(" trace "), "{summary}");
        assert!(passes(&format!("--seed 5 --provider {provider} --verbose")).ends_with(&summary));
    }
}

#[test]
#[ignore = "it tests the simulator, so it is left to the long run"]
fn a_journal_that_ignores_the_fence_is_caught() {
    is_caught("unfenced", "one-writer", "only-cuts");
}

#[test]
#[ignore = "it tests the simulator, so it is left to the long run"]
fn a_journal_that_loses_writes_is_caught() {
    is_caught("forgetful", "acknowledged-writes", "intact");
}

#[test]
#[ignore = "it tests the simulator, so it is left to the long run"]
fn stale_reads_of_the_register_are_caught() {
    is_caught("stale-reads", "one-activation", "only-cuts");
}

#[test]
#[ignore = "it tests the simulator, so it is left to the long run"]
fn a_swap_that_ignores_the_version_is_caught() {
    is_caught("blind-swap", "same-views", "intact");
}

#[test]
#[ignore = "it tests the simulator, so it is left to the long run"]
fn a_lease_that_is_longer_than_the_others_think_is_caught() {
    is_caught("long-lease", "one-activation", "only-cuts");
}

#[test]
#[ignore = "it tests the simulator, so it is left to the long run"]
fn a_member_that_exits_without_leaving_is_caught() {
    is_caught("abrupt-leave", "nothing-lost", "intact");
}

#[test]
#[ignore = "it tests the simulator, so it is left to the long run"]
fn a_block_that_does_not_end_is_caught() {
    is_caught("endless-block", "recovery", "intact");
}

#[test]
#[ignore = "it tests the simulator, so it is left to the long run"]
fn a_stash_that_stays_behind_is_caught() {
    is_caught("private-stash", "nothing-lost", "intact");
    is_caught("private-stash", "tells-survive", "intact");
}

#[test]
#[ignore = "it tests the simulator, so it is left to the long run"]
fn a_stash_that_is_overtaken_is_caught() {
    is_caught("resent-stash", "in-order", "intact");
}
