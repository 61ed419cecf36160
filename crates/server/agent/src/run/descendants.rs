//! Ending a command with everything that it started, whatever group or session that is in.
//!
//! A daemon is spared here: it has detached itself from its ancestors, like one restarted by a handler. Daemons are
//! killed only when a check times out, since they would pile up with each run, or when a lock is lost
//! ([`orphans`](super::orphans)).

use std::fs;

use rustix::process::{Pid, Signal, getpgid, kill_process, kill_process_group};

/// The maximum number of processes to search for. Any others are killed only if they are in the process group.
const PROCESSES_MAX: usize = 10_000;

/// Kills the leader of a process group with the whole group and with all descendants of the leader. The leader must not
/// have been reaped yet, or its id could have been reused.
pub(super) fn kill_with_descendants(leader: Pid) {
    // Children first: while the parent is stopped, they aren't reaped, so their ids can't be reused.
    for process in stop_with_descendants(leader).into_iter().rev() {
        let _ = kill_process(process, Signal::KILL);
    }
    let _ = kill_process_group(leader, Signal::KILL);
}

/// Sends SIGTERM to the same processes, and returns the leader and its descendants. Once their parents have ended,
/// nothing shows any more that they belong together.
pub(super) fn terminate_with_descendants(leader: Pid) -> Vec<LastingId> {
    let found = stop_with_descendants(leader);
    let lasting = found.iter().copied().filter_map(LastingId::of).collect();
    let _ = kill_process_group(leader, Signal::TERM);
    // Children first: the system sends SIGHUP to stopped ones whose parent ends.
    for process in found.into_iter().rev() {
        // A second SIGTERM could run a handler twice.
        if getpgid(Some(process)) != Ok(leader) {
            let _ = kill_process(process, Signal::TERM);
        }
        let _ = kill_process(process, Signal::CONT);
    }
    lasting
}

/// Stops a process and all its descendants, and returns them, parents first. A stopped process starts no more children.
fn stop_with_descendants(ancestor: Pid) -> Vec<Pid> {
    let mut found = vec![ancestor];
    let mut visited = 0;
    while let Some(&process) = found.get(visited).filter(|_| found.len() < PROCESSES_MAX) {
        visited += 1;
        // This fails only if the process has ended, as do the other signals here.
        let _ = kill_process(process, Signal::STOP);
        found.extend(children(process));
    }
    found
}

/// The children of all threads of a process. Linux lists them with `CONFIG_PROC_CHILDREN`, which distributions set;
/// without it, there are none here.
fn children(process: Pid) -> Vec<Pid> {
    let Ok(threads) = fs::read_dir(format!("/proc/{process}/task")) else { return Vec::new() };
    let lists = threads.flatten().filter_map(|thread| fs::read_to_string(thread.path().join("children")).ok());
    lists.flat_map(|list| list.split_whitespace().filter_map(process_id).collect::<Vec<_>>()).collect()
}

/// Reads the id of a process.
pub(super) fn process_id(text: &str) -> Option<Pid> {
    text.parse().ok().filter(|id| *id > 0).and_then(Pid::from_raw)
}

/// Distinguishes a process from a later one that reuses its id.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct LastingId {
    id: Pid,
    /// In clock ticks since the machine started.
    started: u64,
}

impl LastingId {
    /// Identifies the process that has this id now. `None` if it has exited, even if it has not been reaped yet.
    pub(super) fn of(id: Pid) -> Option<Self> {
        let stat = fs::read(format!("/proc/{id}/stat")).ok()?;
        let stat = String::from_utf8_lossy(&stat);
        // The second field is a name in parentheses, the third the state, and the 22nd the time of the start.
        let (_, fields) = stat.rsplit_once(") ")?;
        let started = fields.split(' ').nth(19)?.parse().ok()?;
        (!fields.starts_with(['Z', 'X'])).then_some(Self { id, started })
    }

    /// Whether the process is still running.
    pub(super) fn runs(self) -> bool {
        Self::of(self.id) == Some(self)
    }

    /// Sends SIGTERM, unless the process is in this group, which gets its own.
    pub(super) fn terminate_outside(self, group: Pid) {
        if self.runs() && getpgid(Some(self.id)) != Ok(group) {
            let _ = kill_process(self.id, Signal::TERM);
        }
    }

    /// Kills the process with its group and descendants, if it is still running.
    pub(super) fn kill(self) {
        if self.runs() {
            kill_with_descendants(self.id);
        }
    }
}
