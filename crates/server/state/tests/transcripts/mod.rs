//! Transcripts: text files of commands, each followed by its full output.
//!
//! A command that changes the state prints its answer, the index if it rose, and the topics it touched. After each
//! command the state is turned into records and built again from them, and both states must be equal.
//!
//! `UPDATE=1 cargo test -p quorate-state transcripts::` writes the output into the files; review the diff.

mod arguments;
mod machine;
mod print;

use std::path::Path;

use self::machine::Machine;

quorate_transcript::transcripts!(
    play: addresses,
    autopilot,
    catalog,
    coordinates,
    documents,
    health,
    indices,
    keys,
    lock_delay,
    locks,
    nodes,
    queries,
    restore,
    session_checks,
    sessions,
    tombstones,
    txn,
    txn_catalog,
);

fn play(path: &Path) {
    let mut machine = Machine::default();
    quorate_transcript::play(path, |line, more| Some(machine.run(line, more)));
}
