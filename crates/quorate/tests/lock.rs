//! `quorate lock`: how locks are acquired, lost and released, and how its flags are parsed.

use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::{TcpListener, TcpStream};
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;

use crate::running::commands::{run, text};
use crate::running::{Agent, QUORATE, Scratch, lines_up_to, runs, signal, wait_until};
use nix::sys::signal::Signal;

const LOST: &str = "The lock was lost, so the command was ended\n";

#[test]
fn each_holder_gets_a_higher_fencing_token() {
    let agent = Agent::start_in_memory(&[]);
    for holders in ["-n=1", "-n=2"] {
        let token = || agent.tell(&["lock", holders, "job", "echo $QUORATE_FENCING_TOKEN"], b"").trim().parse::<u64>();
        assert!(token().unwrap() < token().unwrap(), "{holders}");
    }
}

/// Passes connections on to the agent until it is told to go silent.
fn relay_to(agent: &str, is_cut: &Arc<AtomicBool>) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let agent = agent.to_owned();
    let is_cut = is_cut.clone();
    std::thread::spawn(move || {
        for client in listener.incoming().flatten() {
            let Ok(server) = TcpStream::connect(&agent) else { return };
            for (mut from, mut to) in [(client.try_clone().unwrap(), server.try_clone().unwrap()), (server, client)] {
                let is_cut = is_cut.clone();
                std::thread::spawn(move || {
                    let mut bytes = [0; 4096];
                    while let Ok(length @ 1..) = from.read(&mut bytes) {
                        let _ = is_cut.load(Relaxed) || to.write_all(&bytes[..length]).is_ok();
                    }
                });
            }
        }
    });
    address
}

#[test]
fn the_next_holder_starts_only_after_one_that_is_cut_off_has_stopped() {
    let scratch = Scratch::new("lock-cut-off");
    let agent = Agent::start_in_memory(&[]);
    let is_cut = Arc::new(AtomicBool::new(false));
    let relay = format!("-http-addr={}", relay_to(agent.address(), &is_cut));
    let stubborn = |name| format!("trap '' TERM; echo $$ >>{}; while :; do sleep 0.1; done", scratch.path(name));
    let spawn = |arguments: &[&str]| agent.spawn(&[&["lock"], arguments].concat(), Stdio::null(), Stdio::null());
    let kinds = [("-n=1", "lock"), ("-n=2", "semaphore")];
    let mut holders = Vec::from(kinds.map(|(limit, name)| spawn(&[limit, &relay, name, &stubborn(name)])));
    let processes = kinds.map(|(_, name)| scratch.lines(name, 1).remove(0));
    let keys = agent.tell(&["kv", "get", "-recurse", "-detailed", ""], b"");
    holders.push(spawn(&["-n=2", "semaphore", &stubborn("other")]));
    scratch.lines("other", 1);

    // At worst, the sessions end at the moment of the cut.
    is_cut.store(true, Relaxed);
    for session in keys.lines().filter_map(|line| line.strip_prefix("Session")).map(str::trim).filter(|id| *id != "-") {
        let mut stream = TcpStream::connect(agent.address()).unwrap();
        write!(stream, "PUT /v1/session/destroy/{session} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n")
            .unwrap();
        assert!(std::io::read_to_string(stream).unwrap().starts_with("HTTP/1.1 200"));
    }
    let next = kinds.iter().zip(&processes).map(|((limit, name), last)| {
        spawn(&[limit, "-timeout=28s", "-child-exit-code", name, &format!("! test -e /proc/{last}")])
    });
    let codes = Vec::from_iter(Vec::from_iter(next).iter_mut().map(|next| next.wait().unwrap().code()));
    for mut holder in holders {
        holder.kill().unwrap();
        holder.wait().unwrap();
    }
    assert_eq!(codes, [Some(0), Some(0)]);
}

#[test]
fn nobody_follows_at_once_when_a_lock_is_deleted_released_or_restored_away() {
    let scratch = Scratch::new("lock-deleted");
    let agent = Agent::start_in_memory(&[]);
    let backup = scratch.path("backup");
    agent.tell(&["snapshot", "save", &backup], b"");
    let ways = ["delete", "release", "restore"].into_iter().flat_map(|way| [(1, way), (2, way)]);
    for (limit, way) in ways.chain([(2, "evict")]) {
        let name = format!("{way}{limit}");
        let lock = ["lock", &format!("-n={limit}")];
        let command = format!("echo >>{}; exec sleep 30", scratch.path(&name));
        let spawn = || agent.spawn(&[&lock[..], &[&name, &command]].concat(), Stdio::null(), Stdio::null());
        let holders = Vec::from_iter((0..limit).map(|_| spawn()));
        scratch.lines(&name, limit);
        // A holder that has stopped its command may give its slot back, so these must not notice anything.
        holders.iter().for_each(|holder| signal(holder, Signal::SIGSTOP));
        let keys = agent.tell(&["kv", "get", "-keys", &format!("{name}/")], b"");
        match way {
            "delete" => agent.tell(&["kv", "delete", "-recurse", &name], b""),
            "evict" => agent.tell(&["kv", "delete", keys.lines().last().unwrap()], b""),
            "release" => {
                let key = keys.lines().last().unwrap();
                let detail = agent.tell(&["kv", "get", "-detailed", key], b"");
                let field = |name| detail.lines().find_map(|line| line.strip_prefix(name)).unwrap().trim();
                let session = format!("-session={}", field("Session"));
                let flags = format!("-flags={}", field("Flags"));
                agent.tell(&["kv", "put", "-release", &session, &flags, key], b"")
            }
            _ => agent.tell(&["snapshot", "restore", &backup], b""),
        };
        assert_eq!(agent.outcome(&[&lock[..], &["-timeout=300ms", &name, "true"]].concat()).0, Some(1), "{name}");
        for mut holder in holders {
            holder.kill().unwrap();
            holder.wait().unwrap();
        }
    }
}

#[test]
fn a_holder_is_not_suspended_without_its_command_and_needs_one() {
    let scratch = Scratch::new("lock-suspended");
    let agent = Agent::start_in_memory(&[]);
    assert_eq!(agent.outcome(&["lock", "job", " "]).0, Some(1));
    let command = format!("echo >>{}; exec sleep 30", scratch.path("started"));
    let mut holder = agent.spawn(&["lock", "job", &command], Stdio::null(), Stdio::null());
    scratch.lines("started", 1);
    signal(&holder, Signal::SIGTSTP);
    agent.tell(&["kv", "delete", "job/.lock"], b"");
    wait_until("it has noticed the loss", || holder.try_wait().unwrap().is_some());
}

#[test]
fn a_lock_ends_its_command_when_it_is_lost() {
    let scratch = Scratch::new("lock");
    let agent = Agent::start_in_memory(&[]);
    let marks = scratch.path("marks");
    let script = format!(
        "exec 2>&-; trap 'echo ended >>{marks}; exit 0' TERM; echo held >>{marks}; while :; do sleep 0.05; done"
    );
    let holder = agent.spawn(&["lock", "job", &script], Stdio::inherit(), Stdio::piped());
    let mark = |wanted: &str| {
        let marks = || std::fs::read_to_string(&marks).unwrap_or_default();
        wait_until(&format!("the command writes {wanted:?}"), || marks().contains(wanted));
    };
    mark("held");
    let impatient = run(QUORATE, &["lock", "-http-addr", agent.address(), "-try=100ms", "job", "true"]);
    assert_eq!(impatient.status.code(), Some(1));
    // A semaphore can't use the same key, and leaves nothing behind.
    let other = run(QUORATE, &["lock", "-http-addr", agent.address(), "-n=2", "job", "true"]);
    assert_eq!(other.status.code(), Some(1), "{}", text(&other.stderr));
    assert_eq!(agent.tell(&["kv", "get", "-keys", "job/"], b""), "job/.lock\n");
    // Deleting the key breaks the lock.
    agent.tell(&["kv", "delete", "job/.lock"], b"");
    mark("ended");
    let ended = holder.wait_with_output().unwrap();
    // The command itself has exited with 0.
    assert_eq!((ended.status.code(), text(&ended.stderr).as_str()), (Some(2), LOST));
    assert_eq!(agent.tell(&["kv", "get", "-keys", "job"], b""), "");
    assert_eq!(agent.tell(&["lock", "-n=2", "slots", "echo $CONSUL_LOCK_HELD"], b""), "true\n");
    assert_eq!(agent.tell(&["kv", "get", "-keys", "slots"], b""), "");
}

#[test]
fn everything_that_a_command_started_ends_when_its_lock_is_lost() {
    let scratch = Scratch::new("lock-started");
    let agent = Agent::start_in_memory(&[]);
    // One ends at SIGTERM, one has to be killed.
    let willing = scratch.detached_sleep("processes", "");
    let unwilling = scratch.detached_sleep("processes", "trap \"\" TERM;");
    let daemon = scratch.detached_sleep("processes", "");
    let script = format!("( {daemon} ); {willing} {unwilling} wait");
    let mut holder = agent.spawn(&["lock", "job", &script], Stdio::null(), Stdio::null());
    let processes = scratch.lines("processes", 3);
    assert!(processes.iter().all(|process| runs(process)));
    agent.tell(&["kv", "delete", "job/.lock"], b"");
    assert_eq!(holder.wait().unwrap().code(), Some(2));
    // What is killed last may take a moment to end.
    wait_until("the end of what the command started", || !processes.iter().any(|process| runs(process)));
}

#[test]
fn a_command_ends_with_its_daemons_when_lock_is_frozen() {
    let scratch = Scratch::new("lock-frozen");
    let agent = Agent::start_in_memory(&[]);
    let daemon = scratch.detached_sleep("processes", "");
    let script = format!("( {daemon} ); echo $$ >>{}; exec sleep 600", scratch.path("processes"));
    let mut holder = agent.spawn(&["lock", "-monitor-retry=0", "job", &script], Stdio::null(), Stdio::null());
    let processes = scratch.lines("processes", 2);
    // By the time of a renewal, the guard has its deadline.
    let applied = || agent.ask("GET", "/v1/agent/self", "").split("applied_index").nth(1).map(|it| it[..9].to_owned());
    let before = applied();
    wait_until("the lease is renewed", || applied() != before);
    signal(&holder, Signal::SIGSTOP);
    wait_until("the end of the command", || !processes.iter().any(|process| runs(process)));
    signal(&holder, Signal::SIGCONT);
    assert_eq!(holder.wait().unwrap().code(), Some(2));
}

#[test]
fn a_command_ends_when_lock_or_watch_is_killed() {
    let scratch = Scratch::new("lock-killed");
    let agent = Agent::start_in_memory(&[]);
    for [command, subject] in [["lock", "job"], ["watch", "-type=nodes"]] {
        let script = format!("echo $$ >>{}; {} wait", scratch.path(command), scratch.detached_sleep(command, ""));
        let mut parent = agent.spawn(&[command, subject, &script], Stdio::null(), Stdio::null());
        let processes = scratch.lines(command, 2);
        wait_until("the guard runs beside the command", || {
            let threads = std::fs::read_dir(format!("/proc/{}/task", parent.id())).unwrap().flatten();
            let children = threads.filter_map(|thread| std::fs::read_to_string(thread.path().join("children")).ok());
            children.collect::<String>().split_whitespace().count() == 2
        });
        parent.kill().unwrap();
        parent.wait().unwrap();
        wait_until("the end of the command", || !processes.iter().any(|process| runs(process)));
    }
}

#[test]
fn a_lock_is_released_after_any_signal() {
    let agent = Agent::start_in_memory(&[]);
    let spawn = |arguments: &[&str]| {
        let arguments = [&["lock", "-verbose"], arguments].concat();
        let mut process = agent.spawn(&arguments, Stdio::piped(), Stdio::piped());
        let output = BufReader::new(process.stdout.take().unwrap());
        (process, output)
    };
    let (holder, mut held) = spawn(&["job", "exec 2>&-; trap 'exit 7' TERM; echo held; while :; do sleep 0.05; done"]);
    lines_up_to(&mut held, "held");
    let (waiting, mut waits) = spawn(&["job", "true"]);
    lines_up_to(&mut waits, "Attempting lock acquisition");
    signal(&waiting, Signal::SIGTERM);
    let waiting = waiting.wait_with_output().unwrap();
    assert_eq!(waiting.status.code(), Some(1));
    assert_eq!(text(&waiting.stderr), "Shutdown triggered or timeout during lock acquisition\n");

    signal(&holder, Signal::SIGTERM);
    let said = lines_up_to(&mut held, "Cleanup succeeded");
    let holder = holder.wait_with_output().unwrap();
    assert!(said.starts_with("Shutdown triggered, killing child\nTerminating child pid "), "{said}");
    assert!(said.ends_with("Child terminated\nCleanup succeeded\n"), "{said}");
    assert_eq!(holder.status.code(), Some(0));
    assert_eq!(text(&holder.stderr), "Error running handler: exit status 7\n");

    // No session is left, and each has a name that shows its lock, but not the command.
    if quorate_prerequisites::has_program("curl") {
        let listed = "curl -sf http://$CONSUL_HTTP_ADDR/v1/session/list | grep '\"Name\"'";
        let (code, names, said) = agent.outcome(&["lock", "/named/", listed]);
        assert_eq!((code, names.matches("\"Name\"").count()), (Some(0), 1), "{names}{said}");
        assert!(names.contains("Consul lock at 'named'") && !names.contains("curl"), "{names}");
    }
}

#[test]
fn flags_are_parsed_as_in_consul() {
    let agent = Agent::start_in_memory(&[]);
    let held = (Some(0), "true\n".to_owned(), String::new());
    let show = "echo $CONSUL_LOCK_HELD";
    for line in [&["-try=0", "p"][..], &["-timeout=0s", "p"], &["-n=0x1", "p"], &["/p/sl/"], &["/"], &["a//b"]] {
        assert_eq!(agent.outcome(&[&["lock"], line, &[show]].concat()), held, "{line:?}");
    }
    assert_eq!(agent.tell(&["kv", "get", "-keys", ""], b""), "");
    for (line, said) in [
        (&["-try=-1s", "p", "true"][..], "Timeout must be positive\n"),
        (&["-monitor-retry=-1", "p", "true"], "Number for 'monitor-retry' must be >= 0\n"),
        (&["-n=2", "/", "true"], "Lock setup failed: a semaphore needs a prefix for its keys\n"),
    ] {
        assert_eq!(agent.outcome(&[&["lock"], line].concat()), (Some(1), String::new(), said.to_owned()), "{line:?}");
    }
    let said = "Error starting handler: exec: \"no_such_program\": executable file not found in $PATH\n";
    let nothing = ["-shell=false", "p", "no_such_program"];
    for (flags, code) in
        [(&["lock"][..], 2), (&["lock", "-child-exit-code"], 2), (&["lock", "-child-exit-code=false"], 0)]
    {
        assert_eq!(agent.outcome(&[flags, &nothing].concat()), (Some(code), String::new(), said.to_owned()));
    }
    let said = "Error starting handler: fork/exec /nowhere/program: no such file or directory\n";
    let nowhere = agent.outcome(&["lock", "-shell=false", "p", "/nowhere/program"]);
    assert_eq!(nowhere, (Some(2), String::new(), said.to_owned()));
}

/// Plays an agent at which every write succeeds, but the key is gone again at once, and nothing changes afterwards.
fn serve_a_lock_that_is_lost_at_once(agent: &TcpListener) {
    let mut waiting = Vec::new();
    for stream in agent.incoming() {
        let mut stream = BufReader::new(stream.unwrap());
        let lines = stream.by_ref().lines().map_while(Result::ok);
        let head: Vec<String> = lines.take_while(|line| !line.is_empty()).collect();
        let (status, body) = match head.first().map_or("", String::as_str) {
            line if line.contains("index=") => {
                waiting.push(stream);
                continue;
            }
            line if line.contains("/v1/txn") => ("200 OK", "{}"),
            line if line.contains("recurse") => ("200 OK", "[]"),
            line if line.starts_with("GET") => ("404 Not Found", ""),
            line if line.contains("session/create") => ("200 OK", r#"{"ID":"session"}"#),
            _ => ("200 OK", "true"),
        };
        let headers = format!("X-Consul-Index: 7\r\nConnection: close\r\nContent-Length: {}", body.len());
        write!(stream.get_mut(), "HTTP/1.1 {status}\r\n{headers}\r\n\r\n{body}").unwrap();
        // Closing it with an unread body would reset it.
        waiting.push(stream);
    }
}

#[test]
fn a_lock_that_is_lost_at_once_runs_no_command() {
    let agent = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = agent.local_addr().unwrap().to_string();
    std::thread::spawn(move || serve_a_lock_that_is_lost_at_once(&agent));
    for holders in ["-n=1", "-n=2"] {
        let arguments = ["lock", holders, "-http-addr", &address, "job", "echo ran"];
        let output = Command::new(QUORATE).args(arguments).output().unwrap();
        assert_eq!((output.status.code(), text(&output.stdout).as_str()), (Some(1), ""), "{holders}");
        assert_eq!(text(&output.stderr), "Lock acquisition failed: the lock is no longer held\n");
    }
}

#[test]
fn a_lock_ends_its_command_when_the_agent_hangs() {
    let scratch = Scratch::new("lock-hangs");
    let agent = Agent::start_in_memory(&[]);
    let script = format!("{} wait", scratch.detached_sleep("processes", ""));
    let mut holder = agent.spawn(&["lock", "job", &script], Stdio::null(), Stdio::null());
    let processes = scratch.lines("processes", 1);
    agent.signal(Signal::SIGSTOP);
    wait_until("the end of the command", || !runs(&processes[0]));
    agent.signal(Signal::SIGCONT);
    holder.wait().unwrap();
}
