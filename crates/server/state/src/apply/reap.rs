//! Forgets what no client needs any more.

use crate::{Index, Key, State};

impl State {
    /// Forgets the tombstones, and the marks of things that are gone, up to an index; also the lock delays that are
    /// over.
    ///
    /// From then on, anything absent is answered with the reaped index. That is at least as high as any index forgotten
    /// here, so no answer goes back.
    pub(super) fn reap(&mut self, up_to: Index) {
        while let Some(index) = self.keys.reap_tombstone(up_to) {
            self.header.reaped = self.header.reaped.max(index);
        }
        while let Some(index) = self.marks.reap(up_to) {
            self.header.reaped = self.header.reaped.max(index);
        }
        let clock_ms = self.header.clock_ms;
        let over = |(key, until_ms): (&Key, &u64)| (*until_ms <= clock_ms).then(|| key.clone());
        let over: Vec<Key> = self.keys.delays().filter_map(over).collect();
        for key in &over {
            self.keys.end_delay(key);
        }
    }
}
