//! A panic on purpose, in the middle of a request.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use quorate_base::{Random, panics};

/// Randomness with a bug: once armed, it panics in the next request that draws from it.
pub struct Tripwire {
    random: Arc<dyn Random>,
    is_armed: AtomicBool,
}

impl Tripwire {
    /// Wraps `random`. It is not armed yet.
    pub fn new(random: Arc<dyn Random>) -> Arc<Self> {
        Arc::new(Self { random, is_armed: AtomicBool::new(false) })
    }

    /// Arms it for one panic.
    pub fn arm(&self) {
        self.is_armed.store(true, Ordering::Relaxed);
    }
}

impl Random for Tripwire {
    fn fill(&self, bytes: &mut [u8]) {
        assert!(!(panics::is_contained() && self.is_armed.swap(false, Ordering::Relaxed)), "a test's tripwire");
        self.random.fill(bytes);
    }
}
