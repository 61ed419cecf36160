//! What a client agent keeps of a grant, in a directory that only its user can read.
//!
//! Each file is replaced as a whole. The key and its certificate share a file, so they always belong together. That one
//! is written last: if it exists, so do the others.

use std::io;
use std::path::{Path, PathBuf};

use quorate_base::{Disk, text_file};
use quorate_protocol::Grant;
use quorate_state::Secret;

const CERTIFICATE: &str = "agent.pem";
const ROOTS: &str = "roots.pem";
const MEMBERSHIP: &str = "cluster.json";
const CONFIGURATION: &str = "auto-config.json";
/// The most that is read of a file. The largest lists the roots of all datacenters.
const FILE_BYTES_MAX: usize = 4 << 20;

/// The directory in which a client agent keeps what the servers have issued to it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct IssuedFiles(pub PathBuf);

impl IssuedFiles {
    /// Its key and its certificate, in PEM.
    pub fn certificate(&self) -> PathBuf {
        self.0.join(CERTIFICATE)
    }

    /// The roots that were trusted when the certificate was issued, in PEM.
    pub fn roots(&self) -> PathBuf {
        self.0.join(ROOTS)
    }

    /// The configuration that came for its intro token.
    pub fn configuration(&self) -> PathBuf {
        self.0.join(CONFIGURATION)
    }

    /// What a node needs to belong to the cluster that it has joined with a token.
    pub fn membership(&self) -> PathBuf {
        self.0.join(MEMBERSHIP)
    }

    /// After `Ok`, the text survives a crash.
    pub(super) fn save_membership(&self, disk: &dyn Disk, text: &str) -> io::Result<()> {
        text_file::replace(disk, &self.0, MEMBERSHIP, text)?;
        self.0.parent().map_or(Ok(()), |parent| disk.sync_directory(parent))
    }

    /// Keeps a grant. `own` is the text of the key and the certificate. After `Ok`, all of it survives a crash.
    pub(super) fn save(&self, disk: &dyn Disk, grant: &Grant, own: &Secret) -> io::Result<()> {
        if let Some(configuration) = &grant.configuration {
            text_file::replace(disk, &self.0, CONFIGURATION, &configuration.exposed)?;
        }
        let roots: String = grant.roots.iter().map(|root| root.certificate.as_str()).collect();
        text_file::replace(disk, &self.0, ROOTS, &roots)?;
        text_file::replace(disk, &self.0, CERTIFICATE, &own.exposed)?;
        self.0.parent().map_or(Ok(()), |parent| disk.sync_directory(parent))
    }
}

/// The text of a small file; `None` if there is none.
pub(super) fn read(disk: &dyn Disk, path: &Path) -> io::Result<Option<Secret>> {
    Ok(text_file::read(disk, path, FILE_BYTES_MAX)?.map(|exposed| Secret { exposed }))
}
