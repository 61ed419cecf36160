//! The `Delivery` of a packet that waits for room in an outbox.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use tokio::sync::oneshot;

use super::Peer;
use crate::delivery::Wait;
use crate::remote::Remote;
use crate::remote::name::Name;
use crate::{SendError, lock};

/// The packet's place among the waiters. Dropping it takes the packet back, unless it has been queued.
pub(super) struct Ticket {
    pub(super) remote: Remote,
    pub(super) peer: Arc<Peer>,
    pub(super) number: u64,
    pub(super) target: Name,
    /// Closed without a value if the outbox is flushed.
    pub(super) admission: oneshot::Receiver<()>,
}

impl Ticket {
    fn withdraw(&self, reason: SendError) -> Option<SendError> {
        let packet = lock(&self.peer.shared).outbox.withdraw(self.number, &self.target)?;
        Some(self.remote.refuse_for(&self.peer.node, packet, reason))
    }
}

impl Future for Ticket {
    type Output = Result<(), SendError>;

    fn poll(mut self: Pin<&mut Self>, task: &mut Context<'_>) -> Poll<Self::Output> {
        Pin::new(&mut self.admission).poll(task).map_err(|_| SendError::Unreachable)
    }
}

impl Wait for Ticket {
    fn give_up(mut self: Pin<&mut Self>, reason: SendError) -> Result<(), SendError> {
        // Withdrawing comes first. After it, the packet is in or out for good.
        match self.withdraw(reason) {
            Some(error) => Err(error),
            None => self.admission.try_recv().map_err(|_| SendError::Unreachable),
        }
    }
}

impl Drop for Ticket {
    fn drop(&mut self) {
        self.withdraw(SendError::Full);
    }
}
