//! Restores an archive that arrives in pieces: `staged` through our own log, or as an `upload` to other servers.
//!
//! **Invariant:** nothing of a snapshot is visible before all of it has arrived and its checksums match.

mod staged;
mod trial;
mod upload;

use std::net::IpAddr;

use quorate_protocol::restore::RestoreOptions;
use quorate_protocol::{Caller, Refusal, RestoreError};

use self::staged::Staged;
pub use self::staged::{Import, Restored, unusable};
pub use self::trial::{failing_ca, failing_logins};
use self::upload::Upload;
use crate::node::handle::Handle;

/// A restore in progress. None of it is visible before [`Restore::finish`]. If it is dropped before that, it is
/// abandoned.
pub struct Restore(Method);

enum Method {
    Staged(Box<Staged>),
    Upload(Upload),
}

impl Restore {
    /// Starts replacing the state of a datacenter with an archive that arrives in pieces.
    pub fn begin(node: &Handle, datacenter: &str, caller: Caller, client: Option<IpAddr>) -> Result<Self, Refusal> {
        if node.is_remote(datacenter) && node.lacks_datacenter(datacenter) {
            return Err(Refusal::NoPath);
        }
        if let Ok(link) = node.0.datacenters.wan().and_then(|wan| wan.link(datacenter))
            && link.is_adapted()
        {
            return Ok(Self(Method::Upload(Upload::across(link, node.0.acl.for_remote(caller)))));
        }
        Ok(Self(match node.0.role.router().upstream() {
            Some(upstream) => Method::Upload(Upload::begin(upstream, datacenter, &caller)?),
            None => Method::Staged(Box::new(Staged::begin(node, datacenter, caller, client))),
        }))
    }

    /// Applies what the operator has chosen. Call this before the first piece. Servers of a different kind always do what
    /// the other options allow, but have no dry run.
    pub fn with_options(mut self, options: RestoreOptions) -> Result<Self, Refusal> {
        match &mut self.0 {
            Method::Staged(staged) => staged.options = options,
            Method::Upload(_) if options.is_dry_run => {
                return Err(Refusal::NeedsOwnServers("Consul's servers can't plan a restore".to_owned()));
            }
            Method::Upload(_) => {}
        }
        Ok(self)
    }

    /// Starts taking over the state of other servers.
    pub(crate) fn import(node: &Handle, import: Box<dyn Import>, client: Option<IpAddr>) -> Self {
        Self(Method::Staged(Box::new(Staged::begin(node, "", Caller::itself(), client).with_import(import))))
    }

    /// Takes the next bytes of the archive.
    pub async fn feed(&mut self, bytes: &[u8]) -> Result<(), RestoreError> {
        match &mut self.0 {
            Method::Staged(staged) => staged.feed(bytes).await,
            Method::Upload(upload) => Ok(upload.feed(bytes).await?),
        }
    }

    /// Ends the archive, and replaces the state with it. Servers of a different kind report nothing about its contents.
    pub async fn finish(&mut self) -> Result<Restored, RestoreError> {
        match &mut self.0 {
            Method::Staged(staged) => staged.finish().await,
            Method::Upload(upload) => Ok(upload.finish().await.map(|()| Restored::default())?),
        }
    }
}
