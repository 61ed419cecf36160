//! Many items in one call. A *row* is a series of items that have one signal each, all on the same contact. It is
//! written from a lane and read into one, in a loop that is compiled for its type. The bytes are the same as one by one.

use std::collections::BTreeMap;
use std::iter::from_fn;
use std::ops::Range;

use super::{ITEM_BYTES_MAX, Items, LENGTH_BYTES, each_item};
use crate::engine::{BATCH_LEN, BATCH_LEN_MIN, List, Machine};
#[cfg(feature = "sabotage")]
use crate::hosts::sabotage::Sabotage;
use crate::link::lane::Lane;

/// The number of a signal's contact, and its length.
const SIGNAL_HEADER_BYTES: usize = 2 + LENGTH_BYTES;

/// All of an item but its only value.
const HEADER_BYTES: usize = LENGTH_BYTES + SIGNAL_HEADER_BYTES;

/// How much has been read.
#[derive(Clone, Copy, Default)]
pub(in crate::hosts) struct Extent {
    pub(in crate::hosts) items: usize,
    pub(in crate::hosts) bytes: usize,
}

impl Items {
    /// Appends an item for each of these tags, with the signals that have it. The list must be sorted.
    pub(in crate::hosts) fn write_list(
        &self,
        machine: &mut Machine,
        numbers: &BTreeMap<u32, u16>,
        (tags, mut list): (Range<u32>, List),
        bytes: &mut Vec<u8>,
    ) {
        let start = bytes.len();
        if let Some(lane) = list.as_row(tags.clone())
            && let Some((number, coder)) = numbers.get(&lane.contact).zip(self.coders[lane.contact as usize].as_ref())
            && coder.write_row(*number, lane, bytes)
        {
            return list.recycle(machine);
        }
        bytes.truncate(start);
        let mut signals = list.into_slots(machine).into_iter().peekable();
        for tag in tags {
            self.write(machine, numbers, from_fn(|| Some(signals.next_if(|it| it.0 == tag)?.1)), bytes);
        }
    }

    /// Reads the row at the start of `bytes`, unless it is too short to save time. The tags count from 0.
    pub(in crate::hosts) fn read_row(
        &self,
        machine: &mut Machine,
        contacts: &[Option<u32>],
        bytes: &[u8],
        items_max: usize,
    ) -> Option<(Lane, Extent)> {
        let len_min = BATCH_LEN_MIN;
        #[cfg(feature = "sabotage")]
        let len_min = if Sabotage::BatchesAll.is_on() { 1 } else { len_min };
        let number = u16::from_le_bytes(*bytes.get(LENGTH_BYTES..).filter(|_| items_max >= len_min)?.first_chunk()?);
        (0..len_min).try_fold(bytes, |rest, _| Some(split_value(number, rest)?.1))?;
        let contact = (*contacts.get(usize::from(number))?)?;
        let (coder, mut lane) = (self.coders[contact as usize].as_ref()?, machine.lane(contact));
        let bytes = coder.read_row(number, bytes, items_max, &mut lane);
        let items = lane.len();
        (items > 0).then_some((lane, Extent { items, bytes }))
    }

    /// Reads some items of any kind. The tags count them from 0.
    pub(in crate::hosts) fn read_list(
        &self,
        machine: &mut Machine,
        contacts: &[Option<u32>],
        bytes: &[u8],
        items_max: usize,
    ) -> (List, Extent) {
        if let Some((lane, extent)) = self.read_row(machine, contacts, bytes, items_max) {
            return (List::of(machine, lane), extent);
        }
        let (mut extent, mut made, mut signals) = (Extent::default(), Vec::new(), Vec::new());
        for item in each_item(bytes).take(items_max.min(BATCH_LEN)) {
            self.read(machine, contacts, &item[LENGTH_BYTES..], &mut made);
            signals.extend(made.drain(..).map(|signal| (extent.items as u32, signal)));
            extent = Extent { items: extent.items + 1, bytes: extent.bytes + item.len() };
        }
        (List::from_slots(machine, &signals), extent)
    }
}

/// Appends an item for each value. Returns false if `write` does, or if one is too large.
#[inline]
pub(crate) fn write_row<T>(
    number: u16,
    values: &[T],
    bytes: &mut Vec<u8>,
    write: impl Fn(&T, &mut Vec<u8>) -> bool,
) -> bool {
    values.iter().all(|value| {
        let start = bytes.len();
        bytes.extend_from_slice(&[0; HEADER_BYTES]);
        let is_written = write(value, bytes);
        let Some((header, value)) = bytes[start..].split_first_chunk_mut::<HEADER_BYTES>() else { return false };
        header[..4].copy_from_slice(&((SIGNAL_HEADER_BYTES + value.len()) as u32).to_le_bytes());
        header[4..6].copy_from_slice(&number.to_le_bytes());
        header[6..].copy_from_slice(&(value.len() as u32).to_le_bytes());
        is_written && SIGNAL_HEADER_BYTES + value.len() <= ITEM_BYTES_MAX
    })
}

/// Fills `values` from the items of a row, as long as `read` can. Returns the size of those items.
#[inline]
pub(crate) fn read_row<T>(
    number: u16,
    bytes: &[u8],
    items_max: usize,
    values: &mut Vec<T>,
    read: impl Fn(&[u8]) -> Option<T>,
) -> usize {
    let (mut rest, mut made) = (bytes, std::mem::take(values));
    made.reserve(items_max.min(bytes.len() / HEADER_BYTES));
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
fn split_value(number: u16, bytes: &[u8]) -> Option<(&[u8], &[u8])> {
    let (header, rest) = bytes.split_first_chunk::<HEADER_BYTES>()?;
    let [item, value] = [header.first_chunk()?, header.last_chunk()?].map(|it| u64::from(u32::from_le_bytes(*it)));
    let fits = item == value + SIGNAL_HEADER_BYTES as u64 && header[4..6] == number.to_le_bytes();
    if fits { rest.split_at_checked(value as usize) } else { None }
}
