//! The part of MessagePack that HashiCorp's programs write, in their archives and in their gossip.
//!
//! `rmp` knows the markers and writes numbers and lengths. Values are read here, because the end of one must be found
//! while its bytes arrive, and because texts may not be UTF-8: Go writes texts and bytes as the same type.

use rmp::{Marker, encode};

/// Why writing can't fail.
const IN_MEMORY: &str = "a vector takes all bytes";

/// How deep values may be nested. A request may bring 128 levels of settings for a proxy, and what was registered must be
/// restorable: an entry adds a level around them, and the innermost value counts as one.
const DEPTH_MAX: usize = 130;

/// The most values in one entry, because each takes about 40 bytes in memory and may be a single byte in the file. The
/// largest registration has 4 MB of JSON, where a value takes at least two.
const VALUES_MAX: u64 = 2 << 20;

/// Why bytes are not a valid entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Malformed {
    /// No value starts like this.
    #[error("no MessagePack value starts with byte {0:#04x}")]
    Marker(u8),
    /// There are too many values.
    #[error("an entry has more than {VALUES_MAX} values")]
    TooMany,
    /// It is nested too deeply.
    #[error("an entry is nested deeper than {DEPTH_MAX} levels")]
    TooDeep,
    /// It ends early.
    #[error("a value is cut short")]
    Short,
}

/// A value. Texts and bytes are the same type.
#[derive(Clone, Debug, PartialEq)]
pub enum Value<'a> {
    /// Nothing.
    Nil,
    /// A truth value.
    Bool(bool),
    /// A number that is not negative.
    Unsigned(u64),
    /// A number that may be negative.
    Signed(i64),
    /// A floating-point number.
    Float(f64),
    /// A text or bytes.
    Bytes(&'a [u8]),
    /// Values in their order.
    List(Vec<Value<'a>>),
    /// Pairs: the fields of a struct, or the entries of a map.
    Map(Vec<(Value<'a>, Value<'a>)>),
}

impl<'a> Value<'a> {
    /// Reads the value in `bytes`, whose end [`Scan`] has found.
    pub fn read(mut bytes: &'a [u8]) -> Result<Self, Malformed> {
        read_value(&mut bytes, DEPTH_MAX)
    }

    /// Reads the value at the start of `rest`, and leaves what follows it. The scan limits how much memory that takes.
    pub fn take(rest: &mut &'a [u8]) -> Result<Self, Malformed> {
        let end = Scan::default().end(rest)?.ok_or(Malformed::Short)?;
        Self::read(rest.split_off(..end).ok_or(Malformed::Short)?)
    }

    /// The text or bytes; empty for anything else.
    pub fn bytes(&self) -> &'a [u8] {
        if let Value::Bytes(bytes) = self { bytes } else { &[] }
    }

    /// The text. Anything that is not UTF-8 becomes U+FFFD, as in Consul's own answers.
    pub fn text(&self) -> String {
        String::from_utf8_lossy(self.bytes()).into_owned()
    }

    /// A list of texts; empty for anything else.
    pub fn texts(&self) -> Vec<String> {
        self.items().iter().map(Self::text).collect()
    }

    /// The number, or 0 if it is none or negative.
    pub fn unsigned(&self) -> u64 {
        match self {
            Value::Unsigned(number) => *number,
            Value::Signed(number) => u64::try_from(*number).unwrap_or(0),
            _ => 0,
        }
    }

    /// The number, or 0 if it is none.
    pub fn signed(&self) -> i64 {
        match self {
            Value::Unsigned(number) => i64::try_from(*number).unwrap_or(i64::MAX),
            Value::Signed(number) => *number,
            _ => 0,
        }
    }

    /// The number as a floating-point one, or 0 if it is none.
    pub fn float(&self) -> f64 {
        match self {
            Value::Unsigned(number) => *number as f64,
            Value::Signed(number) => *number as f64,
            Value::Float(number) => *number,
            _ => 0.0,
        }
    }

    /// Whether it is the truth value `true`.
    pub fn is_true(&self) -> bool {
        matches!(self, Value::Bool(true))
    }

    /// The values of a list; none for anything else.
    pub fn items(&self) -> &[Value<'a>] {
        if let Value::List(items) = self { items } else { &[] }
    }

    /// The fields of a struct, or the entries of a map, by name.
    pub fn fields(&self) -> impl Iterator<Item = (&'a [u8], &Value<'a>)> {
        let pairs = if let Value::Map(pairs) = self { &pairs[..] } else { &[] };
        pairs.iter().map(|(name, value)| (name.bytes(), value))
    }
}

/// Takes a value of at most `depth` levels from the start of `rest`.
fn read_value<'a>(rest: &mut &'a [u8], depth: usize) -> Result<Value<'a>, Malformed> {
    let depth = depth.checked_sub(1).ok_or(Malformed::TooDeep)?;
    let (head, length) = Head::read(rest)?.ok_or(Malformed::Short)?;
    *rest = &rest[length..];
    Ok(match head {
        Head::Nil => Value::Nil,
        Head::Bool(flag) => Value::Bool(flag),
        Head::Unsigned(number) => Value::Unsigned(number),
        Head::Signed(number) => Value::Signed(number),
        Head::Float(number) => Value::Float(number),
        Head::Bytes(length) => Value::Bytes(rest.split_off(..length).ok_or(Malformed::Short)?),
        Head::List(count) => Value::List((0..count).map(|_| read_value(rest, depth)).collect::<Result<_, _>>()?),
        Head::Map(count) => {
            let pair = |_| Ok((read_value(rest, depth)?, read_value(rest, depth)?));
            Value::Map((0..count).map(pair).collect::<Result<_, Malformed>>()?)
        }
    })
}

/// The first bytes of a value: its type, and its length if it has one.
enum Head {
    Nil,
    Bool(bool),
    Unsigned(u64),
    Signed(i64),
    Float(f64),
    /// This many bytes follow.
    Bytes(usize),
    /// This many values follow.
    List(u32),
    /// This many pairs of values follow.
    Map(u32),
}

impl Head {
    /// The head at the start of `bytes` and its length; `None` if it is incomplete.
    fn read(bytes: &[u8]) -> Result<Option<(Self, usize)>, Malformed> {
        let Some((&marker, rest)) = bytes.split_first() else { return Ok(None) };
        // The number of this many bytes after the marker.
        let number = |length: usize| {
            let bytes = rest.get(..length)?;
            Some(bytes.iter().fold(0_u64, |number, byte| number << 8 | u64::from(*byte)))
        };
        let text = |length: usize| (length, number(length).map(|length| Self::Bytes(length as usize)));
        // A byte for the type, then the content. Newer releases of Consul write times like this.
        let extension = |length: usize| (length, number(length).map(|length| Self::Bytes(1 + length as usize)));
        let (length, head) = match Marker::from_u8(marker) {
            Marker::Null => (0, Some(Self::Nil)),
            Marker::True => (0, Some(Self::Bool(true))),
            Marker::False => (0, Some(Self::Bool(false))),
            Marker::FixPos(number) => (0, Some(Self::Unsigned(number.into()))),
            Marker::U8 => (1, number(1).map(Self::Unsigned)),
            Marker::U16 => (2, number(2).map(Self::Unsigned)),
            Marker::U32 => (4, number(4).map(Self::Unsigned)),
            Marker::U64 => (8, number(8).map(Self::Unsigned)),
            Marker::FixNeg(number) => (0, Some(Self::Signed(number.into()))),
            Marker::I8 => (1, number(1).map(|bits| Self::Signed((bits as i8).into()))),
            Marker::I16 => (2, number(2).map(|bits| Self::Signed((bits as i16).into()))),
            Marker::I32 => (4, number(4).map(|bits| Self::Signed((bits as i32).into()))),
            Marker::I64 => (8, number(8).map(|bits| Self::Signed(bits as i64))),
            Marker::F32 => (4, number(4).map(|bits| Self::Float(f32::from_bits(bits as u32).into()))),
            Marker::F64 => (8, number(8).map(|bits| Self::Float(f64::from_bits(bits)))),
            Marker::FixStr(length) => (0, Some(Self::Bytes(length.into()))),
            Marker::Str8 | Marker::Bin8 => text(1),
            Marker::Str16 | Marker::Bin16 => text(2),
            Marker::Str32 | Marker::Bin32 => text(4),
            Marker::FixArray(count) => (0, Some(Self::List(count.into()))),
            Marker::Array16 => (2, number(2).map(|count| Self::List(count as u32))),
            Marker::Array32 => (4, number(4).map(|count| Self::List(count as u32))),
            Marker::FixMap(count) => (0, Some(Self::Map(count.into()))),
            Marker::Map16 => (2, number(2).map(|count| Self::Map(count as u32))),
            Marker::Map32 => (4, number(4).map(|count| Self::Map(count as u32))),
            Marker::Ext8 => extension(1),
            Marker::Ext16 => extension(2),
            Marker::Ext32 => extension(4),
            Marker::FixExt1 => (0, Some(Self::Bytes(1 + 1))),
            Marker::FixExt2 => (0, Some(Self::Bytes(1 + 2))),
            Marker::FixExt4 => (0, Some(Self::Bytes(1 + 4))),
            Marker::FixExt8 => (0, Some(Self::Bytes(1 + 8))),
            Marker::FixExt16 => (0, Some(Self::Bytes(1 + 16))),
            Marker::Reserved => return Err(Malformed::Marker(marker)),
        };
        Ok(head.map(|head| (head, 1 + length)))
    }
}

/// Finds the end of a value that arrives in pieces. It reads each byte once.
#[derive(Debug)]
pub struct Scan {
    /// How far it has come.
    at: usize,
    /// How many values have not ended yet.
    pending: u64,
    /// How many values there are so far, including the announced ones.
    values: u64,
}

impl Default for Scan {
    fn default() -> Self {
        Self { at: 0, pending: 1, values: 1 }
    }
}

impl Scan {
    /// The length of the value at the start of `bytes`; `None` if it is incomplete. Then call this again with the same
    /// bytes and more.
    pub fn end(&mut self, bytes: &[u8]) -> Result<Option<usize>, Malformed> {
        while self.pending > 0 {
            let Some((head, length)) = Head::read(&bytes[self.at..])? else { return Ok(None) };
            let (content, children) = match head {
                Head::Bytes(length) => (length, 0),
                Head::List(count) => (0, u64::from(count)),
                Head::Map(count) => (0, 2 * u64::from(count)),
                _ => (0, 0),
            };
            if bytes.len() - self.at - length < content {
                return Ok(None);
            }
            self.at += length + content;
            self.values += children;
            self.pending = self.pending - 1 + children;
            if self.values > VALUES_MAX {
                return Err(Malformed::TooMany);
            }
        }
        Ok(Some(self.at))
    }

    /// How many values it has found so far, at any depth.
    pub fn values(&self) -> usize {
        self.values as usize
    }
}

pub fn put_bool(out: &mut Vec<u8>, flag: bool) {
    encode::write_bool(out, flag).expect(IN_MEMORY);
}

/// Writes a number, as short as possible.
pub fn put_unsigned(out: &mut Vec<u8>, number: u64) {
    encode::write_uint(out, number).expect(IN_MEMORY);
}

/// Writes a number. A negative one takes eight bytes.
pub fn put_signed(out: &mut Vec<u8>, number: i64) {
    match u64::try_from(number) {
        Ok(number) => put_unsigned(out, number),
        Err(_) => encode::write_i64(out, number).expect(IN_MEMORY),
    }
}

pub fn put_float(out: &mut Vec<u8>, number: f64) {
    encode::write_f64(out, number).expect(IN_MEMORY);
}

/// Writes a text or bytes. Everything in the state is far smaller than 4 GiB.
pub fn put_text(out: &mut Vec<u8>, text: &[u8]) {
    match u8::try_from(text.len()) {
        // `rmp` would write `Str8`, which the oldest readers don't know.
        Ok(length @ 32..) => out.extend([Marker::Str16.to_u8(), 0, length]),
        _ => _ = encode::write_str_len(out, text.len() as u32).expect(IN_MEMORY),
    }
    out.extend_from_slice(text);
}

/// Writes the head of a list of this many values.
pub fn put_list(out: &mut Vec<u8>, count: usize) {
    encode::write_array_len(out, count as u32).expect(IN_MEMORY);
}

/// Writes the head of a map of this many pairs.
pub fn put_map(out: &mut Vec<u8>, count: usize) {
    encode::write_map_len(out, count as u32).expect(IN_MEMORY);
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    /// The length that a scan finds if the bytes arrive one by one.
    fn scanned(bytes: &[u8]) -> Option<usize> {
        let mut scan = Scan::default();
        (0..=bytes.len()).find_map(|length| scan.end(&bytes[..length]).expect("it is well formed"))
    }

    #[test]
    fn an_end_is_found_however_the_bytes_arrive() {
        let mut bytes = Vec::new();
        put_map(&mut bytes, 2);
        put_text(&mut bytes, b"a");
        put_list(&mut bytes, 2);
        put_unsigned(&mut bytes, 1);
        put_float(&mut bytes, 3.5);
        put_text(&mut bytes, b"b");
        put_text(&mut bytes, &[b'x'; 300]);
        let length = bytes.len();
        assert_eq!(scanned(&bytes), Some(length));
        bytes.extend_from_slice(b"more");
        assert_eq!(scanned(&bytes), Some(length));
        assert_eq!(scanned(&bytes[..length - 1]), None);
    }

    #[test]
    fn bombs_are_refused() {
        // A list of four billion, each element one byte.
        let many = [&[0xdd, 0xff, 0xff, 0xff, 0xff][..], &[0xc0; 100]].concat();
        assert_eq!(Scan::default().end(&many), Err(Malformed::TooMany));
        let deep = [&[0x91; DEPTH_MAX][..], &[0xc0]].concat();
        assert!(Value::read(&deep[1..]).is_ok());
        assert_eq!(Value::read(&deep), Err(Malformed::TooDeep));
        assert_eq!(Scan::default().end(&[0xc1]), Err(Malformed::Marker(0xc1)));
    }

    #[test]
    fn extensions_are_skipped() {
        for bytes in [&[0xd6, 0xff, 1, 2, 3, 4][..], &[0xc7, 2, 0xff, 1, 2], &[0xd8; 18], &[0xc8, 0, 0, 5]] {
            assert_eq!(scanned(bytes), Some(bytes.len()));
        }
    }

    proptest! {
        #[test]
        fn any_bytes_are_read_or_refused(bytes: Vec<u8>) {
            if let Ok(Some(length)) = Scan::default().end(&bytes) {
                prop_assert!(matches!(Value::read(&bytes[..length]), Ok(_) | Err(Malformed::TooDeep)));
            }
        }
    }
}
