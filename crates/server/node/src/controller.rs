//! The seam for the failover controller, which lives above this crate.

use std::sync::Arc;

use bytes::Bytes;
use quorate_consensus::BoxFuture;

/// What answers the messages that servers send with [`Handle::ask_controller`](crate::Handle::ask_controller). The node
/// doesn't look into messages or answers.
pub trait Controller: Send + Sync + 'static {
    /// Answers a message. This is called only while this server leads. The future runs on the thread of consensus, so
    /// it must not compute for long. It is dropped if the sender gives up, and after five seconds.
    fn answer(self: Arc<Self>, message: Bytes) -> BoxFuture<'static, Bytes>;
}
