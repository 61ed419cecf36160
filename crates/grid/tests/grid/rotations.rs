//! What can go wrong in a rotation: slow writers, half-made copies, and files that are gone too soon.

use std::convert::identity;
use std::fs::{self, File};
use std::io::Write as _;
use std::os::unix::fs::{FileExt as _, MetadataExt as _};

use quorate_grid::connect::files::{FilePosition, FileSource, Replacement};
use quorate_grid::connect::{ConnectError, Lag, Source as _};

use crate::files::Directory;
use crate::follower::{Follower, check_steps, gzip};
use crate::warnings::expect_warnings;

/// A follower that has read the line "a" of `app.log`.
fn after_one_line() -> (Directory, Follower) {
    let directory = Directory::new();
    directory.write("app.log", "a\n");
    let mut follower = Follower::new(&directory, "app.log");
    assert_eq!(follower.drain().unwrap(), ["a"]);
    (directory, follower)
}

#[test]
fn the_logs_of_neighbours_are_not_read() {
    let (directory, mut follower) = after_one_line();
    for name in ["app-2.log", "app-error.log", "app-error-20250131.log", "app2.log.1", "app.log.lock", "b/app.log.1"] {
        directory.write(name, "foreign\n");
    }
    directory.rename("app.log", "app-20250131.log");
    directory.write("app.log", "b\n");
    assert_eq!(follower.drain().unwrap(), ["a", "b"]);
}

#[test]
fn a_file_that_does_not_exist_yet_is_awaited() {
    let directory = Directory::new();
    let mut follower = Follower::new(&directory, "later/app.log");
    assert!(follower.drain().unwrap().is_empty());
    follower.stop();
    directory.write("later/app.log.1", "a\n");
    directory.write("later/app.log", "b\n");
    expect_warnings(&["an empty log was rotated unseen"], || assert_eq!(follower.drain().unwrap(), ["a", "b"]));
}

#[test]
fn a_writer_that_stays_with_the_renamed_file_holds_up_nobody() {
    let (directory, mut follower) = after_one_line();
    directory.rename("app.log", "app.log.1");
    for (name, line) in [("app.log", "b"), ("app.log.1", "c"), ("app.log", "d"), ("app.log.1", "e")] {
        directory.write(name, format!("{line}\n"));
        follower.step().unwrap();
    }
    assert_eq!(follower.lines, ["a", "b", "c", "d", "e"]);
}

#[test]
fn a_new_file_with_the_old_inode_is_a_loss() {
    for first in ["a\n", ""] {
        let directory = Directory::new();
        directory.write("app.log", first);
        let mut follower = Follower::new(&directory, "app.log");
        follower.drain().unwrap();
        follower.stop();
        directory.await_next_tick();
        directory.write("app.log", "unread\n");
        // Most file systems hand the inode out again at once.
        directory.remove("app.log");
        directory.write("app.log", "b\n");
        follower.expect_loss();
    }
}

#[test]
fn a_distant_directory_is_found_while_running_and_is_a_loss_otherwise() {
    let rotate_twice = |directory: &Directory, distant: &Directory| {
        for (number, line) in [(1, "b\n"), (2, "c\n")] {
            fs::rename(directory.path("app.log"), distant.path(&format!("app.log-2025010{number}"))).unwrap();
            directory.write("app.log", line);
        }
    };
    let ((directory, mut follower), distant) = (after_one_line(), Directory::new());
    rotate_twice(&directory, &distant);
    if cfg!(target_os = "linux") {
        assert_eq!(follower.drain().unwrap(), ["a", "b", "c"]);
    }
    let ((directory, mut follower), distant) = (after_one_line(), Directory::new());
    follower.stop();
    rotate_twice(&directory, &distant);
    follower.expect_loss();
    let (log, pattern) = (directory.path("app.log"), distant.path("app.log-*"));
    follower.make = Box::new(move || FileSource::follow(&log).rotated_to(&pattern));
    follower.stop();
    assert_eq!(follower.drain().unwrap(), ["a", "b", "c"]);
}

#[test]
fn names_that_differ_in_words_are_a_loss_unless_they_are_given() {
    let (directory, mut follower) = after_one_line();
    let rotate = |day: &str| {
        directory.await_next_tick();
        directory.rename("app.log", &format!("app.log.{day}"));
        directory.write("app.log", format!("after {day}\n"));
    };
    rotate("Mon");
    assert_eq!(follower.drain().unwrap(), ["a", "after Mon"]);
    rotate("Tue");
    rotate("Wed");
    follower.expect_loss();
    let (log, pattern) = (directory.path("app.log"), directory.path("app.log.???"));
    follower.make = Box::new(move || FileSource::follow(&log).rotated_to(&pattern));
    follower.stop();
    assert_eq!(follower.drain().unwrap(), ["a", "after Mon", "after Tue", "after Wed"]);
}

#[test]
fn a_file_that_came_and_went_during_a_stall_is_a_loss() {
    let (directory, mut follower) = after_one_line();
    directory.write("app.log", "b\n");
    directory.remove("app.log");
    directory.write("app.log", "never seen\n");
    // The stall itself.
    std::thread::sleep(std::time::Duration::from_millis(400));
    directory.remove("app.log");
    directory.write("app.log", "c\n");
    follower.expect_loss();
    assert_eq!(follower.lines, ["a", "b"]);
}

#[test]
fn a_copy_is_not_read_while_it_is_made_and_may_lack_the_last_lines() {
    let (directory, mut follower) = after_one_line();
    for (name, text) in [("app.log", "b\n"), ("app.log.1", ""), ("app.log.1", "a"), ("app.log.1", "\nb\n")] {
        directory.write(name, text);
        follower.drain().unwrap();
    }
    directory.write("app.log", "c\n");
    follower.drain().unwrap();
    fs::write(directory.path("app.log"), "d\n").unwrap();
    assert_eq!(follower.drain().unwrap(), ["a", "b", "c", "d"]);
    follower.stop();
    assert_eq!(follower.drain().unwrap(), ["a", "b", "c", "d"]);
}

#[test]
fn the_hole_that_a_truncation_leaves_is_no_text() {
    let directory = Directory::new();
    let mut writer = File::create(directory.path("app.log")).unwrap();
    let mut follower = Follower::new(&directory, "app.log");
    for (number, line) in [(1, "a\n"), (2, "b\n"), (3, "c\n")] {
        writer.write_all(line.as_bytes()).unwrap();
        follower.drain().unwrap();
        directory.write(&format!("app.log-2025010{number}"), directory.text("app.log"));
        writer.set_len(0).unwrap();
    }
    assert_eq!(follower.lines, ["a", "b", "c"]);
}

#[test]
fn an_archive_is_read_once_it_is_complete_and_from_where_it_was_left() {
    let (directory, mut follower) = after_one_line();
    follower.stop();
    let lines = Vec::from_iter(["a".to_owned()].into_iter().chain((0..40_000).map(|it| it.to_string())));
    let archive = gzip(&lines.join("\n"));
    directory.remove("app.log");
    directory.write("app.2025-01-31.log.gz", &archive[..100]);
    assert!(!follower.step().unwrap());
    directory.write("app.2025-01-31.log.gz", &archive[100..]);
    while !follower.step().unwrap() {
        follower.stop();
    }
    assert_eq!(follower.lines, lines);
}

#[test]
fn other_compressions_are_a_loss_only_if_they_hide_lines() {
    let (directory, mut follower) = after_one_line();
    directory.write("app.log", "b\n");
    directory.write("app.2025-01-01.log.zip", "PK");
    directory.remove("app.log");
    directory.write("app.log", "c\n");
    assert_eq!(follower.drain().unwrap(), ["a", "b", "c"]);
    follower.stop();
    directory.rename("app.log", "app.2025-01-02.log");
    directory.write("app.2025-01-03.log.zip", "PK");
    directory.write("app.log", "e\n");
    follower.expect_loss();
}

#[test]
fn a_position_of_the_first_version_is_continued() {
    let directory = Directory::new();
    directory.append("log.3", 1, "before the start\n");
    directory.append("log.2", 2, "a\n");
    directory.append("log.1", 3, "b\nc");
    let mut position: serde_json::Value =
        quorate_json::from_str(include_str!("../../fixtures/positions/file-v1.json")).unwrap();
    directory.append("log.1", 4, "d\n");
    directory.append("log.2", 5, "late\n");
    directory.append("log", 6, "e\n");
    // First as if the files had been copied to a new disk.
    for _ in 0..2 {
        let mut follower = Follower::new(&directory, "log");
        follower.position = Some(position.to_string());
        assert_eq!(follower.drain().unwrap(), ["late", "cd", "e"]);
        position["inode"] = fs::metadata(directory.path("log.1")).unwrap().ino().into();
        position["finished"][0]["inode"] = fs::metadata(directory.path("log.2")).unwrap().ino().into();
    }
    let later = r#"{"version":3,"pattern":null,"partitions":1,"logs":[]}"#;
    assert!(quorate_json::from_str::<FilePosition>(later).unwrap_err().to_string().contains("a later release"));
}

#[test]
fn lines_for_a_file_that_was_compressed_under_its_writer_are_read() {
    let (directory, mut follower) = after_one_line();
    let mut writer = File::options().append(true).open(directory.path("app.log")).unwrap();
    writer.write_all(b"b\n").unwrap();
    directory.compress("app.log", "app.log.1.gz");
    directory.write("app.log", "");
    for line in ["c\n", "d\n"] {
        writer.write_all(line.as_bytes()).unwrap();
        follower.drain().unwrap();
    }
    follower.stop();
    directory.write("app.log", "e\n");
    assert_eq!(follower.drain().unwrap(), ["a", "b", "c", "d", "e"]);
}

#[test]
fn an_empty_log_that_is_copied_elsewhere_and_truncated_loses_nothing() {
    for copy in ["old/app.log.1", "app.1.log"] {
        let directory = Directory::new();
        directory.write("app.log", "");
        let mut follower = Follower::new(&directory, "app.log");
        follower.drain().unwrap();
        follower.stop();
        directory.await_next_tick();
        directory.write(copy, "a\n");
        directory.write("app.log", "b\n");
        assert_eq!(follower.drain().unwrap(), ["a", "b"]);
    }
}

#[test]
fn retention_that_overtakes_a_stopped_reader_is_a_loss() {
    for (first, truncates) in [("a\n", false), ("a\n", true), ("", false), ("", true)] {
        let directory = Directory::new();
        directory.write("app.log.1", "before the start\n");
        directory.write("app.log", first);
        let mut follower = Follower::new(&directory, "app.log");
        follower.drain().unwrap();
        follower.stop();
        for line in ["b\n", "c\n"] {
            directory.await_next_tick();
            directory.write("app.log", line);
            directory.remove("app.log.1");
            if truncates {
                directory.write("app.log.1", directory.text("app.log"));
            } else {
                directory.rename("app.log", "app.log.1");
            }
            File::create(directory.path("app.log")).unwrap();
        }
        follower.expect_loss();
    }
}

#[test]
fn the_lag_is_the_unread_text_of_all_files() {
    let (directory, follower) = after_one_line();
    directory.write("app.log", "b\n");
    directory.compress("app.log", "app.log.1.gz");
    directory.write("app.log", "cd\ne");
    let mut source = FileSource::follow(directory.path("app.log"));
    source.open(Some(quorate_json::from_str(&follower.position.unwrap()).unwrap())).unwrap();
    for bytes in [6, 4, 1] {
        assert_eq!(source.lag(), Some(Lag::bytes(bytes)));
        source.read().unwrap();
    }
}

/// Each seed has one scheme, and keeps some files. The reader stalls and restarts at random.
#[test]
fn random_rotations_give_each_line_once_or_a_loss() {
    let seeds = if std::env::var_os("LONG").is_some() { 1_000 } else { 60 };
    for seed in 0..seeds {
        let (directory, mut rng) = (Directory::new(), fastrand::Rng::with_seed(seed));
        let (copies, kept, compressed_from) = (rng.bool(), rng.usize(2..12), rng.usize(..3) * rng.usize(..6));
        let (before, after) =
            rng.choice([("app.log-20250131-", ""), ("app-2025-01-", ".log"), ("old/app.log-20250131-", "")]).unwrap();
        fs::create_dir(directory.path("old")).unwrap();
        directory.write("app.log", "0\n");
        let (mut follower, mut rotated) = (Follower::new(&directory, "app.log"), Vec::new());
        let (mut written, mut outcome, mut has_deleted) = (vec!["0".to_owned()], follower.step(), false);
        for step in 10..70 {
            match rng.u8(..7) {
                0 => {
                    let name = format!("{before}{step}{after}");
                    directory.await_next_tick();
                    if copies {
                        directory.write(&name, directory.text("app.log"));
                    } else {
                        directory.rename("app.log", &name);
                    }
                    File::create(directory.path("app.log")).unwrap();
                    rotated.insert(0, name);
                    if let Some(name) = rotated.get_mut(compressed_from) {
                        directory.compress(name, &format!("{name}.gz"));
                        *name += ".gz";
                    }
                    has_deleted |= rotated.len() > kept;
                    rotated.drain(kept.min(rotated.len())..).for_each(|it| directory.remove(&it));
                }
                1 => follower.stop(),
                2 | 3 => outcome = outcome.and_then(|_| follower.step()),
                _ => {
                    directory.write("app.log", format!("{step}\n"));
                    written.push(step.to_string());
                }
            }
        }
        match outcome.and_then(|_| follower.drain().map(drop)) {
            Ok(()) => assert_eq!(follower.lines, written, "seed {seed}"),
            Err(ConnectError::Lost { .. }) if has_deleted => {
                assert!(follower.lines.is_sorted_by(|a, b| a < b), "seed {seed}: {:?}", follower.lines);
            }
            Err(error) => panic!("seed {seed}: {error}"),
        }
    }
}

#[test]
fn a_backup_is_not_read_when_its_original_moves_on() {
    for (rotated, is_seen) in [("app.log.1", true), ("app.log.1", false), ("app.log.20250201", true)] {
        for restarts in [false, true] {
            let (directory, mut follower) = after_one_line();
            let mut check = |lines: &[&str]| {
                assert_eq!(follower.drain().unwrap(), lines, "{rotated} {is_seen} {restarts}");
                if restarts {
                    follower.stop();
                }
            };
            directory.write("app.log.20250131", "a\n");
            if is_seen {
                check(&["a"]);
            }
            directory.write("app.log", "b\n");
            directory.rename("app.log", rotated);
            directory.write("app.log", "c\n");
            check(&["a", "b", "c"]);
            directory.compress(rotated, &format!("{rotated}.gz"));
            check(&["a", "b", "c"]);
            directory.compress("app.log.20250131", "app.log.20250131.gz");
            check(&["a", "b", "c"]);
        }
    }
}

#[test]
fn naming_the_rotated_files_later_repeats_nothing() {
    let directory = Directory::new();
    directory.append("app.log.Old", 1, "before the start\n");
    directory.await_next_tick();
    directory.write("app.log", "first\n");
    let mut follower = Follower::new(&directory, "app.log");
    let days = ["Mon", "Tue", "Wed", "Thu", "Fri", "Sat", "Sun"];
    for day in days {
        if day != "Sun" {
            follower.drain().unwrap();
        }
        directory.await_next_tick();
        directory.rename("app.log", &format!("app.log.{day}"));
        directory.write("app.log", format!("{day}\n"));
    }
    follower.expect_loss();
    let (log, pattern) = (directory.path("app.log"), directory.path("app.log.???"));
    follower.make = Box::new(move || FileSource::follow(&log).rotated_to(&pattern));
    for _ in 0..2 {
        follower.stop();
        assert_eq!(follower.drain().unwrap(), [&["first"][..], &days[..]].concat());
    }
}

#[test]
fn an_archive_of_a_forgotten_file_is_not_read_again() {
    let names: [fn(u64) -> String; 3] =
        [|it| format!("app.log-20250131-{it}"), |it| format!("app.log.{it}"), |it| format!("app.log.{}", 99 - it)];
    for (name, rotates) in names.iter().flat_map(|it| [(it, false), (it, true)]) {
        let directory = Directory::new();
        let mut follower = Follower::new(&directory, "app.log");
        follower.drain().unwrap();
        (10..50).for_each(|it| directory.append(&name(it), it, format!("{it}\n")));
        directory.write("app.log", "50\n");
        follower.drain().unwrap();
        follower.stop();
        follower.drain().unwrap();
        follower.stop();
        if rotates {
            // An archive that is really new is read.
            directory.rename("app.log", &name(50));
            directory.write(&format!("{}.gz", name(51)), gzip("51\n"));
            directory.write("app.log", "52\n");
            follower.drain().unwrap();
            directory.rename("app.log", &name(52));
        }
        directory.compress(&name(10), &format!("{}.gz", name(10)));
        follower.expect_loss();
        let log = directory.path("app.log");
        follower.make = Box::new(move || FileSource::follow(&log).skip_lost());
        follower.stop();
        let written = Vec::from_iter((10..if rotates { 53 } else { 51 }).map(|it| it.to_string()));
        assert_eq!(follower.drain().unwrap(), written);
    }
}

#[test]
fn a_long_backlog_keeps_its_order_through_a_restart_and_a_rotation() {
    let directory = Directory::new();
    let mut follower = Follower::new(&directory, "app.log");
    follower.drain().unwrap();
    follower.stop();
    (10..30).for_each(|it| directory.append(&format!("app.log-202501{it}"), it, format!("{it}\n")));
    directory.append("app.log", 30, "30\n");
    follower.step().unwrap();
    follower.stop();
    directory.rename("app.log", "app.log-20250130");
    directory.append("app.log-20250131", 31, "31\n");
    directory.append("app.log", 32, "32\n");
    assert_eq!(follower.drain().unwrap(), Vec::from_iter((10..33).map(|it| it.to_string())));
}

#[cfg(target_os = "linux")]
#[test]
fn a_file_that_came_and_went_between_two_reads_is_a_loss() {
    for lines in [&["b"][..], &["never seen", "b"]] {
        let (directory, mut follower) = after_one_line();
        for line in lines {
            directory.remove("app.log");
            directory.write("app.log", format!("{line}\n"));
        }
        if lines.len() == 1 { assert_eq!(follower.drain().unwrap(), ["a", "b"]) } else { follower.expect_loss() }
    }
}

/// As logrotate does with `copytruncate` and `rotate 1`.
fn copy_and_truncate(directory: &Directory, text: &str) {
    directory.await_next_tick();
    directory.write("app.log", text);
    directory.remove("app.log.1");
    directory.write("app.log.1", directory.text("app.log"));
    File::create(directory.path("app.log")).unwrap();
}

#[cfg(target_os = "linux")]
#[test]
fn a_copy_that_came_and_went_between_two_reads_is_a_loss() {
    let directory = Directory::new();
    directory.write("app.log.1", "before the start\n");
    directory.write("app.log", "");
    let mut follower = Follower::new(&directory, "app.log");
    follower.drain().unwrap();
    copy_and_truncate(&directory, "never seen\n");
    copy_and_truncate(&directory, "b\n");
    follower.expect_loss();
}

#[test]
fn retention_that_overtakes_a_log_with_only_empty_files_is_a_loss() {
    for keeps_all in [true, false] {
        let directory = Directory::new();
        directory.write("app.log.1", "");
        directory.write("app.log", "");
        let mut follower = Follower::new(&directory, "app.log");
        follower.drain().unwrap();
        follower.stop();
        if keeps_all {
            directory.compress("app.log.1", "app.log.2.gz");
            directory.await_next_tick();
            directory.write("app.log.1", "b\n");
            assert_eq!(follower.drain().unwrap(), ["b"]);
        } else {
            copy_and_truncate(&directory, "never seen\n");
            copy_and_truncate(&directory, "b\n");
            follower.expect_loss();
        }
    }
}

#[test]
fn a_copy_of_a_forgotten_file_is_not_read_again() {
    for rotates in [false, true] {
        let directory = Directory::new();
        let mut follower = Follower::new(&directory, "app.log");
        follower.drain().unwrap();
        (10..50).for_each(|it| directory.append(&format!("app.log-20250131-{it}"), it, format!("{it}\n")));
        directory.write("app.log", "50\n");
        follower.drain().unwrap();
        follower.stop();
        follower.drain().unwrap();
        if rotates {
            directory.rename("app.log", "app.log-20250131-50");
        }
        directory.write("app.log-20250131-10.1", "10\n");
        follower.expect_loss();
    }
}

#[test]
fn many_backups_are_not_read_after_a_restart() {
    let (directory, mut follower) = after_one_line();
    (10..50).for_each(|it| directory.write(&format!("app.log-20250131-{it}"), "a\n"));
    directory.write("app.log", "b\n");
    follower.drain().unwrap();
    follower.stop();
    directory.compress("app.log", "app.log-20250201.gz");
    directory.write("app.log", "c\n");
    assert_eq!(follower.drain().unwrap(), ["a", "b", "c"]);
}

#[test]
fn zeros_at_the_end_are_room_for_later_lines() {
    for size in [100, 2 << 20] {
        let (directory, mut follower) = after_one_line();
        let file = File::options().write(true).open(directory.path("app.log")).unwrap();
        file.set_len(size).unwrap();
        let time = file.metadata().unwrap().modified().unwrap();
        for (offset, text) in [(2, "b\nc"), (5, "d\n"), (7, "e\n")] {
            follower.drain().unwrap();
            file.write_all_at(text.as_bytes(), offset).unwrap();
            // As with mapped memory.
            file.set_modified(time).unwrap();
        }
        assert_eq!(follower.lines, ["a", "b", "cd"]);
        follower.stop();
        directory.shell("mv app.log app.log.1; gzip app.log.1; echo f >app.log");
        assert_eq!(follower.drain().unwrap(), ["a", "b", "cd", "e", "f"]);
    }
}

#[test]
fn a_directory_that_a_link_has_passed_over_is_a_loss_unless_it_is_given() {
    let directory = Directory::new();
    let deploy =
        |it: u32| directory.shell(&format!("mkdir -p r{it}/log; ln -sfn r{it} now; echo {it} >now/log/app.log"));
    let mut follower = Follower::new(&directory, "now/log/app.log");
    deploy(0);
    for release in [1, 2] {
        deploy(release);
        follower.drain().unwrap();
        follower.stop();
    }
    deploy(3);
    deploy(4);
    follower.expect_loss();
    let log = directory.path("now/log/app.log");
    let pattern = directory.path("r*/log/app.log");
    follower.make = Box::new(move || FileSource::follow(&log).rotated_to(&pattern));
    follower.stop();
    assert_eq!(follower.drain().unwrap(), ["1", "2", "3", "4"]);
}

#[test]
fn an_earlier_archive_with_the_same_lines_is_no_copy() {
    let directory = Directory::new();
    directory.shell("seq 2 >app.log");
    let mut follower = Follower::new(&directory, "app.log");
    follower.drain().unwrap();
    follower.stop();
    for day in 20_270_101..20_270_104 {
        directory.shell(&format!("mv app.log app.log-{day}; seq 2 >app.log; gzip app.log-{day}"));
    }
    assert_eq!(follower.drain().unwrap(), ["1", "2"].repeat(4));
}

#[test]
fn unpacking_an_archive_repeats_nothing() {
    let read = ["seq 3 >app.log", "mv app.log app.log.1; gzip app.log.1; echo 4 >app.log"];
    let slowly = ["echo 1 >app.log.1", "seq 2 3 >>app.log.1; touch -r app.log.1.gz app.log.1; rm app.log.1.gz"];
    for unpack in [slowly, ["gunzip <app.log.1.gz >app.log.1", "rm app.log.1"]] {
        check_steps("app.log", identity, &[read, unpack].concat(), "1 2 3 4");
    }
    // This one only has the name of the archive.
    check_steps("app.log", identity, &[read[0], read[1], "mv app.log app.log.1; echo 5 >app.log"], "1 2 3 4 5");
    let first = "mkdir l; seq 50 60 | gzip >l/app.log.2.gz; seq 3 >l/app.log";
    for step in ["gunzip l/*.gz", "cp -rp l m; rm -r l; mv m l"] {
        check_steps("l/app.log", identity, &[first, step, "echo 4 >>l/app.log"], "1 2 3 4");
    }
    let copied = [first, "cp -r l m; rm -r l; mv m l", "echo 4 >>l/app.log"];
    check_steps("l/app.log", |it| it.on_replaced(Replacement::SameLog), &copied, "1 2 3 4");
}

#[test]
fn an_edited_log_is_read_from_its_start() {
    let edits = [
        (100, "sed 2d app.log >t; mv t app.log"),
        (100, "sed -i.bak /0/d app.log"),
        (100, "tail -n 50 app.log >t; mv t app.log"),
        (100, "mv app.log app.log.bak; cp app.log.bak app.log"),
        (1, "seq 5 >t; mv t app.log"),
    ];
    for (lines, edit) in edits {
        let directory = Directory::new();
        directory.shell(&format!("seq {lines} >app.log"));
        let mut follower = Follower::new(&directory, "app.log");
        follower.drain().unwrap();
        directory.shell(edit);
        assert_eq!(follower.drain().unwrap()[lines..], Vec::from_iter(directory.text("app.log").lines()), "{edit}");
    }
}

#[test]
fn a_new_log_with_the_same_stack_trace_is_no_edit() {
    for remove in ["rm app.log", "mv app.log app.log.bak"] {
        let directory = Directory::new();
        let mut follower = Follower::new(&directory, "app.log");
        directory.shell("(echo banner; echo first; seq 3) >app.log");
        follower.drain().unwrap();
        directory.shell(&format!("{remove}; (echo banner; echo second; seq 3) >app.log"));
        assert_eq!(follower.drain().unwrap().join(" "), "banner first 1 2 3 banner second 1 2 3");
    }
}

#[test]
fn a_link_does_not_pass_over_its_neighbours() {
    let nodes = [
        "mkdir n1 n2 n3; echo x >n3/app.log; ln -s n1 now",
        "echo a >n1/app.log",
        "echo y >>n3/app.log; echo b >n2/app.log; ln -sfn n2 now",
    ];
    check_steps("now/app.log", identity, &nodes, "a b");
    let pods = [
        "mkdir web-x1 web-y2 db-z3; echo a >web-x1/0.log; ln -s web-x1/0.log web.log",
        "echo x >db-z3/0.log; echo b >web-y2/0.log; ln -sfn web-y2/0.log web.log",
    ];
    check_steps("web.log", identity, &pods, "a b");
}

#[test]
fn the_zeros_of_a_crash_are_not_part_of_the_next_line() {
    for size in [4_096, 2 << 20] {
        let crash = format!("seq 3 >app.log; dd if=/dev/null of=app.log bs=1 seek={size}");
        check_steps("app.log", identity, &[&crash, "seq 4 5 >>app.log"], "1 2 3 4 5");
    }
}
