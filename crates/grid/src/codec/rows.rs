//! The bytes of a *row*: a series of items that have one signal each, all on the same contact. `hosts::items` describes
//! the format.

/// The bytes of a length.
pub(crate) const LENGTH_BYTES: usize = 4;

/// The largest item. It is held in one piece on both hosts, and stored with others under a length of 32 bits.
pub(crate) const ITEM_BYTES_MAX: usize = 2 << 30;

/// The number of a signal's contact, and its length.
const SIGNAL_HEADER_BYTES: usize = 2 + LENGTH_BYTES;

/// All of an item but its only value.
pub(super) const HEADER_BYTES: usize = LENGTH_BYTES + SIGNAL_HEADER_BYTES;

/// The header for a value of this length.
#[inline(always)]
pub(super) fn header(number: u16, len: usize) -> [u8; HEADER_BYTES] {
    let mut header = [0; HEADER_BYTES];
    header[..4].copy_from_slice(&((SIGNAL_HEADER_BYTES + len) as u32).to_le_bytes());
    header[4..6].copy_from_slice(&number.to_le_bytes());
    header[6..].copy_from_slice(&(len as u32).to_le_bytes());
    header
}

/// The length of an item's value, if it has one signal and that is on this contact.
#[inline(always)]
fn value_len(number: u16, header: &[u8; HEADER_BYTES]) -> Option<usize> {
    let item = u32::from_le_bytes(*header.first_chunk()?);
    let value = u32::from_le_bytes(*header.last_chunk()?);
    let is_only = u64::from(item) == u64::from(value) + SIGNAL_HEADER_BYTES as u64;
    (is_only && u16::from_le_bytes([header[4], header[5]]) == number).then_some(value as usize)
}

/// Appends an item for each value. Returns false if `write` does, or if one is too large.
#[inline]
pub(super) fn write_row<T>(
    number: u16,
    values: &[T],
    bytes: &mut Vec<u8>,
    write: impl Fn(&T, &mut Vec<u8>) -> bool,
) -> bool {
    values.iter().all(|value| {
        let start = bytes.len();
        bytes.extend_from_slice(&[0; HEADER_BYTES]);
        let is_written = write(value, bytes);
        let Some((blank, value)) = bytes[start..].split_first_chunk_mut::<HEADER_BYTES>() else { return false };
        *blank = header(number, value.len());
        is_written && SIGNAL_HEADER_BYTES + value.len() <= ITEM_BYTES_MAX
    })
}

/// Fills `values` from the items of a row, as long as `read` can. Returns the size of those items.
#[inline]
pub(super) fn read_row<T>(
    number: u16,
    bytes: &[u8],
    items_max: usize,
    values: &mut Vec<T>,
    read: impl Fn(&[u8]) -> Option<T>,
) -> usize {
    let mut rest = bytes;
    let mut made = std::mem::take(values);
    made.reserve((items_max - made.len()).min(bytes.len() / HEADER_BYTES));
    while made.len() < items_max
        && let Some((value, after)) = split_value(number, rest)
        && let Some(value) = read(value)
    {
        made.push(value);
        rest = after;
    }
    *values = made;
    bytes.len() - rest.len()
}

/// The value of the first item and the other items, if it has one signal and that is on this contact.
#[inline]
pub(crate) fn split_value(number: u16, bytes: &[u8]) -> Option<(&[u8], &[u8])> {
    let (header, rest) = bytes.split_first_chunk::<HEADER_BYTES>()?;
    rest.split_at_checked(value_len(number, header)?)
}
