//! A new file takes the name of a log that was not rotated.

use std::convert::identity;
use std::fs::File;
use std::io::Write as _;
use std::thread;
use std::time::Duration;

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

/// Like [`Follower::drain`], but it leaves the processor to others while the source waits for a sync.
fn drain_slowly(follower: &mut Follower) -> Result<String, ConnectError> {
    while !follower.step()? {
        thread::sleep(Duration::from_millis(50));
    }
    Ok(follower.lines.join(" "))
}

fn check_edit_of_same_log(step: &str, lines: &str, restarts: bool) {
    let (directory, mut follower) = after_three_lines(same_log);
    if restarts {
        follower.stop();
    }
    directory.shell(step);
    let outcome = drain_slowly(&mut follower);
    assert!(matches!(outcome, Err(ConnectError::Lost { .. })), "{step}: {outcome:?}");
    let path = directory.path("app.log");
    follower.make = Box::new(move || same_log(FileSource::follow(&path)).skip_lost());
    follower.stop();
    let warnings = ["lines may have been lost"];
    expect_warnings(&warnings, || assert_eq!(drain_slowly(&mut follower).unwrap(), lines, "{step}"));
}

#[test]
fn an_edit_of_the_same_log_is_a_loss_unless_it_is_skipped() {
    // Each waits for a sync first. The last of the edits changes no text.
    thread::scope(|scope| {
        for (step, lines) in &EDITS[..3] {
            for restarts in [false, true] {
                scope.spawn(move || check_edit_of_same_log(step, lines, restarts));
            }
        }
    });
}

#[test]
fn a_sync_that_stays_half_done_is_a_loss_until_it_is_completed() {
    let (directory, mut follower) = after_three_lines(same_log);
    directory.shell("seq 5 >app.log.1");
    let outcome = drain_slowly(&mut follower);
    assert!(matches!(outcome, Err(ConnectError::Lost { .. })), "{outcome:?}");
    follower.stop();
    directory.shell("echo 6 >t; mv t app.log");
    assert_eq!(follower.drain().unwrap(), ["4", "5", "6"]);
}

#[test]
fn the_same_log_is_known_by_its_contents_alone() {
    let backup = |lines: u32| format!("mv app.log app.log~; seq {lines} >app.log");
    let histories: [&[&str]; 6] = [
        &[": >app.log", "seq 5 >t; mv t app.log"],
        &["seq 3 >app.log", "seq 5 >t; touch -t 200101010000 t; mv t app.log"],
        &["seq 3 >app.log", &backup(3), &backup(4), &backup(5)],
        &["seq 2 >app.log", &backup(3), "mv app.log app.log~; seq 4 >app.log.1; echo 5 >app.log", ":"],
        &["seq 3 >app.log", "mv app.log app.log~", "seq 4 >app.log", &backup(5)],
        &["seq 3 >app.log", "seq 4 >t; mv t app.log; seq 5 >t; mv t app.log"],
    ];
    for steps in histories {
        for path in ["app.log", "*.log"] {
            expect_warnings(&[], || check_steps(path, same_log, steps, "1 2 3 4 5"));
        }
    }
}

/// Copies a file from `src` as `rsync -a` does.
const SYNC: &str = "one() { cp -p src/$1 dst/.$1.Xy12Ab; mv dst/.$1.Xy12Ab dst/$1; }";

/// A log with a rotated file is rotated twice more, and the source reads after each file that a sync brings.
fn check_sync(order: [usize; 3], extension: &str, restarts: bool) {
    let directory = Directory::new();
    let path = directory.path("dst/app.log");
    let mut follower = Follower::of(move || same_log(FileSource::follow(&path)));
    let names = ["app.log".to_owned(), format!("app.log.1{extension}"), format!("app.log.2{extension}")];
    let [_, first, second] = &names;
    let pack = if extension.is_empty() { ":" } else { "gzip src/app.log.1" };
    directory.shell(&format!("{SYNC}; mkdir src dst; seq 2 >src/app.log; one app.log"));
    follower.drain().unwrap();
    // The log has its last line before the rotation, and then starts with the next one or stays empty.
    for (last, next) in [("echo 3", "echo 4"), ("echo 5", ":"), ("echo 6", "echo 7")] {
        let shift = format!("[ ! -e src/{first} ] || mv src/{first} src/{second}");
        directory.shell(&format!("{last} >>src/app.log; {shift}; mv src/app.log src/app.log.1; {pack}"));
        directory.shell(&format!("{next} >src/app.log"));
        for name in order.map(|it| &names[it]).into_iter().filter(|it| directory.path("src").join(it).exists()) {
            directory.shell(&format!("{SYNC}; one {name}"));
            for _ in 0..3 {
                follower.step().unwrap_or_else(|error| panic!("{order:?}, {name}, restarts {restarts}: {error}"));
            }
            if restarts {
                follower.stop();
            }
        }
        follower.drain().unwrap_or_else(|error| panic!("{order:?}, {extension}, restarts {restarts}: {error}"));
    }
    follower.lines.sort();
    assert_eq!(follower.lines.join(" "), "1 2 3 4 5 6 7", "{order:?}, {extension}, restarts {restarts}");
}

#[test]
fn a_sync_can_bring_rotated_files_in_any_order() {
    for order in [[0, 1, 2], [0, 2, 1], [1, 0, 2], [1, 2, 0], [2, 0, 1], [2, 1, 0]] {
        for extension in ["", ".gz"] {
            for restarts in [false, true] {
                expect_warnings(&[], || check_sync(order, extension, restarts));
            }
        }
    }
}

#[test]
fn a_longer_copy_may_come_long_after_its_original_has_gone() {
    let histories: [&[&str]; 2] = [
        &[": >t; mv t app.log", "gzip </dev/null >app.log.1.gz", "seq 4 | gzip >app.log.2.gz"],
        &["rm app.log", "seq 4 >app.log.1", ": >app.log"],
    ];
    for steps in histories {
        let (directory, mut follower) = after_three_lines(same_log);
        for step in steps {
            directory.shell(step);
            follower.step().unwrap();
        }
        assert_eq!(follower.drain().unwrap(), ["4"], "{steps:?}");
    }
}

#[test]
fn a_writer_that_still_has_the_replaced_file_loses_no_lines() {
    type Configure = fn(FileSource) -> FileSource;
    let cases: [(Configure, &str, &str); 4] = [
        (identity, "cp -p app.log t", "late new"),
        (new_log, "cp -p app.log t", "late new"),
        (same_log, "cp app.log t", "late new"),
        (same_log, "seq 4 >t", "4 late new"),
    ];
    for (configure, copy, lines) in cases {
        let (directory, mut follower) = after_three_lines(configure);
        let mut writer = File::options().append(true).open(directory.path("app.log")).unwrap();
        directory.shell(&format!("{copy}; mv t app.log"));
        follower.drain().unwrap();
        writer.write_all(b"late\n").unwrap();
        follower.drain().unwrap();
        directory.write("app.log", "new\n");
        assert_eq!(follower.drain().unwrap().join(" "), lines, "{copy}");
    }
}

#[cfg(target_os = "linux")]
#[test]
fn a_new_log_may_come_late_while_nothing_reads() {
    let (directory, mut follower) = after_three_lines(new_log);
    // The pause is long enough for a file to have come and gone.
    directory.shell("rm app.log; sleep 0.4; echo 4 >app.log");
    assert_eq!(follower.drain().unwrap(), ["4"]);
}
