//! Passes an archive to one of Consul's servers, which reads and checks it. It is not kept, so there is no retry.

use std::sync::Arc;

use bytes::Bytes;
use futures_util::FutureExt as _;
use futures_util::future::Shared;
use quorate_protocol::{BoxFuture, Caller, ConsulError, ReadError, Refusal};
use tokio::sync::mpsc;

use crate::routing::Router;
use crate::routing::link::Link;

pub(super) struct Upload {
    /// Makes progress only while it is polled. It is dropped first, so an abandoned archive never looks complete.
    outcome: Shared<BoxFuture<'static, Result<(), ConsulError>>>,
    /// `None` after the end of the archive.
    pieces: Option<mpsc::Sender<Bytes>>,
}

impl Upload {
    pub(super) fn begin(router: &Router, datacenter: &str, caller: &Caller) -> Result<Self, Refusal> {
        let (consul, (id, _)) = router.consul().zip(router.route().target()).ok_or(ReadError::NoLeader)?;
        let server = consul.server(id).ok_or(ReadError::NoLeader)?;
        let (pieces, archive) = mpsc::channel(1);
        let outcome = consul.transport.restore(&server, datacenter, caller, archive).shared();
        Ok(Self { outcome, pieces: Some(pieces) })
    }

    /// Starts an upload from one of our servers to a Consul datacenter.
    pub(super) fn across(link: Arc<Link>, caller: Caller) -> Self {
        let (pieces, archive) = mpsc::channel(1);
        Self { outcome: link.restore(caller, archive).boxed().shared(), pieces: Some(pieces) }
    }

    pub(super) async fn feed(&mut self, bytes: &[u8]) -> Result<(), Refusal> {
        let Some(pieces) = &self.pieces else { return self.finish().await };
        tokio::select! {
            biased;
            outcome = self.outcome.clone() => outcome.map_err(refusal),
            Ok(()) = pieces.send(Bytes::copy_from_slice(bytes)) => Ok(()),
        }
    }

    pub(super) async fn finish(&mut self) -> Result<(), Refusal> {
        self.pieces = None;
        self.outcome.clone().await.map_err(refusal)
    }
}

fn refusal(error: ConsulError) -> Refusal {
    match error {
        ConsulError::Refused(refusal) => refusal,
        ConsulError::NotSent(reason) => Refusal::Other(format!("the snapshot was not restored: {reason}")),
        ConsulError::Lost(reason) => Refusal::Other(format!("the snapshot may or may not be restored: {reason}")),
    }
}
