//! This member's keys, and pool-wide key rotation.
//!
//! A key is replaced in three steps, which the owner takes one by one: install the new one everywhere, make it the
//! primary one everywhere, remove the old one. After each step, [`KeyReport`] says which members it did not reach.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};

use quorate_base::Host;
use quorate_base::panics::OrAbort as _;
use tokio::sync::Mutex as Turn;

use super::settings::{Settings, StartError};
use crate::keyring::{FILE, Key, Keyring, KeyringError};
use crate::wire::message::Name;
use crate::wire::serf::{KeyAnswer, Question};

#[derive(Debug, thiserror::Error)]
enum KeyChangeError {
    #[error("the query has no key")]
    NoKey,
    #[error(transparent)]
    Keyring(#[from] KeyringError),
    #[error("the keys can't be saved: {0}")]
    Save(io::Error),
}

/// This member's keys, and where they are kept.
pub(super) struct Keys {
    current: Mutex<Arc<Keyring>>,
    directory: Option<PathBuf>,
    /// See [`Settings::managed_keys`].
    is_managed: bool,
    /// Changes happen one after the other.
    turn: Turn<()>,
}

impl Keys {
    /// Loads the keys that were kept. If there are none, it starts with those in the settings.
    pub(super) fn load(host: &Host, settings: &Settings) -> Result<Self, StartError> {
        let is_managed = settings.managed_keys.is_some();
        let directory = settings.directory.clone().filter(|_| settings.keeps_keys && !is_managed);
        let first = Keyring::of(settings.key.iter().flat_map(|key| [key].into_iter().chain(&settings.other_keys)));
        let keyring = match &directory {
            Some(directory) => load_or_create(host, directory, first)
                .map_err(|error| StartError::Keys { file: directory.join(FILE), error })?,
            None => settings.managed_keys.clone().unwrap_or(first),
        };
        Ok(Self { current: Mutex::new(Arc::new(keyring)), directory, is_managed, turn: Turn::default() })
    }

    pub(super) fn current(&self) -> Arc<Keyring> {
        self.current.lock().or_abort().clone()
    }

    pub(super) fn replace(&self, keyring: Keyring) {
        *self.current.lock().or_abort() = Arc::new(keyring);
    }

    /// Does what a member asks for.
    pub(super) async fn answer(&self, host: &Host, question: Question, key: Option<Key>) -> KeyAnswer {
        // A node that was removed still has the old key, and must not learn the new one.
        if self.is_managed {
            let message = "the servers manage the gossip key; use quorate cluster rotate".to_owned();
            return KeyAnswer { message, ..KeyAnswer::default() };
        }
        if self.current().is_empty() {
            let message = "this member does not encrypt gossip; start it with a key first".to_owned();
            return KeyAnswer { message, ..KeyAnswer::default() };
        }
        let changed = match (question, key) {
            (Question::InstallKey, Some(key)) => self.change(host, key, Keyring::install).await,
            (Question::UseKey, Some(key)) => self.change(host, key, |keys, key| keys.make_primary(&key)).await,
            (Question::RemoveKey, Some(key)) => self.change(host, key, |keys, key| keys.remove(&key)).await,
            (Question::ListKeys, _) => return KeyAnswer::listing(&self.current()),
            _ => Err(KeyChangeError::NoKey),
        };
        let message = changed.as_ref().err().map(ToString::to_string).unwrap_or_default();
        KeyAnswer { is_done: changed.is_ok(), message, ..KeyAnswer::default() }
    }

    /// Changes the keys. If they can't be saved, the old ones stay.
    async fn change(
        &self,
        host: &Host,
        key: Key,
        change: fn(&mut Keyring, Key) -> Result<(), KeyringError>,
    ) -> Result<(), KeyChangeError> {
        let _turn = self.turn.lock().await;
        let mut keyring = Keyring::clone(&self.current());
        change(&mut keyring, key)?;
        let keyring = Arc::new(keyring);
        if let Some(directory) = self.directory.clone() {
            let disk = host.disk.clone();
            let saved = keyring.clone();
            let saving = host.offload(move || saved.save(&*disk, &directory)).await;
            let ending = || Err(io::Error::other("this member is stopping"));
            saving.unwrap_or_else(ending).map_err(KeyChangeError::Save)?;
        }
        *self.current.lock().or_abort() = keyring;
        Ok(())
    }
}

fn load_or_create(host: &Host, directory: &Path, first: Keyring) -> io::Result<Keyring> {
    if let Some(keyring) = Keyring::load(&*host.disk, directory)? {
        return Ok(keyring);
    }
    if !first.is_empty() {
        first.save(&*host.disk, directory)?;
    }
    Ok(first)
}

/// The members' responses to a request to list or change keys.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct KeyReport {
    /// How many members were asked: all that are present.
    pub members: usize,
    /// How many have answered.
    pub answers: usize,
    /// What went wrong, by member. If this is empty, all succeeded.
    pub failures: BTreeMap<Name, String>,
    /// Messages from members that succeeded.
    pub remarks: BTreeMap<Name, String>,
    /// How many members have each key, by the key in base64. Only if they were asked for their keys.
    pub keys: BTreeMap<String, usize>,
    /// How many members have each key as their primary key. Only if they were asked for their keys.
    pub primary_keys: BTreeMap<String, usize>,
}

impl KeyReport {
    /// Counts a member's answer.
    pub(super) fn add(&mut self, from: Name, payload: &[u8]) {
        self.answers += 1;
        let answer = match KeyAnswer::decode(payload) {
            Ok(answer) => answer,
            Err(error) => return drop(self.failures.insert(from, format!("its answer can't be read: {error}"))),
        };
        if !answer.is_done {
            self.failures.insert(from, answer.message);
        } else if !answer.message.is_empty() {
            self.remarks.insert(from, answer.message);
        }
        for key in &answer.keys {
            *self.keys.entry(key.to_base64()).or_default() += 1;
        }
        if let Some(primary) = &answer.primary {
            *self.primary_keys.entry(primary.to_base64()).or_default() += 1;
        }
    }

    /// Records the members that did not answer in time.
    pub(super) fn add_silent(&mut self, silent: BTreeSet<Name>) {
        let failure = |node| (node, "it did not answer in time".to_owned());
        self.failures.extend(silent.into_iter().map(failure));
    }
}
