//! Signals as bytes. An *item* is one call or one answer.
//!
//! ```text
//! item    length u32, then its signals: one for a call, any number for an answer
//! signal  number of the contact u16, length u32, value
//! ```
//!
//! All numbers are little-endian. The sender's numbers of contacts are explained at the start of each session.
//! A row of integers can also be [packed](crate::codec::packed) under one header, except in what is stored.

mod piece;
mod rows;

use std::collections::BTreeMap;

pub(super) use self::piece::{Piece, as_items, packed_size};
pub(super) use self::rows::Extent;
use super::blocking::guarded;
pub(super) use crate::codec::rows::{ITEM_BYTES_MAX, LENGTH_BYTES};
use crate::codec::{Coder, serde_coder};
use crate::engine::Machine;
use crate::schema::{Role, Schema, UNHANDLED};
use crate::slots::{Signal, Slots};
use crate::value::Error;

/// Encodes the signals of one machine.
pub(super) struct Items {
    /// By contact.
    coders: Vec<Option<Box<dyn Coder>>>,
    bytes_max: usize,
}

impl Items {
    pub(super) fn new(machine: &Machine) -> Self {
        let built = &machine.system().0;
        let coder = |contact: usize| {
            let has_errors = contact == UNHANDLED || built.schema.contacts[contact].role == Role::Errors;
            let new =
                if has_errors { &(serde_coder::<Error> as _) } else { built.code.codecs.contacts.get(&contact)? };
            Some(new(&machine.slots[contact]))
        };
        let bytes_max = built.code.item_bytes_max.map_or(ITEM_BYTES_MAX, |it| it.min(ITEM_BYTES_MAX));
        Self { coders: (0..built.schema.contacts.len()).map(coder).collect(), bytes_max }
    }

    /// Appends an item, and takes the values of its signals. If they don't fit, it notes an [overflow](Machine::overflow).
    pub(super) fn write(
        &self,
        machine: &mut Machine,
        numbers: &BTreeMap<u32, u16>,
        signals: impl Iterator<Item = Signal>,
        bytes: &mut Vec<u8>,
    ) {
        let start = begin_length(bytes);
        for signal in signals {
            let before = bytes.len();
            let mut outcome = self.write_signal(machine, numbers, signal, bytes);
            if outcome.is_ok() && bytes.len() - start > self.bytes_max {
                outcome = Err(format!("it has more than {} MiB", self.bytes_max >> 20));
                note_overflow(machine, signal.contact, self.bytes_max);
                // A subsystem never sends this item, and an input has no other signals.
                bytes.truncate(start);
            }
            if let Err(problem) = outcome {
                bytes.truncate(before);
                let error = error_at(machine, signal.contact, format!("a signal can't be encoded: {problem}"));
                if self.write_signal(machine, numbers, error, bytes).is_err() || bytes.len() - start > self.bytes_max {
                    bytes.truncate(before);
                    note_overflow(machine, signal.contact, self.bytes_max);
                }
            }
        }
        end_length(bytes, start);
    }

    fn write_signal(
        &self,
        machine: &mut Machine,
        numbers: &BTreeMap<u32, u16>,
        signal: Signal,
        bytes: &mut Vec<u8>,
    ) -> Result<(), String> {
        let number = numbers.get(&signal.contact);
        let coder = self.coders[signal.contact as usize].as_ref();
        let (number, coder) = number.zip(coder).expect("all contacts of a subsystem's boundary cross");
        bytes.extend(number.to_le_bytes());
        let start = begin_length(bytes);
        coder.write(&mut machine.owner, signal.slot, bytes).map(|()| end_length(bytes, start))
    }

    /// Fails if this build has the contact, but can't read all of a value that was stored for it.
    pub(super) fn check_stored(&self, schema: &Schema, path: &str, value: &[u8]) -> Result<(), String> {
        let Some(coder) = schema.contact(path).and_then(|contact| self.coders[contact].as_ref()) else { return Ok(()) };
        let problem = match guarded(|| coder.lost_field(value)) {
            Ok(None) => return Ok(()),
            Ok(Some(field)) => format!("this build does not read the field {field:?} of a stored signal"),
            Err(problem) => format!("a stored signal can't be decoded: {problem}"),
        };
        Err(format!("{problem}; let the last build finish its signals first"))
    }

    /// Makes a signal of an encoded value.
    pub(super) fn read_value(&self, machine: &mut Machine, contact: usize, value: &[u8]) -> Option<Signal> {
        self.coders[contact].as_ref()?.read(&mut machine.owner, value).ok()
    }

    /// Makes the signals of an item, which comes without its length. `contacts` has ours for each of the sender's.
    /// Signals on an output that only the sender's build has are dropped: no link of ours would read them.
    pub(super) fn read(
        &self,
        machine: &mut Machine,
        contacts: &[Option<u32>],
        mut item: &[u8],
        made: &mut Vec<Signal>,
    ) {
        while !item.is_empty() {
            let next = split_signal(item).and_then(|(number, value, rest)| Some((*contacts.get(number)?, value, rest)));
            let Some((contact, value, rest)) = next else {
                return made.push(error_at(machine, UNHANDLED as u32, "a host has sent a damaged item".into()));
            };
            if let Some((contact, coder)) = contact.and_then(|it| Some((it, self.coders[it as usize].as_ref()?))) {
                let signal = coder.read(&mut machine.owner, value);
                made.push(
                    signal.unwrap_or_else(|it| error_at(machine, contact, format!("a signal can't be decoded: {it}"))),
                );
            }
            item = rest;
        }
    }
}

/// A signal that passes through all systems to the outputs.
pub(super) fn error_at(machine: &mut Machine, contact: u32, message: String) -> Signal {
    let path = machine.system().schema().contacts[contact as usize].path.clone();
    Slots::of(&machine.slots[UNHANDLED]).put(&mut machine.owner, Error { path, message })
}

#[cold]
fn note_overflow(machine: &mut Machine, contact: u32, bytes_max: usize) {
    let path = &machine.system().schema().contacts[contact as usize].path;
    let max = bytes_max >> 20;
    machine.overflow = Some(format!("the results of one signal exceed {max} MiB at {path}; make them smaller"));
}

fn begin_length(bytes: &mut Vec<u8>) -> usize {
    bytes.extend([0; LENGTH_BYTES]);
    bytes.len()
}

fn end_length(bytes: &mut [u8], start: usize) {
    let length = (bytes.len() - start) as u32;
    bytes[start - LENGTH_BYTES..start].copy_from_slice(&length.to_le_bytes());
}

/// The bytes of the first item with its length, if that length is there.
pub(super) fn first_len(bytes: &[u8]) -> Option<usize> {
    bytes.first_chunk().map(|length| LENGTH_BYTES + u32::from_le_bytes(*length) as usize)
}

/// The whole items at the start of these bytes, each with its length.
pub(super) fn each_item(mut bytes: &[u8]) -> impl Iterator<Item = &[u8]> {
    std::iter::from_fn(move || bytes.split_off(..first_len(bytes)?))
}

/// The number of the first signal's contact, its value, and the other signals.
pub(super) fn split_signal(item: &[u8]) -> Option<(usize, &[u8], &[u8])> {
    let (number, rest) = item.split_first_chunk()?;
    let (value, rest) = rest.split_at_checked(first_len(rest)?)?;
    Some((u16::from_le_bytes(*number).into(), &value[LENGTH_BYTES..], rest))
}
