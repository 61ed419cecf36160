//! Where snapshots go: the storage blocks at the top, and those in `backup_destinations`.

use std::path::Path;

use quorate_backup::Destination;

use super::files::{EMPTY, Given};
use super::values::Reader;
use super::{azure, google, s3};
use crate::findings::{Finding, Findings};

/// Reads a block. It returns `None` only after an error.
type Read = fn(&mut Reader<'_>) -> Option<Destination>;

/// The blocks for object stores: how their keys start, the key that turns them on, what that names, and their reader.
const STORES: [(&str, &str, &str, Read); 3] = [
    ("aws_storage.", s3::BUCKET, "bucket", |reader| s3::bucket(reader).map(Box::new).map(Destination::S3)),
    ("azure_blob_storage.", azure::CONTAINER, "container", |reader| {
        azure::container(reader).map(Box::new).map(Destination::Azure)
    }),
    ("google_storage.", google::BUCKET, "bucket", |reader| {
        google::bucket(reader).map(Box::new).map(Destination::Google)
    }),
];

pub(super) fn all(given: &Given, findings: &mut Findings) -> Vec<Destination> {
    let mut all = destinations(&mut Reader { values: &given.values, findings });
    for (origin, values) in &given.destinations {
        let found = destinations(&mut Reader { values, findings });
        if found.is_empty() && findings.errors.is_empty() {
            findings.errors.push(Finding::about(origin, "it has no path or bucket"));
        }
        all.extend(found);
    }
    if all.is_empty() {
        all.push(Destination::Directory(".".into()));
    }
    // Consul's sample file has the working directory and all buckets, empty. Unless a different place is filled in, a
    // bucket may have gone missing, and the secrets of all tokens must not end up here instead.
    if matches!(&all[..], [Destination::Directory(path)] if path == Path::new(".")) {
        let buckets = given.empty.iter().filter(|(path, _)| STORES.iter().any(|(_, key, ..)| key == path));
        findings.errors.extend(buckets.map(|(_, origin)| Finding::about(origin, EMPTY)));
    }
    all
}

/// Every object store that the values name, or else their directory.
fn destinations(reader: &mut Reader<'_>) -> Vec<Destination> {
    let mut found = Vec::new();
    for (block, key, noun, read) in STORES {
        if reader.text(key).is_some() {
            found.extend(read(reader));
        } else {
            reader.refuse_block(block, &format!("it needs a {noun}"));
        }
    }
    if found.is_empty() {
        return Vec::from_iter(reader.text("local_storage.path").map(|path| Destination::Directory(path.into())));
    }
    reader.refuse_block(
        "local_storage.",
        "nothing is saved there beside a bucket; for both, use \"backup_destinations\"",
    );
    found
}
