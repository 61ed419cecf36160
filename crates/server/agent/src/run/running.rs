//! Commands that run: each has a process group of its own, and ends with everything that it started.

use std::ffi::OsStr;
use std::io::{self, ErrorKind};
use std::process::ExitStatus;
use std::sync::Arc;
use std::time::Duration;

use rustix::process::{Pid, Signal, WaitId, WaitIdOptions, kill_process_group, waitid};
use tokio::io::AsyncWriteExt as _;
use tokio::process::{Child, Command};

use super::descendants::{kill_with_descendants, terminate_with_descendants};
use super::dial;
use super::guard::{Guard, Guarded};
use super::orphans::Mark;

/// How long a command may take to end after SIGTERM, before SIGKILL.
pub const GRACE: Duration = Duration::from_secs(5);

/// How often to poll whether all of a command's processes have exited. Only a parent is notified of an exit.
const LOOK_EVERY: Duration = Duration::from_millis(20);

/// A running command. If it is dropped before it has ended, it is killed with everything it started. What it leaves
/// running when it ends by itself is left alone, as in Consul.
pub struct Running {
    child: Child,
    _guarded: Option<Guarded>,
    /// If its daemons end with it.
    mark: Option<Mark>,
}

impl Running {
    /// Starts a command. With a guard, it also ends if this program is killed. An error names the command, in Go's
    /// words.
    pub fn start(mut command: Command, guard: Option<&Arc<Guard>>) -> io::Result<Self> {
        let mark = guard.and_then(|guard| guard.mark());
        mark.iter().for_each(|mark| mark.give_to(&mut command));
        let started = command.process_group(0).spawn();
        let child = started.map_err(|error| named(command.as_std().get_program(), &error))?;
        let guarded = process_id(&child).zip(guard).map(|(id, guard)| guard.watch(id));
        Ok(Self { child, _guarded: guarded, mark })
    }

    /// Its process id, unless it has been waited for.
    pub fn id(&self) -> Option<u32> {
        self.child.id()
    }

    /// Waits until the command itself ends.
    pub async fn wait(&mut self) -> io::Result<ExitStatus> {
        self.child.wait().await
    }

    /// Writes to its standard input, and closes it. It is not an error if the command does not read everything.
    pub fn write(&mut self, text: String) -> impl Future<Output = ()> + use<> {
        let stdin = self.child.stdin.take();
        async move {
            if let Some(mut stdin) = stdin {
                let _ = stdin.write_all(text.as_bytes()).await;
            }
        }
    }

    /// Terminates the command and everything it started, by force if that takes too long. Returns its exit status,
    /// unless it had ended before.
    pub async fn end(&mut self) -> Option<ExitStatus> {
        let leader = process_id(&self.child)?;
        let mut daemons = self.mark.iter().flat_map(Mark::processes).collect::<Vec<_>>();
        let mut processes = terminate_with_descendants(leader);
        daemons.retain(|daemon| !processes.contains(daemon));
        daemons.iter().for_each(|daemon| daemon.terminate_outside(leader));
        processes.extend(daemons);
        let all_ended = async {
            while !has_ended(leader) || processes.iter().any(|process| process.runs()) {
                tokio::time::sleep(LOOK_EVERY).await;
            }
        };
        let _ = tokio::time::timeout(GRACE, all_ended).await;
        for process in processes {
            process.kill();
        }
        self.mark.take().into_iter().for_each(Mark::kill_now);
        // Some processes in the group may already be orphans. This fails if the group is empty.
        let _ = kill_process_group(leader, Signal::KILL);
        self.child.wait().await.ok()
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        if let Some(leader) = process_id(&self.child) {
            kill_with_descendants(leader);
        }
    }
}

/// The id of a child that has not been waited for, so that it can't belong to a different process by now.
fn process_id(child: &Child) -> Option<Pid> {
    child.id().and_then(|id| Pid::from_raw(id.cast_signed()))
}

/// Whether a child has exited. This does not reap it, so its process and group ids can't be reused.
fn has_ended(child: Pid) -> bool {
    let options = WaitIdOptions::EXITED | WaitIdOptions::NOHANG | WaitIdOptions::NOWAIT;
    !matches!(waitid(WaitId::Pid(child), options), Ok(None))
}

/// Adds the program's name to the reason why it did not start. A name with a space or `=` is often a whole command
/// line or a variable, which may be secret.
fn named(program: &OsStr, error: &io::Error) -> io::Error {
    let name = program.to_string_lossy();
    let name = name
        .split_once(|it: char| it.is_whitespace() || it == '=')
        .map_or_else(|| name.to_string(), |(first, _)| format!("{first} …"));
    let message = match error.kind() {
        ErrorKind::NotFound if !name.contains('/') => format!("exec: {name:?}: executable file not found in $PATH"),
        _ => format!("fork/exec {name}: {}", dial::words(error)),
    };
    io::Error::new(error.kind(), message)
}
