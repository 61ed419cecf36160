//! The content of one file. Only pages that hold something take memory.

use std::collections::BTreeMap;

/// Memory is allocated in units of this size, small enough that a short file wastes little.
pub(super) const PAGE_BYTES: usize = 16 << 10;

/// A file's bytes.
#[derive(Clone, Default)]
pub struct Pages {
    length: u64,
    /// By page number. Pages that were only ever written with zeroes are absent.
    pages: BTreeMap<u64, Box<[u8]>>,
}

/// The parts of `[offset, offset + length)` page by page: page number, start within it, length.
fn parts(offset: u64, length: usize) -> impl Iterator<Item = (u64, usize, usize)> {
    let mut at = offset;
    let end = offset + length as u64;
    std::iter::from_fn(move || {
        if at == end {
            return None;
        }
        let within = (at % PAGE_BYTES as u64) as usize;
        let length = (end - at).min((PAGE_BYTES - within) as u64) as usize;
        let part = (at / PAGE_BYTES as u64, within, length);
        at += length as u64;
        Some(part)
    })
}

impl Pages {
    pub fn length(&self) -> u64 {
        self.length
    }

    /// Truncates, or extends with zeroes.
    pub fn set_length(&mut self, length: u64) {
        if length < self.length {
            self.pages.split_off(&length.div_ceil(PAGE_BYTES as u64));
            let within = (length % PAGE_BYTES as u64) as usize;
            if let Some(page) = self.pages.get_mut(&(length / PAGE_BYTES as u64)) {
                page[within..].fill(0);
            }
        }
        self.length = length;
    }

    /// Reads up to `buffer.len()` bytes and returns how many there were.
    pub fn read(&self, buffer: &mut [u8], offset: u64) -> usize {
        let available = self.length.saturating_sub(offset).min(buffer.len() as u64) as usize;
        let mut done = 0;
        for (number, within, length) in parts(offset, available) {
            let target = &mut buffer[done..done + length];
            match self.pages.get(&number) {
                Some(page) => target.copy_from_slice(&page[within..within + length]),
                None => target.fill(0),
            }
            done += length;
        }
        available
    }

    /// Writes, extending the file if needed.
    pub fn write(&mut self, bytes: &[u8], offset: u64) {
        self.length = self.length.max(offset + bytes.len() as u64);
        let mut done = 0;
        for (number, within, length) in parts(offset, bytes.len()) {
            let source = &bytes[done..done + length];
            done += length;
            if !self.pages.contains_key(&number) && source.iter().all(|byte| *byte == 0) {
                continue;
            }
            let page = self.pages.entry(number).or_insert_with(|| vec![0; PAGE_BYTES].into_boxed_slice());
            page[within..within + length].copy_from_slice(source);
        }
    }

    /// The whole content.
    pub fn to_vec(&self) -> Vec<u8> {
        let mut bytes = vec![0; self.length as usize];
        self.read(&mut bytes, 0);
        bytes
    }
}

impl From<&[u8]> for Pages {
    fn from(bytes: &[u8]) -> Self {
        let mut pages = Self::default();
        pages.write(bytes, 0);
        pages
    }
}
