//! The places where snapshots are kept, behind one type.

use std::num::NonZeroUsize;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context as _, Result};
use futures_util::future::BoxFuture;

use crate::retention::expired;
use crate::s3::{Bucket, Objects};
use crate::snapshot::Snapshot;
use crate::{directory, in_time, offload};

/// A place for snapshots.
#[derive(Clone, Debug)]
pub enum Destination {
    /// A directory, which is created if needed.
    Directory(PathBuf),
    /// S3-compatible storage.
    Bucket(Box<Bucket>),
}

impl Destination {
    /// Stores a snapshot. It appears in full or not at all.
    pub fn store<'a>(&'a self, snapshot: &'a Snapshot) -> BoxFuture<'a, Result<()>> {
        Box::pin(in_time(async move {
            match self {
                Self::Directory(path) => {
                    let (path, snapshot) = (path.clone(), snapshot.clone());
                    offload(move || Ok(directory::store(&path, &snapshot)?)).await
                }
                Self::Bucket(bucket) => Objects::of(bucket).await?.store(snapshot).await,
            }
        }))
    }

    /// Deletes old snapshots, so that `retain` are left, including `saved`. One that can't be deleted does not keep
    /// the others; the error is the first one.
    pub fn prune<'a>(
        &'a self,
        saved: &Snapshot,
        retain: NonZeroUsize,
        interval: Duration,
    ) -> BoxFuture<'a, Result<()>> {
        let (saved, bytes) = (saved.id, saved.bytes);
        Box::pin(in_time(async move {
            let mut outcome = Ok(());
            match self {
                Self::Directory(path) => {
                    let path = path.clone();
                    let prune = move || {
                        for id in expired(&directory::list(&path, saved)?, saved, bytes, retain, interval)? {
                            outcome = outcome.and(directory::delete(&path, id).context(id.name()));
                        }
                        outcome
                    };
                    offload(prune).await
                }
                Self::Bucket(bucket) if bucket.static_name.is_some() => Ok(()),
                Self::Bucket(bucket) => {
                    let objects = Objects::of(bucket).await?;
                    let listing = objects.list(saved).await.context("can't list the bucket")?;
                    for id in expired(&listing, saved, bytes, retain, interval)? {
                        outcome = outcome.and(objects.delete(id).await.context(id.name()));
                    }
                    outcome
                }
            }
        }))
    }
}

impl std::fmt::Display for Destination {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Directory(path) => write!(f, "{}", path.display()),
            Self::Bucket(bucket) => write!(f, "s3://{}/{}", bucket.name, bucket.key("")),
        }
    }
}
