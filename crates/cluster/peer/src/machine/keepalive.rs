//! Whether the answering side is still alive, and whether the connection is still needed.
//!
//! When nothing has arrived for half of the longest silence that is allowed, the caller sends a ping. If nothing
//! arrives during the other half either, the connection is dropped. On a busy connection there are no pings.

use std::time::Duration;

use super::{Ended, IDLE_MAX};

/// The caller's timer.
#[derive(Debug)]
pub(super) struct Keepalive {
    /// When something last arrived, a ping became due, or the connection became needed: whichever was last.
    since: Duration,
    /// Whether nothing has arrived since the last ping.
    is_asked: bool,
    /// Whether to send a ping.
    pub(super) ping_is_due: bool,
}

impl Keepalive {
    pub(super) fn new(now: Duration) -> Self {
        Self { since: now, is_asked: false, ping_is_due: false }
    }

    /// When [`Self::check`] has something to do. `silence` is the longest that is allowed, or `None` if the connection
    /// isn't needed.
    pub(super) fn next(&self, silence: Option<Duration>) -> Duration {
        self.since + silence.map_or(IDLE_MAX, |silence| silence / 2)
    }

    /// Something arrived, or the connection is needed from now on.
    pub(super) fn restart(&mut self, now: Duration) {
        self.since = now;
        self.is_asked = false;
    }

    /// Pings the peer, times it out, or detects that the connection is idle.
    ///
    /// Must be called after everything that has arrived was read: this node may have stalled itself.
    pub(super) fn check(&mut self, now: Duration, silence: Option<Duration>) -> Result<(), Ended> {
        if now < self.next(silence) {
            return Ok(());
        }
        match silence {
            None => Err(Ended::Idle),
            Some(_) if self.is_asked => Err(Ended::Silent),
            Some(_) => {
                (self.since, self.is_asked, self.ping_is_due) = (now, true, true);
                Ok(())
            }
        }
    }
}
