//! Following all logs that a glob matches.

use std::convert::identity;
use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::time::{Duration, UNIX_EPOCH};

use quorate_grid::connect::files::FileSource;
use quorate_grid::connect::{ConnectError, Source as _};

use crate::files::Directory;
use crate::follower::{Follower, check_steps};
use crate::warnings::expect_warnings;

fn sorted(follower: &mut Follower) -> Vec<String> {
    let mut lines = follower.drain().unwrap().to_vec();
    lines.sort();
    lines
}

#[test]
fn each_log_is_a_partition() {
    let directory = Directory::new();
    directory.write("web.log", "a\n");
    directory.write("web-2.log", "b\n");
    directory.write("web.log.1", "before the start\n");
    directory.write(".hidden.log", "hidden\n");
    let mut source = FileSource::follow(directory.path("*.log"));
    source.open(None).unwrap();
    directory.write("later.log", "c\n");
    let mut batch = source.read().unwrap().0;
    batch.items.sort_by_key(|it| it.0);
    assert_eq!(batch.items, [(0, Ok("a".into())), (1, Ok("b".into())), (2, Ok("c".into()))]);
    assert_eq!(source.read().unwrap().0.caught_up, [true; 3]);
}

#[test]
fn rotated_files_are_read_once_whether_the_glob_matches_them_or_not() {
    let names: [fn(&str, u32) -> String; 4] = [
        |log, it| format!("{log}.log.{it}"),
        |log, it| format!("{log}-2025010{it}.log"),
        |log, it| format!("{log}.{it}.log"),
        |log, it| format!("{log}_{it}.log"),
    ];
    for (name, glob, restarts) in names.iter().flat_map(|it| [(it, "*.log", true), (it, "*", false), (it, "*", true)]) {
        let directory = Directory::new();
        let (mut follower, mut written) = (Follower::new(&directory, glob), Vec::new());
        for round in 1..8 {
            for log in ["app", "app-2"] {
                written.push(format!("{round} {log}"));
                directory.write(&format!("{log}.log"), format!("{round} {log}\n"));
            }
            if round % 3 == 1 {
                assert_eq!(sorted(&mut follower), written, "{glob} {}", name("app", 1));
                if restarts {
                    follower.stop();
                }
            }
            ["app", "app-2"].iter().for_each(|log| directory.rename(&format!("{log}.log"), &name(log, round)));
        }
    }
}

#[test]
fn dated_files_without_a_fixed_name_are_one_log_with_a_small_position() {
    let directory = Directory::new();
    let name = |hour: u64| format!("app.log.2025-01-{:02}-{:02}", 1 + hour / 24, hour % 24);
    (0..150).for_each(|hour| directory.append(&name(hour), hour + 1, format!("{hour}\n")));
    let mut follower = Follower::new(&directory, "app.log.*");
    while !follower.step().unwrap() {
        assert!(follower.position.as_ref().unwrap().len() < 8_000);
        if follower.lines.len().is_multiple_of(7) {
            follower.stop();
        }
    }
    (0..10).for_each(|hour| directory.remove(&name(hour)));
    (150..153).for_each(|hour| directory.append(&name(hour), hour + 1, format!("{hour}\n")));
    assert_eq!(follower.drain().unwrap(), Vec::from_iter((0..153).map(|it| it.to_string())));
    assert!(follower.position.as_ref().unwrap().contains(r#""partitions":1,"#));

    // It can't be told from those that have been read and forgotten.
    directory.append("app.log.2024-12-31-23", 1, "moved here\n");
    follower.expect_loss();
}

#[test]
fn containers_come_and_go() {
    let directory = Directory::new();
    directory.write("pods/a/0.log", "a\n");
    directory.link("a.log", "pods/a/0.log");
    let mut follower = Follower::new(&directory, "**/*.log");
    assert_eq!(sorted(&mut follower), ["a"]);
    follower.stop();
    directory.write("pods/a/1.log", "b\n");
    directory.write("pods/b/0.log.20250131-100000", "c\n");
    directory.write("pods/b/0.log", "d\n");
    assert_eq!(sorted(&mut follower), ["a", "b", "c", "d"]);

    directory.write("pods/b/0.log", "e\n");
    fs::remove_dir_all(directory.path("pods/b")).unwrap();
    assert_eq!(sorted(&mut follower), ["a", "b", "c", "d", "e"]);
    follower.stop();
    assert_eq!(sorted(&mut follower), ["a", "b", "c", "d", "e"]);
    // Nobody knows what was added before this.
    follower.stop();
    directory.remove("pods/a/1.log");
    follower.expect_loss();
}

#[test]
fn special_characters_in_a_real_path_are_no_glob() {
    let directory = Directory::new();
    directory.write("[1]/a*.log", "a\n");
    directory.write("[1]/ab.log", "foreign\n");
    directory.write("1/b.log", "foreign\n");
    let mut follower = Follower::new(&directory, "[1]/a*.log");
    assert_eq!(follower.drain().unwrap(), ["a"]);
    follower.stop();
    directory.rename("[1]/a*.log", "[1]/a*.log.1");
    assert_eq!(follower.drain().unwrap(), ["a"]);

    for name in ["[1]/b.log", "[1]/c[1].log"] {
        let mut follower = Follower::new(&directory, name);
        assert!(follower.drain().unwrap().is_empty());
        directory.write(name, "b\n");
        assert_eq!(follower.drain().unwrap(), ["b"]);
        follower.stop();
        directory.write(name, "c\n");
        assert_eq!(follower.drain().unwrap(), ["b", "c"]);
    }
    let error = Follower::new(&directory, "a[.log").step().unwrap_err();
    assert!(error.to_string().contains("not a valid glob"), "{error}");
}

#[test]
fn a_path_can_be_widened_but_not_narrowed() {
    let directory = Directory::new();
    directory.write("a.log", "a\n");
    directory.write("b.log", "b\n");
    let [mut single, mut wide, mut narrow] = ["a.log", "*.log", "a*.log"].map(|it| Follower::new(&directory, it));
    assert_eq!(single.drain().unwrap(), ["a"]);
    wide.position = single.position;
    assert_eq!(wide.drain().unwrap(), ["b"]);
    narrow.position = wide.position;
    assert!(narrow.step().unwrap_err().to_string().ends_with("b.log, which was read before; use a new feeder"));
}

#[test]
fn a_busy_log_does_not_hide_the_loss_of_another() {
    for (busy, lost) in [("a.log", "b.log"), ("b.log", "a.log")] {
        let directory = Directory::new();
        directory.write(busy, "first\n");
        directory.write(lost, "truncated\n");
        let mut follower = Follower::new(&directory, "*.log");
        follower.drain().unwrap();
        fs::write(directory.path(lost), "new\n").unwrap();
        let outcome = (0..2).try_for_each(|_| {
            directory.write(busy, "more\n");
            follower.step().map(drop)
        });
        assert!(matches!(outcome, Err(ConnectError::Lost { .. })), "{outcome:?}");
    }
}

#[test]
fn the_last_archive_of_a_log_may_be_deleted_once_it_is_read() {
    for restarts in [false, true] {
        let directory = Directory::new();
        directory.write("retired.log", "a\n");
        let mut follower = Follower::new(&directory, "*.log");
        follower.drain().unwrap();
        directory.compress("retired.log", "retired.log.1.gz");
        follower.drain().unwrap();
        if restarts {
            follower.stop();
        }
        // The next file may get its inode, and only the time of creation tells them apart.
        directory.await_next_tick();
        directory.remove("retired.log.1.gz");
        directory.write("web.log", "b\n");
        assert_eq!(follower.drain().unwrap(), ["a", "b"]);
        follower.stop();
        assert_eq!(follower.drain().unwrap(), ["a", "b"]);
    }
}

#[test]
fn a_log_that_is_created_and_rotated_unseen_is_read_once_a_file_of_it_matches() {
    let first = "echo a >a.log";
    for rotate in ["gzip job.log", "mv job.log job.log.1", "mv job.log job-20250131.log; gzip job*"] {
        check_steps("*.log", identity, &[first, &format!("echo b >job.log; {rotate}"), "echo c >job.log"], "a b c");
        let steps = [first, &format!("echo b >job.log; {rotate}")];
        check_steps("*.log*", identity, &steps, "a b");
        check_steps("*.log", identity, &steps, "a");
    }
    let days = ["mkdir 1; echo a >1/app.log", "mkdir 2 3; echo b >2/app.log; gzip */app.log; echo c >3/app.log"];
    check_steps("*/app.log*", identity, &days, "a b c");
    let steps =
        ["mkdir old; echo a >a.log", "mv a.log old/a.log.1; echo b >a.log", "echo c >old/b.log.1; echo d >b.log"];
    check_steps("*.log", identity, &steps, "a b c d");
    check_steps("**/*.log", identity, &steps, "a b c d");
}

#[test]
fn an_archive_that_is_moved_away_is_no_new_log() {
    let steps = [
        "echo a >app.log",
        "mv app.log app.log.1; echo b >app.log",
        "gzip app.log.1; echo c >>app.log",
        "echo d >web.log",
        "mkdir attic; mv *.gz attic",
    ];
    check_steps("**/*.log", identity, &steps, "a b c d");
}

#[test]
fn files_that_are_written_side_by_side_are_partitions() {
    let partitions = |names: [&str; 2], configure: fn(FileSource) -> FileSource| {
        let directory = Directory::new();
        names.iter().for_each(|it| directory.write(it, "a\n"));
        let mut source = configure(FileSource::follow(directory.path("*")));
        source.open(None).unwrap();
        source.read().unwrap().0.caught_up.len()
    };
    assert_eq!(partitions(["10.0.0.1", "10.0.0.2"], identity), 2);
    assert_eq!(partitions(["10.0.0.1", "10.0.0.1.1"], identity), 1);
    assert_eq!(partitions(["tenant-471100000010.log", "tenant-471100000011.log"], FileSource::separate_logs), 2);
    assert_eq!(partitions(["app-2612010000.log", "app-2612010100.log"], identity), 1);
    assert_eq!(partitions(["seg-00000000000000000001.log", "seg-00000000000000000002.log"], identity), 1);
    assert_eq!(partitions(["app.1738281600", "app.1738368000"], identity), 1);
    assert_eq!(partitions(["app-2027-01-01-4711.log", "app-2027-01-01-4712.log"], FileSource::separate_logs), 2);
    let steps = [
        "echo a >w.log",
        "echo a >w.1.log; echo a >w.2.log",
        "echo b >>w.1.log; mv w.1.log w.1.log.1; echo c >w.1.log",
    ];
    for glob in ["*.log", "w*"] {
        check_steps(glob, FileSource::separate_logs, &steps, "a a a b c");
    }
}

#[test]
fn separate_logs_needs_a_glob_and_a_new_feeder() {
    let directory = Directory::new();
    let follow = |name| FileSource::follow(directory.path(name));
    assert!(follow("a.log").separate_logs().open(None).unwrap_err().to_string().ends_with("following a glob"));
    let position = follow("*.log").open(None).unwrap();
    assert!(follow("*.log").separate_logs().open(Some(position)).unwrap_err().to_string().ends_with("a new feeder"));
}

#[test]
fn retention_does_not_hide_a_file_that_is_shipped_late() {
    let directory = Directory::new();
    let name = |minute: u64| format!("e-20261201-10{minute}.log");
    (10..60).filter(|it| *it != 15).for_each(|it| directory.append(&name(it), it, format!("{it}\n")));
    let mut follower = Follower::new(&directory, "*.log");
    for step in [
        ":",
        ":",
        "rm *1010.log; gzip *1012.log",
        "gunzip *.gz",
        "gzip *1012.log",
        "gunzip *.gz; rm *1013.log",
        "gzip *1011.log",
    ] {
        directory.shell(step);
        assert_eq!(follower.drain().unwrap().len(), 49);
        follower.stop();
    }
    directory.shell("rm *1011.log.gz");
    directory.append(&name(15), 15, "15\n");
    follower.expect_loss();
}

#[test]
fn an_odd_file_is_named_or_skipped() {
    check_steps("*.log", identity, &["echo a >a.log", "ln -s b.log b.log; echo b >>a.log"], "a b");
    for odd in [r"printf '\377\376a\0\n\0' >b.log", "mkdir b.log"] {
        let odd = format!("mv b.log b.log.1; {odd}");
        let steps = ["echo a >a.log; echo b >b.log", &odd, "echo c >>a.log", "mv b.log b.log.2; echo d >b.log"];
        check_steps("*.log", FileSource::skip_lost, &steps, "a b c d");

        let directory = Directory::new();
        let mut follower = Follower::new(&directory, "*.log");
        directory.shell(steps[0]);
        follower.drain().unwrap();
        directory.shell(&odd);
        assert!(follower.drain().unwrap_err().to_string().contains("/b.log: "));
    }
}

#[test]
fn a_copy_before_a_truncation_is_no_new_log() {
    for copy in ["app-1.log", "old/app.log.1"] {
        let steps =
            ["seq 3 >app.log", &format!("mkdir old; : >{copy}"), &format!("cp app.log {copy}"), "echo 4 >app.log"];
        check_steps("**/*.log", identity, &steps, "1 2 3 4");
    }
    check_steps("*.log", identity, &["echo a >app.log", "echo a >app-1.log", "echo b >>app-1.log"], "a a b");
}

#[test]
fn a_renamed_directory_keeps_its_logs() {
    let rotate = "mv b/x.log b/x.log.2; echo 4 >b/x.log";
    let start = ["mkdir a; echo 1 >a/x.log", "mv a/x.log a/x.log.1; echo 2 >a/x.log"];
    let rename = "mv a b; echo 3 >>b/x.log";
    let compress = "mv b/x.log b/x.log.3; gzip b/x.log.?; echo 5 >b/x.log";
    check_steps("**/*.log", identity, &[start[0], start[1], rename, rotate, compress], "1 2 3 4 5");
    check_steps("**/*.log", identity, &[start[0], start[1], &format!("{rename}; {rotate}"), compress], "1 2 3 4 5");
}

#[test]
fn a_copy_that_the_glob_does_not_match_is_no_new_log() {
    let first = "mkdir live old; seq 3 >live/app.log";
    let rotate = "mv live/app.log live/app.log.1; echo 4 >live/app.log";
    let archive = "gzip -c live/app.log.1 >old/app.log.1.gz; rm live/app.log.1";
    check_steps("*/*.log", identity, &[first, rotate, archive, ":", "echo 5 >live/b.log"], "1 2 3 4 5");
    for copy in ["cp live/app.log old/app.log.1", "gzip -c live/app.log >old/app.log.gz"] {
        check_steps("*/*.log", identity, &[first, copy, rotate], "1 2 3 4");
    }
    check_steps("*/*.log", identity, &[first, "cp live/app.log old/app.log.1", "echo 4 >live/app.log"], "1 2 3 4");
    let steps = ["echo a >a.log", "echo 1 >b.log.4711", "rm b.log.4711; seq 2 >b.log.4712; mv b.log.4712 b.log"];
    check_steps("*.log", identity, &steps, "a 1 2");
}

#[test]
fn compressing_a_file_from_before_the_start_makes_no_new_log() {
    let directory = Directory::new();
    let mut follower = Follower::new(&directory, "*.log");
    directory.shell("echo a >a.log; seq 3 >b.log.1; touch -t 202001010000 b.log.1");
    follower.drain().unwrap();
    directory.shell("gzip <b.log.1 >b.log.2.gz; rm b.log.1");
    follower.drain().unwrap();
    follower.stop();
    assert_eq!(follower.drain().unwrap(), ["a"]);
}

#[test]
fn an_archive_that_the_glob_does_not_match_starts_no_log() {
    let first = "mkdir in out; : >in/watched.csv; echo a >out/a.csv";
    let upload = "seq 3 | gzip >in/b.csv.gz; echo x >in/all.csv.zip; echo x >in/c.csv.xz";
    for unpack in ["gunzip in/*.gz", "gunzip -k in/*.gz", "gunzip <in/b.csv.gz >out/b.csv"] {
        check_steps("*/*.csv", identity, &[first, upload, unpack, ":", "rm -f in/*.gz"], "a 1 2 3");
    }
    let slowly = [first, upload, "echo 1 >in/b.csv", "seq 2 3 >>in/b.csv; rm in/*.gz"];
    check_steps("*/*.csv", identity, &slowly, "a 1 2 3");
    check_steps("*/*.csv", identity, &[first, "gzip <out/a.csv >in/web1-a.csv.gz"], "a");
}

#[test]
fn a_file_that_looks_like_a_copy_is_read_if_it_goes_without_a_truncation() {
    for (last, lines) in [("rm job-eu.log", "1 2 1 2"), ("echo 3 >job.log; gzip job-eu.log", "1 2 3")] {
        let directory = Directory::new();
        let mut follower = Follower::new(&directory, "*.log");
        for step in ["seq 2 >job.log", "seq 2 >job-eu.log", last] {
            directory.shell(step);
            follower.drain().unwrap();
        }
        follower.stop();
        assert_eq!(follower.drain().unwrap().join(" "), lines);
    }
}

#[test]
fn each_log_that_is_left_out_has_one_warning() {
    let directory = Directory::new();
    let mut follower = Follower::new(&directory, "*.log");
    directory.shell("echo a >a.log");
    follower.drain().unwrap();
    // The second was written before the start, and is moved here later.
    let steps = [
        ("echo b >job.log; gzip job.log", "job.log.gz"),
        ("echo c >t; touch -t 202001010000 t; mv t late.log.1", "late.log.1"),
    ];
    for (step, name) in steps {
        follower.stop();
        directory.shell(step);
        await_age(&directory.path(name));
        expect_warnings(&[name], || assert_eq!(follower.drain().unwrap(), ["a"]));
    }
    follower.stop();
    expect_warnings(&[], || assert_eq!(follower.drain().unwrap(), ["a"]));
}

/// Waits until the last change of a file is more than the 20 ms ago that the source allows for the clock of files.
fn await_age(path: &Path) {
    let metadata = fs::metadata(path).unwrap();
    let changed = UNIX_EPOCH + Duration::new(metadata.ctime() as u64, metadata.ctime_nsec() as u32);
    while changed.elapsed().unwrap_or_default() <= Duration::from_millis(20) {
        std::thread::sleep(Duration::from_millis(1));
    }
}

#[test]
fn a_file_that_is_skipped_has_a_warning() {
    let odd_files = [(r"printf '\377\376a\0\n\0' >b.log", "is not text"), ("mkdir b.log", "until it can be read")];
    for (odd, warning) in odd_files {
        let directory = Directory::new();
        let glob = directory.path("*.log");
        let mut follower = Follower::of(move || FileSource::follow(&glob).skip_lost());
        directory.shell("echo b >b.log");
        follower.drain().unwrap();
        directory.shell(&format!("mv b.log b.log.1; {odd}"));
        expect_warnings(&[warning], || assert_eq!(follower.drain().unwrap(), ["b"]));
    }
}
