//! Transcripts: text files of commands to the machine, each followed by its complete output.
//!
//! Indented lines are JSON, as in requests and files. The output is the answer, the effects in order, and the next deadline
//! if that has changed. `sync` writes to a catalog in memory.
//!
//! `UPDATE=1 cargo test -p quorate-agent transcripts::` writes the output into the files; read the diff.

mod machine;

use std::path::Path;

use self::machine::Stage;

quorate_transcript::transcripts!(
    play: aliases,
    backlog,
    denied,
    files,
    give_up,
    maintenance,
    outputs,
    registering,
    runs,
    scripts,
    sync,
    thresholds,
    ttl,
    turns,
);

/// Whatever is registered, moved and removed, and whichever writes fail, the catalog ends up equal to the agent. No
/// full comparison helps.
#[test]
fn the_catalog_converges() {
    for seed in 0..2_000 {
        let mut random = quorate_base::SplitMix64::new(seed);
        let mut stage = Stage::default();
        let mut history = String::new();
        let mut is_sending = false;
        for second in 1..=40 {
            let service = ["a", "b", "c"][random.index(3)];
            let check = ["x", "y"][random.index(2)];
            let ttl = r#""TTL":"1h""#;
            let (line, more) = match random.index(9) {
                0 => ("service".to_owned(), format!(r#"{{"Name":"{service}","Tags":["{second}"]}}"#)),
                1 => (
                    "service replace".to_owned(),
                    format!(r#"{{"Name":"{service}","Check":{{"CheckID":"{check}",{ttl}}}}}"#),
                ),
                2 => ("check".to_owned(), format!(r#"{{"Name":"{check}","ServiceID":"{service}",{ttl}}}"#)),
                3 => ("check".to_owned(), format!(r#"{{"Name":"{check}",{ttl}}}"#)),
                4 => (format!("deregister service {service}"), String::new()),
                5 => (format!("deregister check {check}"), String::new()),
                _ => {
                    is_sending = !is_sending;
                    let answer = ["answer applied", "answer failed"][random.index(2)];
                    (if is_sending { "send" } else { answer }.to_owned(), String::new())
                }
            };
            history += &format!("{line} {more}\n{}", stage.run(&line, &more));
            stage.run(&format!("at {}", second * 500), "");
        }
        for line in ["answer applied", "at 55000", "sync"] {
            history += &format!("{line}\n{}", stage.run(line, ""));
        }
        let (agent, catalog) = stage.entries();
        assert_eq!(agent, catalog, "seed {seed}:\n{history}");
    }
}

fn play(path: &Path) {
    let mut stage = Stage::default();
    quorate_transcript::play(path, |line, more| Some(stage.run(line, &more.concat())));
}
