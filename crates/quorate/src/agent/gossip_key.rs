//! The configured gossip key, beside the keyring in the data directory.
//!
//! The keyring wins, since `quorate keyring` changes it and leaves the configuration behind. But a key that the operator
//! has changed must not be ignored while the old one goes on working. To tell the two apart, a file beside the keyring has
//! the digest of the key that was configured at the last start.

use std::path::{Path, PathBuf};

use anyhow::Context as _;
use quorate_base::{Host, text_file};
use quorate_config::Settings;
use quorate_config::settings::Mode;
use quorate_gossip::keyring::{self, Key, Keyring};

use super::data_directory::gossip_directory;

const FILE: &str = "configured-key";

fn directory(settings: &Settings) -> Option<PathBuf> {
    let Mode::Disk(directory) = &settings.mode else { return None };
    Some(gossip_directory(directory))
}

/// The gossip keys in the data directory. If there are any, they are used instead of the configured one.
pub(super) fn kept(settings: &Settings) -> anyhow::Result<Option<Keyring>> {
    let Some(directory) = directory(settings).filter(|_| settings.gossip.keeps_keys) else { return Ok(None) };
    Keyring::load(&*Host::real().disk, &directory).with_context(|| directory.join(keyring::FILE).display().to_string())
}

/// Whether a key was configured at the last start.
pub(super) fn was_configured(settings: &Settings) -> anyhow::Result<bool> {
    let before = directory(settings).map(|directory| recorded(&directory)).transpose()?;
    Ok(before.flatten().is_some_and(|before| before != digest(None)))
}

/// Refuses a configured key that is new, and would not be used. Returns a warning if it may be new.
pub(super) fn check(settings: &Settings) -> anyhow::Result<Option<String>> {
    let (Some(kept), Some(key), Some(directory)) = (kept(settings)?, &settings.gossip.key, directory(settings)) else {
        return Ok(None);
    };
    let file = directory.join(keyring::FILE);
    let file = file.display();
    match recorded(&directory)? {
        _ if kept.keys().contains(key) => Ok(None),
        None => Ok(Some(format!("the configured gossip key is ignored, because {file} has different ones"))),
        Some(before) if before == digest(Some(key)) => Ok(None),
        Some(_) => anyhow::bail!(
            "encrypt has changed, but {file} has the old keys; change the key in the running cluster with `quorate \
             keyring`, or delete that file and wan/{} beside it to use only the new key",
            keyring::FILE
        ),
    }
}

/// Notes which key is configured, for the next start.
pub(super) fn record(settings: &Settings, host: &Host) -> anyhow::Result<()> {
    let Some(directory) = directory(settings) else { return Ok(()) };
    let digest = digest(settings.gossip.key.as_ref());
    let is_current = match recorded(&directory)? {
        Some(before) => before == digest,
        None => settings.gossip.key.is_none() && kept(settings)?.is_none(),
    };
    if is_current {
        return Ok(());
    }
    text_file::replace(&*host.disk, &directory, FILE, &digest)
        .with_context(|| directory.join(FILE).display().to_string())
}

fn recorded(directory: &Path) -> anyhow::Result<Option<String>> {
    let file = directory.join(FILE);
    text_file::read(&*Host::real().disk, &file, 128).with_context(|| file.display().to_string())
}

fn digest(key: Option<&Key>) -> String {
    quorate_base::hex(ring::digest::digest(&ring::digest::SHA256, key.map_or(&[], Key::as_bytes)).as_ref()) + "\n"
}
