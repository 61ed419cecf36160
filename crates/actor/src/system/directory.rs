//! Finds running actors by name.
//!
//! Each actor has a slot, and its id is a serial number above the number of its slot. An anonymous actor's name ends in
//! `$` and its id, so it needs neither a string nor an entry in a map. Serial numbers start at random, so that a name
//! from before a restart of the program finds nothing.

use std::collections::HashMap;
use std::sync::{Arc, Mutex};

use crate::lock;
use crate::pid::{Key, Pid, Process};

/// The longest name in bytes, with those of the ancestors. Names travel with messages to other nodes.
pub(crate) const NAME_BYTES_MAX: usize = 1_024;

/// Why an actor was not spawned.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum SpawnError {
    /// This running actor has the name.
    #[error("an actor named {0} is running already")]
    NameTaken(Pid),
    /// The name is empty, or longer than 1,024 bytes with those of its ancestors.
    #[error("an actor's name must have 1 to {NAME_BYTES_MAX} bytes, not {0}")]
    NameLength(usize),
    /// Spawn middleware refused it, for this reason.
    #[error("the actor was refused: {0}")]
    Refused(String),
    /// The system is shutting down.
    #[error("the system is shutting down")]
    ShuttingDown,
}

/// The name that an actor is to get.
pub(crate) enum Name {
    /// This prefix, which may be empty, then `$` and its id.
    Numbered(String),
    Exact(String),
}

pub(crate) struct Directory(Mutex<Tables>);

#[derive(Default)]
struct Tables {
    slots: Vec<Option<Pid>>,
    free: Vec<u32>,
    names: HashMap<Arc<str>, u32>,
    serial: u32,
    is_closed: bool,
}

impl Directory {
    pub(super) fn new(serial: u32) -> Self {
        Self(Mutex::new(Tables { serial, ..Tables::default() }))
    }

    /// Adds the actor that `make` returns for an id and a name. An anonymous one gets no name.
    pub(crate) fn insert<P: Process>(
        &self,
        name: Name,
        parent: Option<&Pid>,
        make: impl FnOnce(u64, Option<Arc<str>>) -> P,
    ) -> Result<Arc<P>, SpawnError> {
        let (Name::Numbered(text) | Name::Exact(text)) = &name;
        if text.len() > NAME_BYTES_MAX || (text.is_empty() && matches!(name, Name::Exact(_))) {
            return Err(SpawnError::NameLength(text.len()));
        }
        let mut tables = lock(&self.0);
        if tables.is_closed && parent.is_none() {
            return Err(SpawnError::ShuttingDown);
        }
        let slot = tables.free.last().copied().unwrap_or(tables.slots.len() as u32);
        tables.serial = tables.serial.wrapping_add(1);
        let id = u64::from(tables.serial) << 32 | u64::from(slot);
        let name = match name {
            Name::Numbered(prefix) => (!prefix.is_empty()).then(|| format!("{prefix}${id:x}").into()),
            Name::Exact(name) => {
                if let Some(holder) = tables.find(&name).filter(|holder| !tables.is_orphan(holder)) {
                    return Err(SpawnError::NameTaken(holder.clone()));
                }
                let name: Arc<str> = name.into();
                tables.names.insert(name.clone(), slot);
                Some(name)
            }
        };
        let process = Arc::new(make(id, name));
        let pid = Some(Pid(process.clone()));
        match tables.free.pop() {
            Some(slot) => tables.slots[slot as usize] = pid,
            None => tables.slots.push(pid),
        }
        Ok(process)
    }

    pub(crate) fn remove(&self, id: u64, name: Option<&str>) {
        let mut tables = lock(&self.0);
        let slot = id as u32;
        tables.slots[slot as usize] = None;
        tables.free.push(slot);
        // An orphan may have lost its name.
        if let Some(name) = name.filter(|name| tables.names.get(*name) == Some(&slot)) {
            tables.names.remove(name);
        }
    }

    pub(super) fn lookup(&self, name: &str) -> Option<Pid> {
        lock(&self.0).find(name).cloned()
    }

    pub(super) fn all(&self) -> Vec<Pid> {
        lock(&self.0).slots.iter().flatten().cloned().collect()
    }

    /// Lists all actors in pages of at most `len`. The lock is held for one page at a time.
    #[cfg(feature = "cluster")]
    pub(crate) fn pages(&self, len: usize) -> impl Iterator<Item = Vec<Pid>> + Send {
        let starts = (0..lock(&self.0).slots.len()).step_by(len);
        starts.map(move |start| lock(&self.0).slots.iter().skip(start).take(len).flatten().cloned().collect())
    }

    /// Refuses actors without a parent from now on.
    pub(super) fn close(&self) {
        lock(&self.0).is_closed = true;
    }
}

impl Tables {
    /// Whether an ancestor has ended. Only a killed one ends before its descendants, which are killed with it. They
    /// give up their names, so that its successor can spawn its own children without waiting for them.
    fn is_orphan(&self, pid: &Pid) -> bool {
        let is_running = |pid: &Pid| match pid.0.key() {
            Key::Local { id, .. } => self.slots[id as u32 as usize].as_ref() == Some(pid),
            Key::Named { .. } => true,
        };
        !std::iter::successors(Some(pid), |pid| pid.0.as_local()?.parent()).all(is_running)
    }

    fn find(&self, name: &str) -> Option<&Pid> {
        if let Some(slot) = self.names.get(name) {
            return self.slots[*slot as usize].as_ref();
        }
        let id = u64::from_str_radix(name.rsplit_once('$')?.1, 16).ok()?;
        self.slots.get(id as u32 as usize)?.as_ref().filter(|pid| pid.name() == name)
    }
}
