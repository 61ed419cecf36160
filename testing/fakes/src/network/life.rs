//! One life of a machine, from its start to its crash.

use std::io;
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use tokio::sync::watch;

/// What a socket knows about its machine. Sockets outlive the crash until their tasks are dropped.
#[derive(Clone)]
pub(super) struct Life {
    pub(super) address: IpAddr,
    powered: Arc<AtomicBool>,
    /// Closes at the crash.
    crash: watch::Receiver<()>,
}

impl Life {
    /// A life that ends when the sender is dropped.
    pub(super) fn new(address: IpAddr, powered: Arc<AtomicBool>) -> (Self, watch::Sender<()>) {
        let (sender, crash) = watch::channel(());
        (Self { address, powered, crash }, sender)
    }

    /// Whether the machine has power and has not crashed.
    pub(super) fn is_on(&self) -> bool {
        self.powered.load(Ordering::Acquire) && self.crash.has_changed().is_ok()
    }

    /// An error unless the machine [is on](Self::is_on).
    pub(super) fn check(&self) -> io::Result<()> {
        if self.is_on() { Ok(()) } else { Err(no_power()) }
    }

    /// Waits for the crash.
    pub(super) async fn crashed(mut self) {
        // Nothing is ever sent, so this returns when the channel closes.
        let _ = self.crash.changed().await;
    }
}

/// The error of every socket whose machine is off.
pub(super) fn no_power() -> io::Error {
    io::Error::other("the power is off")
}
