//! Whom a message was for.

use std::sync::Arc;

use crate::pid::Pid;
use crate::system::System;

/// What an address leads to, with its message type erased.
pub(crate) trait Recipient: Send + Sync {
    fn system(&self) -> &System;
    fn into_pid(self: Arc<Self>) -> Pid;
    fn message_type_name(&self) -> &'static str;
    /// Whether it is a local actor on a runtime with one thread.
    fn is_on_only_thread(&self) -> bool;
}
