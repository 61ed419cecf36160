//! The pieces that frames are made of: numbers, byte strings, and names that are sent once per connection.

use foldhash::HashMap;

use super::WireError;
use crate::remote::name::Name;

/// How many names each direction of a connection remembers. A full table is emptied, and fills again.
const NAMES_MAX: usize = 4096;

/// Longer names are spelled out each time. With [`NAMES_MAX`], this keeps a table under 1 MiB of text.
const NAME_BYTES_MAX: usize = 256;

/// The text follows, and is not remembered.
const SPELLED: u64 = 0;
/// The text follows, and takes the next place in the table.
const DEFINED: u64 = 1;
/// This number and those after it are places in the table.
const FIRST_PLACE: u64 = 2;

/// Enough for 64 bits.
const NUMBER_BYTES_MAX: usize = 10;

/// How many names a packet has, if it has no headers.
const PACKET_NAMES_MAX: usize = 6;

/// Seven bits per byte, lowest first. The top bit says that more follow.
#[inline]
pub(super) fn put_number(out: &mut Vec<u8>, mut number: u64) {
    while number >= 0x80 {
        out.push(number as u8 | 0x80);
        number >>= 7;
    }
    out.push(number as u8);
}

pub(super) fn put_bytes(out: &mut Vec<u8>, bytes: impl AsRef<[u8]>) {
    put_number(out, bytes.as_ref().len() as u64);
    out.extend_from_slice(bytes.as_ref());
}

/// The names that have been sent on a connection.
#[derive(Default)]
pub(super) struct SentNames {
    places: HashMap<Name, u64>,
    /// The name that was last at each position in a frame, with its place. Most frames repeat the one before.
    recent: [Option<(Name, u64)>; PACKET_NAMES_MAX],
    position: usize,
}

impl SentNames {
    pub(super) fn begin_frame(&mut self) {
        self.position = 0;
    }

    #[inline]
    pub(super) fn put(&mut self, out: &mut Vec<u8>, name: &Name) {
        match self.recent.get(self.position) {
            Some(Some((recent, place))) if recent.is(name) => put_number(out, FIRST_PLACE + place),
            _ => self.look_up_and_put(out, name),
        }
        self.position += 1;
    }

    fn look_up_and_put(&mut self, out: &mut Vec<u8>, name: &Name) {
        if let Some(&place) = self.places.get(name) {
            if let Some(recent) = self.recent.get_mut(self.position) {
                *recent = Some((name.clone(), place));
            }
            return put_number(out, FIRST_PLACE + place);
        }
        if name.len() > NAME_BYTES_MAX {
            put_number(out, SPELLED);
        } else {
            if self.places.len() == NAMES_MAX {
                self.places.clear();
                self.recent.fill(None);
            }
            self.places.insert(name.clone(), self.places.len() as u64);
            put_number(out, DEFINED);
        }
        put_bytes(out, name.as_str());
    }
}

/// The unread part of one frame.
pub(super) struct Fields<'a> {
    pub(super) rest: &'a [u8],
    /// The names that have been received on the connection.
    pub(super) names: &'a mut Vec<Name>,
}

impl<'a> Fields<'a> {
    pub(super) fn byte(&mut self) -> Result<u8, WireError> {
        self.rest.split_off_first().copied().ok_or(WireError::Malformed("a frame ends too early"))
    }

    #[inline]
    pub(super) fn number(&mut self) -> Result<u64, WireError> {
        match self.rest {
            [byte @ ..0x80, rest @ ..] => {
                self.rest = rest;
                Ok(u64::from(*byte))
            }
            _ => self.long_number(),
        }
    }

    fn long_number(&mut self) -> Result<u64, WireError> {
        let mut number = 0;
        for index in 0..NUMBER_BYTES_MAX {
            let Some(&byte) = self.rest.get(index) else { return Err(WireError::Malformed("a frame ends too early")) };
            let shift = 7 * index;
            if shift == 63 && byte > 1 {
                break;
            }
            number |= u64::from(byte & 0x7f) << shift;
            if byte < 0x80 {
                self.rest = &self.rest[index + 1..];
                return Ok(number);
            }
        }
        Err(WireError::Malformed("a number has more than 64 bits"))
    }

    pub(super) fn bytes(&mut self) -> Result<&'a [u8], WireError> {
        let length = usize::try_from(self.number()?).unwrap_or(usize::MAX);
        self.rest.split_off(..length).ok_or(WireError::Malformed("a field is longer than its frame"))
    }

    pub(super) fn text(&mut self) -> Result<&'a str, WireError> {
        str::from_utf8(self.bytes()?).map_err(|_| WireError::Malformed("a text is not UTF-8"))
    }

    #[inline(always)]
    pub(super) fn name(&mut self) -> Result<Name, WireError> {
        match self.number()? {
            SPELLED => Ok(self.text()?.into()),
            DEFINED => self.define_name(),
            place => {
                let name = usize::try_from(place - FIRST_PLACE).ok().and_then(|place| self.names.get(place));
                name.cloned().ok_or(WireError::Malformed("a name has not been defined"))
            }
        }
    }

    fn define_name(&mut self) -> Result<Name, WireError> {
        let name = Name::from(self.text()?);
        if name.len() > NAME_BYTES_MAX {
            return Err(WireError::Malformed("a name is too long for the table"));
        }
        if self.names.len() == NAMES_MAX {
            self.names.clear();
        }
        self.names.push(name.clone());
        Ok(name)
    }
}
