//! How far the planned moves of a term have got. Like the moves themselves, this is not replicated.

use std::sync::{Mutex, MutexGuard};

use quorate_base::panics::OrAbort as _;
use quorate_topology::{InstanceKey, Refused};

use crate::Error;

/// How many moves are remembered. Each has a few dozen steps at most.
const MOVES_MAX: usize = 100;

/// How far a move has got.
#[derive(Clone, Debug)]
pub struct Progress {
    /// Unique among the moves of all terms.
    pub id: String,
    pub server: InstanceKey,
    /// Its new source.
    pub below: InstanceKey,
    /// What has happened, and when.
    pub steps: Vec<(u64, String)>,
    /// `None` while it runs.
    pub outcome: Option<Result<(), Error>>,
}

/// The latest moves.
pub struct Moves {
    term: u64,
    /// Each with its number, oldest first.
    all: Mutex<Vec<(u64, Progress)>>,
}

impl Moves {
    pub(crate) fn new(term: u64) -> Self {
        Self { term, all: Mutex::default() }
    }

    /// The move with this id.
    pub fn get(&self, id: &str) -> Option<Progress> {
        self.all().iter().map(|(_, it)| it).find(|it| it.id == id).cloned()
    }

    /// Adds a move and returns its id. Forgets the oldest that has ended, if there are too many.
    pub(crate) fn add(&self, server: InstanceKey, below: InstanceKey) -> Result<String, Refused> {
        let mut all = self.all();
        let number = all.last().map_or(1, |(last, _)| last + 1);
        if all.len() >= MOVES_MAX {
            let ended = all.iter().position(|(_, it)| it.outcome.is_some());
            all.remove(ended.ok_or_else(|| Refused(format!("{MOVES_MAX} moves are under way; try again")))?);
        }
        let id = format!("move-{}-{number}", self.term);
        all.push((number, Progress { id: id.clone(), server, below, steps: Vec::new(), outcome: None }));
        Ok(id)
    }

    pub(crate) fn update(&self, id: &str, update: impl FnOnce(&mut Progress)) {
        if let Some((_, progress)) = self.all().iter_mut().find(|(_, it)| it.id == id) {
            update(progress);
        }
    }

    fn all(&self) -> MutexGuard<'_, Vec<(u64, Progress)>> {
        self.all.lock().or_abort()
    }
}
