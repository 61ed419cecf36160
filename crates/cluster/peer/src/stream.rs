//! Calls whose request or answer is a stream.

use std::sync::Arc;

use bytes::Bytes;
use tokio::sync::Notify;
use tokio::time::{Instant, timeout_at};

use crate::error::{CallError, Outcome};
use crate::machine::{Push, Read};

/// The end of a connection that a stream belongs to.
pub(crate) trait StreamEnd: Send + Sync {
    /// Sends a chunk.
    fn push(&self, call: u64, chunk: &Bytes) -> Result<Push, CallError>;
    /// Ends what is being sent.
    fn finish(&self, call: u64);
    /// Reads what has arrived.
    fn read(&self, call: u64) -> Result<Read, CallError>;
    /// Nobody uses the stream any more.
    fn abandon(&self, call: u64);
}

/// A call whose request and answer are sent in chunks, for content that is too long for a message or does not exist as
/// a whole. Usually one of the two is a stream and the other is short or empty.
///
/// A slow reader slows down only its sender. At most 256 KiB wait to be read. If the caller drops this before the
/// answer has ended, the call is cancelled.
pub struct CallStream {
    end: Arc<dyn StreamEnd>,
    call: u64,
    deadline: Instant,
    /// Notified when there is something to read, or room to send.
    progress: Arc<Notify>,
}

impl CallStream {
    pub(crate) fn new(end: Arc<dyn StreamEnd>, call: u64, deadline: Instant, progress: Arc<Notify>) -> Self {
        Self { end, call, deadline, progress }
    }

    /// Sends a chunk, once the previous one was sent. It stays in memory until then, so long content should come in
    /// chunks of some 100 KB. If the other side has ended the call already, the chunk is dropped: nobody would read it,
    /// and [`Self::next`] says how the call ended.
    pub async fn send(&mut self, chunk: Bytes) -> Result<(), CallError> {
        loop {
            match self.end.push(self.call, &chunk)? {
                Push::Taken | Push::Over => return Ok(()),
                Push::Full => self.progress().await?,
            }
        }
    }

    /// Ends what this side sends. The answering side needn't call it: its part ends when the handler returns.
    pub fn finish(&mut self) {
        self.end.finish(self.call);
    }

    /// What has arrived since the last call, in chunks of any length; `None` at the end. Only then is it complete.
    pub async fn next(&mut self) -> Result<Option<Bytes>, CallError> {
        loop {
            match self.end.read(self.call)? {
                Read::Bytes(bytes) => return Ok(Some(bytes)),
                Read::End => return Ok(None),
                Read::Nothing => self.progress().await?,
                Read::Over => {
                    let reason = "the call is over".to_owned();
                    return Err(CallError::Lost { reason, outcome: Outcome::Unknown });
                }
            }
        }
    }

    /// Waits until there may be more to read, or room to send.
    async fn progress(&self) -> Result<(), CallError> {
        let progress = timeout_at(self.deadline, self.progress.notified()).await;
        progress.map_err(|_| CallError::TimedOut { outcome: Outcome::Unknown })
    }
}

impl Drop for CallStream {
    fn drop(&mut self) {
        self.end.abandon(self.call);
    }
}
