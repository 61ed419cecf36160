//! Properties that hold for any sequence of commands.
//!
//! `PROPTEST_CASES=20000 cargo test -p quorate-state properties::` searches longer. A failure prints the shortest
//! sequence that shows it.

mod acl;
mod commands;
mod feed;
mod gateways;
mod history;
mod laws;
mod model;
mod queries;
mod records;

use proptest::prelude::*;
use proptest::test_runner::Config;

/// How many sequences to try for each property, unless `PROPTEST_CASES` is set.
const CASES: u32 = 96;
/// How many commands a sequence has at most.
const COMMANDS_MAX: usize = 50;

fn config() -> Config {
    let default = Config::default();
    let cases = if std::env::var_os("PROPTEST_CASES").is_some() { default.cases } else { CASES };
    Config { cases, failure_persistence: None, ..default }
}

proptest! {
    #![proptest_config(config())]

    /// Whatever is asked of the state, its answers obey the laws in [`laws`].
    #[test]
    fn any_commands_keep_the_laws(commands in prop::collection::vec(commands::any(), 1..COMMANDS_MAX)) {
        laws::check(commands)?;
    }

    /// Checks the laws on sequences that have something to change from the first command on.
    #[test]
    fn lively_commands_keep_the_laws(commands in commands::lively()) {
        laws::check(commands)?;
    }

    /// No sequence of ACL commands leaves an orphan.
    #[test]
    fn acl_commands_keep_the_laws(commands in commands::on_acls()) {
        laws::check(commands)?;
    }

    /// The laws hold for the mesh, also while its format is activated.
    #[test]
    fn mesh_commands_keep_the_laws(commands in commands::on_mesh()) {
        laws::check(commands)?;
    }

    /// Keys, locks and delays behave like a model that is too simple to be wrong.
    #[test]
    fn keys_match_the_model(commands in prop::collection::vec(commands::on_keys(), 1..COMMANDS_MAX)) {
        model::check(commands)?;
    }

    /// Records build the same state in any order in which parents come first.
    #[test]
    fn records_build_the_same_state_in_any_order(
        commands in commands::lively(),
        seed in any::<u64>(),
    ) {
        records::check(commands, seed)?;
    }
}
