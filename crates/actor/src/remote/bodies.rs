//! Lets small bodies share an allocation. One for each costs more than encoding and decoding them.

use bytes::{Bytes, BytesMut};

/// A body keeps its whole chunk alive. That is at most twice what its packet counts for in a queue.
const CHUNK_BYTES: usize = 512;
const SHARED_BYTES_MAX: usize = 64;

#[derive(Default)]
pub(super) struct Bodies(BytesMut);

impl Bodies {
    #[inline]
    pub(super) fn copy(&mut self, body: &[u8]) -> Bytes {
        if !(1..=SHARED_BYTES_MAX).contains(&body.len()) {
            return Bytes::copy_from_slice(body);
        }
        if self.0.capacity() < body.len() {
            self.0 = BytesMut::with_capacity(CHUNK_BYTES);
        }
        self.0.extend_from_slice(body);
        self.0.split().freeze()
    }
}
