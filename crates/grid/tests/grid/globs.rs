//! Following all logs that a glob matches.

use std::fs;

use quorate_grid::connect::files::FileSource;
use quorate_grid::connect::{ConnectError, Source as _};

use crate::files::Directory;
use crate::follower::Follower;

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
        directory.remove("retired.log.1.gz");
        directory.write("web.log", "b\n");
        assert_eq!(follower.drain().unwrap(), ["a", "b"]);
        follower.stop();
        assert_eq!(follower.drain().unwrap(), ["a", "b"]);
    }
}
