//! Ending the processes of a script that have left its process group and lost their parent, as after `setsid -f`.
//!
//! Only their environment still shows where they came from, so each run of a script gets a *mark* there. A process that
//! clears its environment or belongs to a different user is not found. Making the script a subreaper would find more,
//! but every run would then have to fork the agent with all its memory.
//!
//! One thread searches for all marks: reading the environment of a process can block, and checks must not wait for
//! that.

use std::collections::HashSet;
use std::hash::{BuildHasher as _, RandomState};
use std::sync::Mutex;
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::{fs, thread};

use quorate_base::panics::OrAbort as _;
use tokio::process::Command;

use super::descendants::{LastingId, process_id};

/// The environment variable with the mark.
const VARIABLE: &str = "QUORATE_CHECK_RUN";
/// A lock's command has its mark in a variable of its own, because it may itself run checks.
const VARIABLE_OF_LOCK: &str = "QUORATE_LOCK_RUN";

/// The most marks that wait for a search. It takes milliseconds, so there are this many only if it is stuck.
const WAITING_MAX: usize = 4_096;

/// How many times a search is repeated while it finds something. A process may start another just before it is killed.
const SEARCHES_MAX: usize = 4;

/// The entry in the environment that all processes of one run inherit.
#[derive(Clone)]
pub(super) struct Mark(pub(super) String);

impl Mark {
    /// Gives a command a mark that no other on this machine has.
    pub(super) fn set(command: &mut Command) -> Self {
        let mark = Self::new(VARIABLE);
        mark.give_to(command);
        mark
    }

    pub(super) fn of_lock() -> Self {
        Self::new(VARIABLE_OF_LOCK)
    }

    fn new(variable: &str) -> Self {
        Self(format!("{variable}={:016x}", RandomState::new().hash_one(std::process::id())))
    }

    pub(super) fn give_to(&self, command: &mut Command) {
        command.envs(self.0.split_once('='));
    }

    /// The processes with this mark. Blocking.
    pub(super) fn processes(&self) -> Vec<LastingId> {
        marked(&[self.0.clone().into_bytes()].into())
    }

    /// Kills them. Blocking.
    pub(super) fn kill_now(self) {
        kill_marked(&[self.0.into_bytes()].into());
    }

    /// Kills all processes with this mark in the background.
    pub(super) fn kill_all(self) {
        static SEARCHER: Mutex<Option<SyncSender<Mark>>> = Mutex::new(None);
        let mut searcher = SEARCHER.lock().or_abort();
        if searcher.is_none() {
            let (sender, marks) = sync_channel(WAITING_MAX);
            *searcher =
                thread::Builder::new().name("orphans".into()).spawn(move || search(&marks)).ok().map(|_| sender);
        }
        if searcher.as_ref().is_none_or(|searcher| searcher.try_send(self).is_err()) {
            tracing::warn!("can't search for detached processes of a script that timed out; they keep running");
        }
    }
}

fn search(waiting: &Receiver<Mark>) {
    while let Ok(first) = waiting.recv() {
        let marks = waiting.try_iter().take(WAITING_MAX).chain([first]).map(|mark| mark.0.into_bytes());
        kill_marked(&marks.collect());
    }
}

fn kill_marked(marks: &HashSet<Vec<u8>>) {
    let searches = (0..SEARCHES_MAX).map(|_| marked(marks));
    searches.take_while(|found| !found.is_empty()).flatten().for_each(LastingId::kill);
}

/// The processes that have one of these marks.
fn marked(marks: &HashSet<Vec<u8>>) -> Vec<LastingId> {
    let if_marked = |entry: fs::DirEntry| {
        // Identified first, so that a later process with the same id is never taken for the marked one.
        let process = LastingId::of(process_id(entry.file_name().to_str()?)?)?;
        let environment = fs::read(entry.path().join("environ")).ok()?;
        environment.split(|byte| *byte == 0).any(|variable| marks.contains(variable)).then_some(process)
    };
    fs::read_dir("/proc").into_iter().flatten().flatten().filter_map(if_marked).collect()
}
