//! A small process that ends scripts when the agent is killed: those of checks, and handlers of watches. The commands
//! `lock` and `watch` use it in the same way.
//!
//! An agent that stops ends its scripts itself; one that gets SIGKILL can't. So with its first script it starts the
//! *guard*: the same program, started again to call [`guard_scripts`]. The agent names the running scripts on a socket.
//! When the socket closes, the agent is gone, and the guard kills the scripts that are left.
//!
//! ```text
//! @1000    the agent has this process id
//! +1234    the script with this process id has started
//! -1234    it has ended
//! =MARK    the processes with this in their environment count as part of the scripts
//! !9000    kill them also if no line comes for so many milliseconds
//! ```

use std::collections::{HashMap, HashSet};
use std::io::{self, BufRead, Write as _};
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::os::unix::process::CommandExt as _;
use std::process::{Child, Command, Stdio};
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::Duration;

use quorate_base::panics::OrAbort as _;
use rustix::net::sockopt::{Timeout, set_socket_timeout};
use rustix::process::{Pid, getpid, getppid};

use super::descendants::{LastingId, process_id};
use super::orphans::Mark;

/// The first argument of the program when it is started as the guard.
pub const GUARD_COMMAND: &str = "guard-scripts";

/// The program that is running, even if its file has been replaced since.
const THIS_PROGRAM: &str = "/proc/self/exe";

/// How often the guard looks whether the agent has finished exiting. That usually takes less than a millisecond.
const LOOK_EVERY: Duration = Duration::from_millis(2);

/// The most looks: five seconds' worth. An agent that is stuck in its exit must not keep its scripts alive.
const LOOKS_MAX: usize = 2_500;

/// The agent's side of the guard, which starts with the first script.
#[derive(Default)]
pub struct Guard {
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// The scripts that run.
    running: HashSet<Pid>,
    mark: Option<Mark>,
    process: Option<Process>,
    /// Whether the last attempt to start the guard failed. Each script triggers a new attempt.
    has_failed: bool,
}

struct Process {
    child: Child,
    /// Never waited for: a guard that does not read is replaced.
    socket: UnixStream,
}

impl Drop for Process {
    /// Leaves no zombie, which a container without an init process would keep. Both calls fail only if it has ended.
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// A script that the guard knows, until this is dropped.
pub(super) struct Guarded {
    guard: Arc<Guard>,
    script: Pid,
}

impl Guard {
    /// A guard for one command, which ends together with the daemons that it has started, unless it ends by itself.
    pub fn with_daemons() -> Self {
        Self { state: Mutex::new(State { mark: Some(Mark::of_lock()), ..State::default() }) }
    }

    pub(super) fn mark(&self) -> Option<Mark> {
        self.state.lock().or_abort().mark.clone()
    }

    /// Has the scripts killed after this time, unless this is called again before. That works while this process is frozen.
    pub fn kill_after(&self, time: Duration) {
        let left_ms = time.as_millis().max(1);
        self.state.lock().or_abort().send(&format!("!{left_ms}\n"));
    }

    /// Has a script killed if this process is.
    pub(super) fn watch(self: &Arc<Self>, script: Pid) -> Guarded {
        let mut state = self.state.lock().or_abort();
        state.running.insert(script);
        state.send(&format!("+{script}\n"));
        Guarded { guard: self.clone(), script }
    }
}

impl Drop for Guarded {
    fn drop(&mut self) {
        let mut state = self.guard.state.lock().or_abort();
        state.running.remove(&self.script);
        state.send(&format!("-{}\n", self.script));
    }
}

impl State {
    fn send(&mut self, line: &str) {
        if let Some(process) = &mut self.process {
            if process.socket.write_all(line.as_bytes()).is_ok() {
                return;
            }
            // It was killed, or does not read.
            self.process = None;
        }
        if self.running.is_empty() {
            return;
        }
        let started = start(&self.running, self.mark.as_ref());
        if let Err(error) = &started
            && !self.has_failed
        {
            tracing::warn!(%error, "can't start the script guard; until it starts, scripts keep running if the agent is killed");
        }
        self.has_failed = started.is_err();
        self.process = started.ok();
    }
}

/// Starts the guard and names the scripts that run.
fn start(running: &HashSet<Pid>, mark: Option<&Mark>) -> io::Result<Process> {
    let (mut socket, theirs) = UnixStream::pair()?;
    socket.set_nonblocking(true)?;
    // Written before the guard starts: if the write failed halfway, a running guard would kill the scripts it had read
    // so far.
    let scripts = running.iter().map(|script| format!("+{script}\n"));
    let lines: String = scripts.chain(mark.map(|mark| format!("={}\n", mark.0))).collect();
    socket.write_all(format!("@{}\n{lines}", getpid()).as_bytes())?;
    let mut command = Command::new(THIS_PROGRAM);
    // In a process group of its own, since Ctrl-C goes to the agent's whole group.
    command.arg0("quorate").arg(GUARD_COMMAND).process_group(0);
    let child = command.stdin(OwnedFd::from(theirs)).stdout(Stdio::null()).stderr(Stdio::null()).spawn()?;
    Ok(Process { child, socket })
}

/// The guard itself: keeps track of the scripts named on standard input, and kills those that are left when it closes.
pub fn guard_scripts() {
    // This can't fail on the socket that the agent has made.
    let limit_wait = |wait| _ = set_socket_timeout(io::stdin(), Timeout::Recv, Some(wait));
    guard(io::stdin().lock(), limit_wait, |agent| getppid() == Some(agent));
}

fn guard(lines: impl BufRead, limit_wait: impl Fn(Duration), mut is_parent: impl FnMut(Pid) -> bool) {
    let mut agent = None;
    let mut running = HashMap::new();
    let mut mark = None;
    for line in lines.lines() {
        let Ok(line) = line else {
            // The time is up, and the agent may still be there.
            agent = None;
            break;
        };
        let Some((change, rest)) = line.split_at_checked(1) else { continue };
        match (change, process_id(rest)) {
            ("=", _) => mark = Some(Mark(rest.to_owned())),
            ("!", _) => rest.parse().into_iter().map(Duration::from_millis).for_each(&limit_wait),
            ("@", process) => agent = process,
            ("+", Some(process)) => _ = running.insert(process, LastingId::of(process)),
            ("-", Some(process)) => _ = running.remove(&process),
            _ => {}
        }
    }
    // The socket closes a moment before the agent's children get a new parent. A script is stopped while its
    // descendants are listed, and Linux sends SIGHUP to a group that loses its parent while a member is stopped. The
    // script would end early, and nothing would lead to its descendants any more.
    for _ in (0..LOOKS_MAX).take_while(|_| agent.is_some_and(&mut is_parent)) {
        thread::sleep(LOOK_EVERY);
    }
    let mark = mark.filter(|_| !running.is_empty());
    running.into_values().flatten().for_each(LastingId::kill);
    mark.into_iter().for_each(Mark::kill_now);
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sleeping() -> (Child, Pid) {
        let child = Command::new("sleep").arg("600").process_group(0).spawn().unwrap();
        let pid = Pid::from_child(&child);
        (child, pid)
    }

    #[test]
    fn scripts_that_are_left_are_killed() {
        let (mut ended, ended_pid) = sleeping();
        let (mut left, left_pid) = sleeping();
        guard(format!("+{ended_pid}\n+{left_pid}\n-{ended_pid}\nodd\n").as_bytes(), drop, |_| false);
        assert!(!left.wait().unwrap().success());
        assert_eq!(ended.try_wait().unwrap(), None);
        ended.kill().unwrap();
        ended.wait().unwrap();
    }

    #[test]
    fn scripts_are_left_alone_until_the_agent_has_exited() {
        let (mut script, pid) = sleeping();
        let mut looks = 0;
        guard(format!("@1000\n+{pid}\n").as_bytes(), drop, |agent| {
            assert_eq!((agent.as_raw_pid(), script.try_wait().unwrap()), (1000, None));
            looks += 1;
            looks < 3
        });
        assert_eq!(looks, 3);
        assert!(!script.wait().unwrap().success());
    }
}
