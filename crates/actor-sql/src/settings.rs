//! What the drivers and the pool need to know to connect.

use std::time::Duration;

#[derive(Clone)]
pub(super) struct Settings {
    pub(super) url: String,
    pub(super) ca: Option<Vec<u8>>,
    /// The chain and the key.
    pub(super) identity: Option<(Vec<u8>, Vec<u8>)>,
    pub(super) limits: Limits,
    pub(super) is_read_only: bool,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Limits {
    pub(super) connections: usize,
    pub(super) call: Duration,
}

impl Limits {
    /// The time for one statement. It leaves a call enough for a second attempt.
    pub(super) fn step(self) -> Duration {
        self.call / 2
    }
}
