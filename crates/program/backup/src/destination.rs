//! The places where snapshots are kept, behind one type.

use std::num::NonZeroUsize;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context as _, Result};
use futures_util::future::BoxFuture;

use crate::object_store::{ObjectStore, list};
use crate::retention::expired;
use crate::snapshot::Snapshot;
use crate::{azure, directory, google, in_time, offload, s3};

/// A place for snapshots.
#[derive(Clone, Debug, derive_more::Display)]
pub enum Destination {
    /// A directory, which is created if needed.
    #[display("{}", _0.display())]
    Directory(PathBuf),
    /// S3-compatible storage.
    #[display("s3://{}/{}", _0.name, _0.key(""))]
    S3(Box<s3::Bucket>),
    /// Azure Blob Storage.
    #[display("{_0}/")]
    Azure(Box<azure::Container>),
    /// Google Cloud Storage.
    #[display("gs://{}/", _0.name)]
    Google(Box<google::Bucket>),
}

/// A destination that is ready for use.
enum Opened<'a> {
    Directory(PathBuf),
    Store(Box<dyn ObjectStore + 'a>),
}

impl Destination {
    /// Stores a snapshot. It appears in full or not at all.
    pub fn store<'a>(&'a self, snapshot: &'a Snapshot) -> BoxFuture<'a, Result<()>> {
        Box::pin(in_time(async move {
            match self.open().await? {
                Opened::Directory(path) => {
                    let snapshot = snapshot.clone();
                    offload(move || Ok(directory::store(&path, &snapshot)?)).await
                }
                Opened::Store(store) => store.store(snapshot).await,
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
        let bytes = saved.bytes;
        let saved = saved.id;
        Box::pin(in_time(async move {
            if matches!(self, Self::S3(bucket) if bucket.static_name.is_some()) {
                return Ok(());
            }
            let mut outcome = Ok(());
            match self.open().await? {
                Opened::Directory(path) => {
                    let prune = move || {
                        for id in expired(&directory::list(&path, saved)?, saved, bytes, retain, interval)? {
                            outcome = outcome.and(directory::delete(&path, id).context(id.name()));
                        }
                        outcome
                    };
                    offload(prune).await
                }
                Opened::Store(store) => {
                    let listing = list(&*store, saved).await.context("can't list the bucket")?;
                    for id in expired(&listing, saved, bytes, retain, interval)? {
                        outcome = outcome.and(store.delete(id).await.context(id.name()));
                    }
                    outcome
                }
            }
        }))
    }

    /// Looks up the credentials anew, because temporary ones expire between snapshots.
    async fn open(&self) -> Result<Opened<'_>> {
        Ok(match self {
            Self::Directory(path) => Opened::Directory(path.clone()),
            Self::S3(bucket) => Opened::Store(Box::new(s3::Objects::of(bucket).await?)),
            Self::Azure(container) => Opened::Store(Box::new(azure::Blobs::of(container).await?)),
            Self::Google(bucket) => Opened::Store(Box::new(google::Objects::of(bucket).await?)),
        })
    }
}
