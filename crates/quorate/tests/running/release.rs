//! The files that the binary of an earlier release wrote.

use std::fs::File;
use std::path::{Path, PathBuf};

pub(crate) fn file(commit: &str, name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("fixtures/releases").join(commit).join(name)
}

/// Puts its data directory into this directory, as `data`.
pub(crate) fn unpack(commit: &str, directory: &Path) {
    let packed = File::open(file(commit, "data.tar.gz")).unwrap();
    tar::Archive::new(flate2::read::GzDecoder::new(packed)).unpack(directory).unwrap();
}
