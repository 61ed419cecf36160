//! Numbers the signals of a session, so that each takes effect once and in order, across connections.

use std::collections::VecDeque;

use crate::remote::packet::Signal;
use crate::remote::wire::{Frame, WireError};

/// How many signals may be unacknowledged. It is enough to fire every watch at once. One more ends the session.
const UNACKNOWLEDGED_MAX: usize = 1 << 21;

/// Both directions of a session's signals. The first signal has the number 1.
#[derive(Default)]
pub(super) struct Signals {
    unacknowledged: VecDeque<Signal>,
    /// The number of the last signal that the peer has acknowledged.
    acknowledged: u64,
    /// The number of the last signal written to the present connection.
    written: u64,
    /// The number of the last signal written to any connection.
    ever_written: u64,
    /// The number of the last signal from the peer that has taken effect.
    received: u64,
    has_overflowed: bool,
}

impl Signals {
    /// Gives the signal back if there is no room. The session must then end.
    pub(super) fn push(&mut self, signal: Signal) -> Result<(), Signal> {
        if self.unacknowledged.len() == UNACKNOWLEDGED_MAX {
            self.has_overflowed = true;
            return Err(signal);
        }
        self.unacknowledged.push_back(signal);
        Ok(())
    }

    pub(super) fn has_overflowed(&self) -> bool {
        self.has_overflowed
    }

    pub(super) fn is_empty(&self) -> bool {
        self.unacknowledged.is_empty()
    }

    pub(super) fn has_unwritten(&self) -> bool {
        self.written - self.acknowledged < self.unacknowledged.len() as u64
    }

    /// The next frame for the present connection.
    pub(super) fn next_frame(&mut self) -> Option<Frame> {
        let signal = self.unacknowledged.get((self.written - self.acknowledged) as usize)?.clone();
        self.written += 1;
        self.ever_written = self.ever_written.max(self.written);
        Some(Frame::Signal { number: self.written, signal })
    }

    pub(super) fn acknowledge(&mut self, number: u64) -> Result<(), WireError> {
        if !(self.acknowledged..=self.ever_written).contains(&number) {
            return Err(WireError::Violation("it acknowledged a signal out of turn"));
        }
        self.unacknowledged.drain(..(number - self.acknowledged) as usize);
        (self.acknowledged, self.written) = (number, self.written.max(number));
        Ok(())
    }

    /// Whether the peer's signal with this number is new.
    pub(super) fn receive(&mut self, number: u64) -> Result<bool, WireError> {
        if number > self.received + 1 {
            return Err(WireError::Violation("it skipped a signal"));
        }
        let is_new = number > self.received;
        self.received = self.received.max(number);
        Ok(is_new)
    }

    pub(super) fn received(&self) -> u64 {
        self.received
    }

    /// The connection has ended. The next one starts with the first signal that is not acknowledged.
    pub(super) fn rewind(&mut self) {
        self.written = self.acknowledged;
    }

    /// Starts a new session, and returns the signals that are dropped. Requests that were never written are kept:
    /// they were made while the peer was away, and may well be meant for the new process.
    pub(super) fn renew(&mut self) -> Vec<Signal> {
        let unwritten = self.unacknowledged.split_off((self.ever_written - self.acknowledged) as usize);
        let (answers, requests): (Vec<_>, Vec<_>) =
            unwritten.into_iter().partition(|signal| matches!(signal, Signal::Terminated { .. }));
        let mut dropped = self.clear();
        dropped.extend(answers);
        self.unacknowledged = requests.into();
        dropped
    }

    /// Ends the session, and returns the signals that are dropped.
    pub(super) fn clear(&mut self) -> Vec<Signal> {
        std::mem::take(self).unacknowledged.into()
    }

    /// The watches that the peer has yet to confirm.
    pub(super) fn watches(&self) -> impl Iterator<Item = u64> {
        self.unacknowledged.iter().filter_map(|signal| match signal {
            Signal::Watch { watch, .. } => Some(*watch),
            _ => None,
        })
    }
}
