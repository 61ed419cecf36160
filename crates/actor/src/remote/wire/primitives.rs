//! The pieces that frames are made of: numbers, byte strings, and names that are sent once per connection.

use foldhash::HashMap;

use super::WireError;
use crate::remote::bodies::Bodies;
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

/// The top bits of eight bytes. Each request and answer has an incarnation, whose first eight bytes are handled as one word.
const MORE: u64 = 0x8080_8080_8080_8080;

/// Puts each seven of the lowest 56 bits into a byte.
fn spread(bits: u64) -> u64 {
    let bits = (bits & 0x0fff_ffff) | (bits & 0x00ff_ffff_f000_0000) << 4;
    let bits = (bits & 0x0000_3fff_0000_3fff) | (bits & 0x0fff_c000_0fff_c000) << 2;
    (bits & 0x007f_007f_007f_007f) | (bits & 0x3f80_3f80_3f80_3f80) << 1
}

/// Undoes [`spread`].
fn gather(bytes: u64) -> u64 {
    let bits = (bytes & 0x007f_007f_007f_007f) | (bytes & 0x7f00_7f00_7f00_7f00) >> 1;
    let bits = (bits & 0x0000_3fff_0000_3fff) | (bits & 0x3fff_0000_3fff_0000) >> 2;
    (bits & 0x0fff_ffff) | (bits & 0x0fff_ffff_0000_0000) >> 4
}

/// Seven bits per byte, lowest first. The top bit says that more follow.
#[inline(always)]
pub(super) fn put_number(out: &mut Vec<u8>, number: u64) {
    if number < 0x80 { out.push(number as u8) } else { put_long_number(out, number) }
}

fn put_long_number(out: &mut Vec<u8>, mut number: u64) {
    if number >= 1 << 56 {
        out.extend_from_slice(&(spread(number) | MORE).to_le_bytes());
        number >>= 56;
    }
    while number >= 0x80 {
        out.push(number as u8 | 0x80);
        number >>= 7;
    }
    out.push(number as u8);
}

#[inline]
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

    #[inline(always)]
    pub(super) fn put(&mut self, out: &mut Vec<u8>, name: &Name) {
        match self.recent.get(self.position) {
            Some(Some((recent, place))) if recent.is(name) => put_number(out, FIRST_PLACE + place),
            _ => self.look_up_and_put(out, name),
        }
        self.position += 1;
    }

    #[inline(never)]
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
    pub(super) bodies: &'a mut Bodies,
}

impl<'a> Fields<'a> {
    pub(super) fn byte(&mut self) -> Result<u8, WireError> {
        self.rest.split_off_first().copied().ok_or(WireError::Malformed("a frame ends too early"))
    }

    #[inline(always)]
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
        let word = self.rest.first_chunk().map(|bytes| u64::from_le_bytes(*bytes)).filter(|word| word & MORE == MORE);
        let (mut number, done) = word.map_or((0, 0), |word| (gather(word), 8));
        for index in done..NUMBER_BYTES_MAX {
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

    #[inline(always)]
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

    /// Skips a name, if it is this one and is in the table.
    #[inline(always)]
    pub(super) fn expect_name(&mut self, name: &Name) -> Option<()> {
        let place = usize::try_from(self.number().ok()?.checked_sub(FIRST_PLACE)?).ok()?;
        self.names.get(place)?.is(name).then_some(())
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_of_all_lengths_have_seven_bits_in_each_byte() {
        let mut random = fastrand::Rng::with_seed(1);
        for number in (0..64).flat_map(|shift| [1 << shift, u64::MAX >> shift, random.u64(..) >> shift]) {
            let mut bytes = Vec::new();
            let mut expected = Vec::new();
            put_number(&mut bytes, number);
            prost::encoding::encode_varint(number, &mut expected);
            assert_eq!(bytes, expected);
            bytes.extend([0xff; 8]);
            let mut fields = Fields { rest: &bytes, names: &mut Vec::new(), bodies: &mut Bodies::default() };
            assert_eq!((fields.number(), fields.rest.len()), (Ok(number), 8));
        }
    }
}
