//! Many items in one call. A *row* is a series of items that have one signal each, all on the same contact. It is
//! written from a lane and read into one, in a loop that is compiled for its type. The bytes are the same as one by one.

use std::collections::BTreeMap;
use std::iter::from_fn;
use std::ops::Range;

use super::{Items, LENGTH_BYTES, each_item};
use crate::codec::packed::Packed;
use crate::codec::rows::split_value;
use crate::engine::{BATCH_LEN, BATCH_LEN_MIN, List, Machine};
#[cfg(feature = "sabotage")]
use crate::hosts::sabotage::Sabotage;
use crate::lane::Lane;

/// How much has been read.
#[derive(Clone, Copy, Default)]
pub(in crate::hosts) struct Extent {
    pub(in crate::hosts) items: usize,
    pub(in crate::hosts) bytes: usize,
}

/// Shorter rows save no time.
fn row_len_min() -> usize {
    #[cfg(feature = "sabotage")]
    if Sabotage::BatchesAll.is_on() {
        return 1;
    }
    BATCH_LEN_MIN
}

impl Items {
    /// Takes the values of a list, if it is a row of integers with these tags.
    pub(in crate::hosts) fn pack(
        &self,
        numbers: &BTreeMap<u32, u16>,
        tags: Range<u32>,
        list: &mut List,
    ) -> Option<Packed> {
        let lane = list.as_row(tags).filter(|lane| lane.len() >= row_len_min())?;
        self.coders[lane.contact as usize].as_ref()?.pack(*numbers.get(&lane.contact)?, lane)
    }

    /// The opposite of [`pack`](Self::pack), unless they are too few or our contact has a different type.
    pub(in crate::hosts) fn unpack(
        &self,
        machine: &mut Machine,
        contacts: &[Option<u32>],
        packed: &Packed,
    ) -> Option<Lane> {
        let contact = contacts.get(usize::from(packed.number))?.filter(|_| packed.len() >= row_len_min())?;
        let coder = self.coders[contact as usize].as_ref()?;
        let mut lane = machine.lane(contact);
        coder.unpack(packed, &mut lane).then_some(lane)
    }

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
        let len_min = row_len_min();
        let number = u16::from_le_bytes(*bytes.get(LENGTH_BYTES..).filter(|_| items_max >= len_min)?.first_chunk()?);
        (0..len_min).try_fold(bytes, |rest, _| Some(split_value(number, rest)?.1))?;
        let contact = (*contacts.get(usize::from(number))?)?;
        let coder = self.coders[contact as usize].as_ref()?;
        let mut lane = machine.lane(contact);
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
        let mut extent = Extent::default();
        let mut made = Vec::new();
        let mut signals = Vec::new();
        for item in each_item(bytes).take(items_max.min(BATCH_LEN)) {
            self.read(machine, contacts, &item[LENGTH_BYTES..], &mut made);
            signals.extend(made.drain(..).map(|signal| (extent.items as u32, signal)));
            extent = Extent { items: extent.items + 1, bytes: extent.bytes + item.len() };
        }
        (List::from_slots(machine, &signals), extent)
    }
}
