//! Certificates and keys in files, and those of the machine.

use std::fmt::Display;
use std::path::{Path, PathBuf};

use rustls::pki_types::CertificateDer;

use crate::chain::Roots;
use crate::own::{MISMATCH_REMEDY, OwnCertificate, check_key_of};
use crate::pem;
use crate::refusal::Unusable;

/// How many levels of subdirectories are searched for CAs.
const DEPTH_MAX: usize = 8;

/// Why TLS can't be used: a file and what is wrong with it.
#[derive(Debug, thiserror::Error)]
#[error("{}: {problem}", .file.display())]
pub struct FileError {
    file: PathBuf,
    problem: String,
}

impl FileError {
    /// A problem with this file.
    pub fn new(file: &Path, problem: impl Display) -> Self {
        Self { file: file.to_owned(), problem: problem.to_string() }
    }

    pub fn file(&self) -> &Path {
        &self.file
    }
}

fn read<T>(file: &Path, parse: fn(&[u8]) -> Result<T, Unusable>) -> Result<T, FileError> {
    let bytes = std::fs::read(file).map_err(|error| FileError::new(file, error))?;
    parse(&bytes).map_err(|error| FileError::new(file, error))
}

/// Reads a certificate with its intermediates, and its key. Makes sure that they belong together.
pub fn own_certificate(certificate_file: &Path, key_file: &Path) -> Result<OwnCertificate, FileError> {
    let chain = read(certificate_file, pem::certificates)?;
    let has_usable_key = check_key_of(&chain[0]);
    OwnCertificate::new(chain, &read(key_file, pem::private_key)?).map_err(|error| match has_usable_key {
        _ if error != Unusable::mismatch() => FileError::new(key_file, error),
        Err(refusal) => FileError::new(certificate_file, Unusable::from(refusal)),
        Ok(()) => {
            let cause = format!("it is not the key of the certificate in {}", certificate_file.display());
            FileError::new(key_file, Unusable::new(cause, MISMATCH_REMEDY))
        }
    })
}

/// Reads the certificates of CAs: those in a file, and those in a directory and below it.
pub fn roots(file: Option<&Path>, directory: Option<&Path>) -> Result<Roots, FileError> {
    let mut roots = Roots::default();
    if let Some(directory) = directory {
        roots.extend(of_directory(directory, 0)?);
        if roots.is_empty() && file.is_none() {
            return Err(FileError::new(directory, "there are no files in it; put the certificates of the CAs there"));
        }
    }
    if let Some(file) = file {
        roots.extend(read(file, pem::certificates)?);
    }
    Ok(roots)
}

/// Each file of the directory itself must have a certificate. Subdirectories may have other things too, as those of
/// `/etc/ssl/certs` do. Links to directories are not followed.
fn of_directory(directory: &Path, depth: usize) -> Result<Vec<CertificateDer<'static>>, FileError> {
    let entries = std::fs::read_dir(directory).and_then(Iterator::collect::<Result<Vec<_>, _>>);
    let mut paths: Vec<_> =
        entries.map_err(|error| FileError::new(directory, error))?.iter().map(|entry| entry.path()).collect();
    paths.sort();
    let mut found = Vec::new();
    for path in paths {
        if path.is_file() {
            match read(&path, pem::certificates) {
                Ok(certificates) => found.extend(certificates),
                Err(error) if depth == 0 => return Err(error),
                Err(_) => {}
            }
        } else if path.is_dir() && !path.is_symlink() && depth < DEPTH_MAX {
            found.extend(of_directory(&path, depth + 1).unwrap_or_default());
        }
    }
    Ok(found)
}

/// The CAs that the machine trusts, and why some could not be read. This reads hundreds of files.
pub fn machine_roots() -> (Roots, Vec<String>) {
    let found = rustls_native_certs::load_native_certs();
    (found.certs.into_iter().collect(), found.errors.iter().map(ToString::to_string).collect())
}
