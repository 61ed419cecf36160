//! Passes an archive to a server of a different kind, which reads and checks it. It is not kept, so there is no retry.

use std::sync::Arc;

use bytes::Bytes;
use futures_util::FutureExt as _;
use futures_util::future::Shared;
use quorate_protocol::{BoxFuture, Caller, ReadError, Refusal};
use tokio::sync::mpsc;

use crate::routing::link::Link;
use crate::routing::{SendError, Upstream};

pub(super) struct Upload {
    /// Makes progress only while it is polled. It is dropped first, so an abandoned archive never looks complete.
    outcome: Shared<BoxFuture<'static, Result<(), SendError>>>,
    /// `None` after the end of the archive.
    pieces: Option<mpsc::Sender<Bytes>>,
}

impl Upload {
    pub(super) fn begin(upstream: &dyn Upstream, datacenter: &str, caller: &Caller) -> Result<Self, Refusal> {
        let (pieces, archive) = mpsc::channel(1);
        let outcome = upstream.restore(datacenter, caller, archive).ok_or(ReadError::NoLeader)?.shared();
        Ok(Self { outcome, pieces: Some(pieces) })
    }

    /// Starts an upload from one of our servers to a datacenter behind an adapter.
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

fn refusal(error: SendError) -> Refusal {
    match error {
        SendError::Refused(refusal) => refusal,
        SendError::NotSent(reason) => Refusal::Failed(format!("the snapshot was not restored: {reason}")),
        SendError::Lost(reason) => Refusal::Failed(format!("the snapshot may or may not be restored: {reason}")),
    }
}
