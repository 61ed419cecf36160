//! Copies registrations between the files of a Consul agent and ours, while neither agent runs.
//!
//! Consul has a JSON file for each service, check and report of a TTL check, named by a hash of its id. [`decode`] and
//! [`encode`] convert one file. A copy replaces all that its target had, and must be repeated if it is interrupted.

mod decode;
mod encode;
mod json;
pub mod stand_in;

use std::collections::BTreeMap;
use std::fmt::Display;
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use md5::{Digest as _, Md5};
use quorate_base::{Host, OpenMode, hex};

pub use self::decode::decode;
pub use self::encode::{Defined, encode};
use super::{DAMAGED, Record, UNFINISHED, Unusable, file_name, read, sha256};
use crate::definition::{Check, CheckDefinition};
use crate::machine::StoreKey;

const SERVICES: &str = "services";
const CHECKS: &str = "checks";
const STATES: &str = "checks/state";

/// The field of a stand-in's file that holds the original file.
const ORIGINAL: &str = "QuorateOriginal";

/// The lengths of Consul's file names: up to 1.10, and since.
const MD5_DIGITS: usize = 32;
const SHA256_DIGITS: usize = 64;

/// The node has no agent during a copy. Syncing this many files at once takes a third of the time.
const SYNCS_AT_ONCE: usize = 16;

/// The contents of files, by name.
type Files = BTreeMap<String, Vec<u8>>;

/// All that clients have registered with an agent.
#[derive(Default)]
pub struct Registrations {
    records: BTreeMap<StoreKey, Record>,
    /// What the operator should know about copying them.
    pub warnings: Vec<String>,
}

impl Registrations {
    /// Reads Consul's data directory. Damaged files are skipped, as Consul skips them. One that is intact but can't be
    /// used is an error: without its check, a failing service would look healthy.
    pub fn read_consul(host: &Host, directory: &Path) -> io::Result<Self> {
        let mut found = Self::default();
        for path in consul_files(host, directory)? {
            match read(host, &path) {
                // `validate` reads while Consul is running.
                Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                bytes => found.add(&path, decode(&bytes.map_err(at(&path))?))?,
            }
        }
        for check in decode::default_checks(&found.records) {
            found.records.entry(check.key()).or_insert(check);
        }
        Ok(found)
    }

    /// Reads our agent's directory, by the same rules.
    pub fn read_own(host: &Host, directory: &Path) -> io::Result<Self> {
        let mut found = Self::default();
        for path in list(host, directory, is_own_name)? {
            let record = Record::decode(&read(host, &path).map_err(at(&path))?);
            found.add(&path, record.map(|record| vec![record]))?;
        }
        found.warnings.extend(found.records.values().flat_map(encode::warnings));
        Ok(found)
    }

    fn add(&mut self, path: &Path, records: Result<Vec<Record>, Unusable>) -> io::Result<()> {
        match records {
            Ok(records) => self.records.extend(records.into_iter().map(|record| (record.key(), record))),
            Err(reason @ Unusable::Damaged(_)) => self.warnings.push(format!("skipping {}: {reason}", path.display())),
            Err(reason) => return Err(refusal(path, &reason)),
        }
        Ok(())
    }

    /// How many services there are.
    pub fn services(&self) -> usize {
        self.records.keys().filter(|key| matches!(key, StoreKey::Service(_))).count()
    }

    /// How many checks there are, including maintenance modes.
    pub fn checks(&self) -> usize {
        self.records.keys().filter(|key| matches!(key, StoreKey::Check(_))).count()
    }

    /// The valid checks.
    pub fn check_definitions(&self) -> impl Iterator<Item = CheckDefinition> {
        self.records.values().filter_map(|record| {
            let Record::Check { definition, .. } = record else { return None };
            CheckDefinition::of_stored((**definition).clone()).ok()
        })
    }

    /// The ids of the checks that Consul will start as critical, whatever its files say.
    pub fn reset_by_consul(&self) -> impl Iterator<Item = String> {
        self.check_definitions().filter(|it| !matches!(it.check, Check::Ttl(_))).map(|it| it.id)
    }

    /// Makes them the only registrations in our agent's directory.
    pub fn write_own(&self, host: &Host, directory: &Path) -> io::Result<()> {
        let files = self.records.iter().map(|(key, record)| (file_name(key), record.encode()));
        replace_all(host, directory, &files.collect(), is_own_name)
    }

    /// Makes them the only registrations in Consul's data directory.
    pub fn write_consul(&self, host: &Host, directory: &Path, defined: &Defined) -> io::Result<()> {
        // An old Consul would never remove a file with a new name, while a new one renames old files.
        let is_new = |path: &PathBuf| path.file_name().is_some_and(|name| name.len() == SHA256_DIGITS);
        let hash = if consul_files(host, directory)?.iter().any(is_new) { sha256 } else { md5 };
        let mut services = Files::new();
        let mut checks = Files::new();
        let mut states = Files::new();
        for (key, record) in &self.records {
            let (files, id) = match key {
                StoreKey::Service(id) | StoreKey::Proxy(id) => (&mut services, id),
                StoreKey::Check(id) => (&mut checks, id),
                StoreKey::State(id) => (&mut states, id),
            };
            files.extend(encode(record, defined, &self.records).map(|bytes| (hash(id), bytes)));
        }
        for (part, files) in [(STATES, states), (CHECKS, checks), (SERVICES, services)] {
            replace_all(host, &directory.join(part), &files, is_consul_name)?;
        }
        host.disk.sync_directory(directory)
    }
}

/// The TTL, if this is a valid check with one.
fn ttl_of(record: &Record) -> Option<Duration> {
    let Record::Check { definition, .. } = record else { return None };
    let Check::Ttl(ttl) = CheckDefinition::of_stored((**definition).clone()).ok()?.check else { return None };
    Some(ttl)
}

fn md5(id: &str) -> String {
    hex(&Md5::digest(id))
}

fn is_consul_name(name: &str) -> bool {
    matches!(name.len(), MD5_DIGITS | SHA256_DIGITS) && name.bytes().all(|byte| byte.is_ascii_hexdigit())
}

fn is_own_name(name: &str) -> bool {
    !name.ends_with(UNFINISHED) && !name.ends_with(DAMAGED)
}

/// Old names come first, so that a new file with the same id wins.
fn consul_files(host: &Host, directory: &Path) -> io::Result<Vec<PathBuf>> {
    let mut paths = Vec::new();
    for part in [SERVICES, CHECKS, STATES] {
        paths.extend(list(host, &directory.join(part), is_consul_name)?);
    }
    paths.sort_by_key(|path| path.as_os_str().len());
    Ok(paths)
}

fn list(host: &Host, directory: &Path, is_wanted: impl Fn(&str) -> bool) -> io::Result<Vec<PathBuf>> {
    let names = match host.disk.list(directory) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Vec::new(),
        names => names.map_err(at(directory))?,
    };
    Ok(names.iter().filter(|name| is_wanted(name)).map(|name| directory.join(name)).collect())
}

fn replace_all(host: &Host, directory: &Path, files: &Files, is_replaced: fn(&str) -> bool) -> io::Result<()> {
    let disk = &host.disk;
    disk.create_directory(directory).map_err(at(directory))?;
    for (name, bytes) in files {
        let path = directory.join(name);
        disk.open(&path, OpenMode::Replace).and_then(|file| file.write_at(bytes, 0)).map_err(at(&path))?;
    }
    sync_all(host, &files.keys().map(|name| directory.join(name)).collect::<Vec<_>>())?;
    for path in list(host, directory, |name| is_replaced(name) && !files.contains_key(name))? {
        disk.remove(&path).map_err(at(&path))?;
    }
    disk.sync_directory(directory).map_err(at(directory))
}

fn sync_all(host: &Host, paths: &[PathBuf]) -> io::Result<()> {
    let sync = |path: &PathBuf| host.disk.open(path, OpenMode::Edit).and_then(|file| file.sync()).map_err(at(path));
    std::thread::scope(|scope| {
        let shares = paths.chunks(paths.len() / SYNCS_AT_ONCE + 1);
        let threads: Vec<_> = shares.map(|share| scope.spawn(move || share.iter().try_for_each(sync))).collect();
        threads
            .into_iter()
            .try_for_each(|thread| thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)))
    })
}

/// Adds the path to an error.
fn at(path: &Path) -> impl FnOnce(io::Error) -> io::Error {
    move |error| io::Error::new(error.kind(), format!("{}: {error}", path.display()))
}

fn refusal(path: &Path, reason: &dyn Display) -> io::Error {
    let text = format!("{}: {reason}; to continue without this registration, remove the file", path.display());
    io::Error::new(io::ErrorKind::InvalidData, text)
}
