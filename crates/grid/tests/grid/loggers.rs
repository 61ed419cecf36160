//! Logs as loggers and container runtimes rotate them.

use std::fs;
use std::process::Command;

use crate::files::Directory;
use crate::follower::Follower;

/// Runs six rotations, with a reader that keeps up, one that stalls and one that is down for several of them. It starts
/// after the first. `rotate` gets the number of the rotation.
fn check(log: &str, prepare: impl Fn(&Directory), rotate: impl Fn(&Directory, u32)) {
    for (every, restarts) in [(1, false), (3, false), (1, true), (3, true)] {
        let directory = Directory::new();
        prepare(&directory);
        directory.write(log, "before the start\n");
        rotate(&directory, 1);
        // A file of the same tick as the first line may be a newer one, so it would be read.
        directory.await_next_tick();
        let (mut follower, mut written) = (Follower::new(&directory, log), Vec::new());
        for round in 0..=6 {
            let mut write = |line: String| {
                directory.write(log, format!("{line}\n"));
                written.push(line);
            };
            write(format!("{round} early"));
            if round % every == 0 {
                follower.drain().unwrap_or_else(|error| panic!("every {every}, restarts {restarts}: {error}"));
                if restarts {
                    follower.stop();
                }
            }
            if round < 6 {
                write(format!("{round} late"));
                // Files of the same tick have no order.
                directory.await_next_tick();
                rotate(&directory, round + 2);
            }
        }
        assert_eq!(follower.lines, written, "every {every}, restarts {restarts}");
    }
}

fn check_renames(log: &str, name: impl Fn(u32) -> String) {
    check(log, |_| (), |directory, number| directory.rename(log, &name(number)));
}

#[test]
fn lumberjack() {
    let name = |number| format!("app-2025-01-31T10-00-0{number}.000.log");
    check_renames("app.log", name);
    let rotate = |directory: &Directory, number| {
        directory.rename("app.log", &name(number));
        directory.compress(&name(number), &format!("{}.gz", name(number)));
    };
    check("app.log", |_| (), rotate);
}

#[test]
fn log4j2_and_logback() {
    check_renames("app.log", |number| format!("app.2025-01-31.{}.log", number + 5));
    check_renames("app.log", |number| format!("app-01-3{}-2025-{number}.log", number / 4));
    check_renames("app.log", |number| format!("app-{number}.log"));
    let monthly = |number| format!("2025-0{}/app-2025-0{0}-01-{number}.log.gz", number / 2 + 1);
    check("app.log", |_| (), |directory, number| directory.compress("app.log", &monthly(number)));
    let fixed_window = |directory: &Directory, _| {
        directory.shift(|number| format!("app.{number}.log.gz"));
        directory.compress("app.log", "app.1.log.gz");
    };
    check("app.log", |_| (), fixed_window);
}

#[test]
fn names_that_nobody_has_thought_of() {
    check_renames("app.log", |number| format!("app.log.old{number}"));
    check_renames("app.log", |number| format!("2025013{number}_app.log"));
    check_renames("app1.log", |number| format!("saved-{number}.txt"));
}

#[test]
fn docker() {
    let rotate = |directory: &Directory, _| {
        directory.shift(|number| format!("3f2a-json.log.{number}.gz"));
        directory.compress("3f2a-json.log", "3f2a-json.log.1.gz");
    };
    check("3f2a-json.log", |_| (), rotate);
}

#[test]
fn kubelet() {
    let name = |number| format!("pods/web/0.log.20250131-10000{number}");
    let prepare = |directory: &Directory| {
        directory.write("pods/web/0.log", "");
        fs::create_dir(directory.path("containers")).unwrap();
        directory.link("containers/web.log", "pods/web/0.log");
    };
    let rotate = |directory: &Directory, number| {
        if number > 1 {
            directory.compress(&name(number - 1), &format!("{}.gz", name(number - 1)));
        }
        directory.rename("pods/web/0.log", &name(number));
    };
    check("containers/web.log", prepare, rotate);
}

#[test]
fn svlogd() {
    check_renames("current", |number| format!("@40000000679ca{:03x}0badf00d.s", number * 3));
}

#[test]
fn a_link_to_the_newest_file() {
    let names: [fn(u32) -> String; 3] =
        [|it| format!("days/access-2025010{it}.log"), |it| format!("runs/{it}.log"), |it| format!("2025/0{it}/log")];
    for name in names {
        let rotate = |directory: &Directory, number| {
            directory.write(&name(number), "");
            directory.link("app.log", &name(number));
        };
        check("app.log", |directory| rotate(directory, 0), rotate);
    }
}

#[test]
fn logrotate() {
    if !quorate_prerequisites::has_program("logrotate") {
        return;
    }
    let settings = [
        "create",
        "nocreate,compress",
        "create,compress,delaycompress",
        "copytruncate",
        "copytruncate,compress",
        "create,extension .log",
        "copytruncate,extension .log,compress,delaycompress",
        "create,olddir old,createolddir",
        "renamecopy,olddir old,createolddir",
        "copytruncate,olddir old,createolddir,compress",
        "create,dateext,dateformat -%Y%m%d-NUMBER",
        "create,dateext,dateformat -%Y-%m-%d-NUMBER,extension .log,compress",
    ];
    for setting in settings {
        println!("{setting}");
        let rotate = |directory: &Directory, number: u32| {
            let setting = setting.replace(',', "\n").replace("NUMBER", &number.to_string());
            let text = format!("{:?} {{\nrotate 4\n{setting}\n}}\n", directory.path("app.log"));
            fs::write(directory.path("rules"), text).unwrap();
            directory.run("chmod", &["go-w", ".", "rules"]);
            directory.run("logrotate", &["--force", "--state", "state", "rules"]);
        };
        check("app.log", |_| (), rotate);
    }
}

#[test]
fn python_rotates_while_it_is_read() {
    if !quorate_prerequisites::has_program("python3") {
        return;
    }
    let program = "import logging.handlers as h, logging
logging.root.addHandler(h.RotatingFileHandler('app.log', maxBytes=4000, backupCount=40))
for number in range(3000): logging.error('%040d', number)";
    let directory = Directory::new();
    let mut follower = Follower::new(&directory, "app.log");
    follower.drain().unwrap();
    let mut python = Command::new("python3").args(["-c", program]).current_dir(directory.path("")).spawn().unwrap();
    while python.try_wait().unwrap().is_none() {
        follower.step().unwrap();
        if fastrand::u8(..4) == 0 {
            follower.stop();
        }
    }
    assert_eq!(follower.drain().unwrap(), Vec::from_iter((0..3_000).map(|it| format!("{it:040}"))));
}
