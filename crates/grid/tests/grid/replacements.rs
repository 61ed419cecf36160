//! A new file takes the name of a log that was not rotated.

use std::convert::identity;

use quorate_grid::connect::ConnectError;
use quorate_grid::connect::files::{FileSource, Replacement};

use crate::files::Directory;
use crate::follower::{Follower, check_steps};
use crate::warnings::expect_warnings;

const REPLACED: &str = "the log was replaced";

/// The new file starts with the old one's lines, which are 1, 2 and 3.
const COPIES: [(&str, &str); 3] = [
    ("rm app.log; seq 3 >app.log", "1 2 3"),
    ("rm app.log; seq 4 >app.log", "1 2 3 4"),
    ("seq 4 >t; mv t app.log", "1 2 3 4"),
];

/// It has other lines, or the old one has been kept as a backup.
const EDITS: [(&str, &str); 4] = [
    ("sed 2d app.log >t; mv t app.log", "1 3"),
    ("sed 's/^/x/' app.log >t; mv t app.log", "x1 x2 x3"),
    ("sed -i.old 1d app.log", "2 3"),
    ("mv app.log app.log.bak; cp app.log.bak app.log", "1 2 3"),
];

fn new_log(source: FileSource) -> FileSource {
    source.on_replaced(Replacement::NewLog)
}

fn same_log(source: FileSource) -> FileSource {
    source.on_replaced(Replacement::SameLog)
}

fn after_three_lines(configure: fn(FileSource) -> FileSource) -> (Directory, Follower) {
    let directory = Directory::new();
    directory.shell("seq 3 >app.log");
    let path = directory.path("app.log");
    let mut follower = Follower::of(move || configure(FileSource::follow(&path)));
    assert_eq!(follower.drain().unwrap(), ["1", "2", "3"]);
    follower.lines.clear();
    (directory, follower)
}

#[test]
fn a_log_that_is_created_again_with_the_same_lines_loses_none() {
    for (step, lines) in COPIES {
        let (directory, mut follower) = after_three_lines(identity);
        directory.shell(step);
        expect_warnings(&[REPLACED], || assert_eq!(follower.drain().unwrap().join(" "), lines, "{step}"));
    }
}

#[test]
fn an_edited_log_is_read_from_its_start_with_a_warning() {
    for (step, lines) in EDITS {
        let (directory, mut follower) = after_three_lines(identity);
        directory.shell(step);
        expect_warnings(&[REPLACED], || assert_eq!(follower.drain().unwrap().join(" "), lines, "{step}"));
    }
}

#[test]
fn a_log_that_was_missing_for_a_while_has_its_warning_too() {
    let (directory, mut follower) = after_three_lines(identity);
    directory.remove("app.log");
    follower.drain().unwrap();
    directory.shell("seq 3 >app.log");
    expect_warnings(&[REPLACED], || assert_eq!(follower.drain().unwrap(), ["1", "2", "3"]));
}

#[test]
fn a_replacement_while_nothing_reads_is_a_loss() {
    for (step, _) in COPIES {
        let (directory, mut follower) = after_three_lines(identity);
        follower.stop();
        directory.shell(step);
        let outcome = follower.drain();
        let has_advice = |problem: &str| problem.contains("`on_replaced`");
        assert!(matches!(&outcome, Err(ConnectError::Lost { problem, .. }) if has_advice(problem)), "{outcome:?}");
    }
}

#[test]
fn a_copy_that_has_kept_its_time_is_the_same_file() {
    let steps = ["seq 3 >app.log", "cp -p app.log t; mv t app.log", "echo 4 >>app.log"];
    expect_warnings(&[], || check_steps("app.log", identity, &steps, "1 2 3 4"));
}

#[test]
fn a_complete_file_is_known_by_its_contents() {
    let (directory, mut follower) = after_three_lines(identity);
    let path = directory.path("app.log");
    follower.make = Box::new(move || FileSource::new(&path));
    follower.stop();
    directory.shell("seq 4 >t; mv t app.log");
    assert_eq!(follower.drain().unwrap(), ["4"]);
}

/// The old file keeps its lines under a rotated name. The new one starts like it.
const ROTATIONS: [&str; 4] = [
    "mv app.log app.log.1; seq 4 >app.log",
    "mv app.log app-1.log; seq 4 >app.log",
    "mkdir old; mv app.log old; seq 4 >app.log",
    "gzip <app.log >app.log.1.gz; rm app.log; seq 4 >app.log",
];

#[test]
fn a_rotation_is_no_replacement() {
    for step in ROTATIONS {
        for configure in [identity, new_log, same_log] {
            expect_warnings(&[], || check_steps("app.log", configure, &["seq 3 >app.log", step], "1 2 3 1 2 3 4"));
        }
    }
}

#[test]
fn a_new_log_is_read_from_its_start_without_a_warning() {
    for (step, lines) in COPIES.into_iter().chain(EDITS) {
        let (directory, mut follower) = after_three_lines(new_log);
        directory.shell(step);
        expect_warnings(&[], || assert_eq!(follower.drain().unwrap().join(" "), lines, "{step}"));
    }
}

#[test]
fn the_same_log_is_continued_in_each_copy() {
    let copy = |lines: u32| format!("seq {lines} >t; mv t app.log");
    let steps = [&copy(1), &copy(2), &copy(2), &copy(4), "echo 5 >>app.log"];
    for path in ["app.log", "*.log"] {
        expect_warnings(&[], || check_steps(path, same_log, &steps, "1 2 3 4 5"));
    }
    let (directory, mut follower) = after_three_lines(same_log);
    for step in ["rm app.log", &copy(4)] {
        directory.shell(step);
        follower.drain().unwrap();
    }
    assert_eq!(follower.lines, ["4"]);
}

#[test]
fn an_edit_of_the_same_log_is_a_loss_unless_it_is_skipped() {
    for (step, lines) in EDITS {
        for restarts in [false, true] {
            let (directory, mut follower) = after_three_lines(same_log);
            if restarts {
                follower.stop();
            }
            directory.shell(step);
            follower.expect_loss();
            let path = directory.path("app.log");
            follower.make = Box::new(move || same_log(FileSource::follow(&path)).skip_lost());
            follower.stop();
            let warnings = ["lines may have been lost"];
            expect_warnings(&warnings, || assert_eq!(follower.drain().unwrap().join(" "), lines, "{step}"));
        }
    }
}
