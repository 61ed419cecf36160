//! Transcripts: text files with a catalog, settings and questions, each followed by its complete answer.
//!
//! The answers are parsed by the `domain` crate, independently of the code that wrote them. Each question starts with
//! the same random numbers.
//!
//! `UPDATE=1 cargo test -p quorate-dns transcripts::` writes the output into the files; review the diff.

mod machine;
mod print;

use std::path::Path;

use self::machine::Machine;

quorate_transcript::transcripts!(
    play: addresses, client_agent, datacenters, gateways, mesh, messages, names_as_addresses, nodes, queries, services, settings,
    sizes, zone
);

fn play(path: &Path) {
    let mut machine = Machine::default();
    // Only questions have output.
    quorate_transcript::play(path, |line, _| machine.run(line));
}
