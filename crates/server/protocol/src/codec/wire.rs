//! The primitives of the layout. The macros build structs and enums from them.

mod macros;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use quorate_state::{FORMAT_NEWEST, Format};
use uuid::Uuid;

pub(crate) use self::macros::{wire_enum, wire_field, wire_struct};

/// Why bytes can't be decoded.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Malformed {
    /// The bytes end in the middle of something.
    #[error("cut short")]
    Short,
    /// There are more bytes after the end.
    #[error("{0} bytes too many")]
    Trailing(usize),
    /// A number that is out of range.
    #[error("a number out of range")]
    Number,
    /// Few bytes that stand for very many values.
    #[error("more values than fit into the memory for one request")]
    Bloated,
    /// A text that is not UTF-8.
    #[error("a text that is not UTF-8")]
    Text,
    /// Lists that can't be subscribed to together.
    #[error("an invalid subscription")]
    Subscription,
    /// A tag that this version doesn't know.
    #[error("the unknown tag {0}")]
    Tag(u8),
    /// A message between servers, in a version that this program doesn't know.
    #[error(
        "version {0} of the messages between servers, which this Quorate does not know; run one release on all servers"
    )]
    Message(u8),
    /// A format that this version doesn't know.
    #[error(
        "format {found}, and this Quorate reads formats up to {FORMAT_NEWEST}; start the version of Quorate that wrote \
         it, or a later one"
    )]
    Newer {
        /// The format of the bytes.
        found: Format,
    },
}

/// A value contains something that the format can't express.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "this needs format {needed}, and format {format} is written until every server of the cluster runs a version of \
     Quorate that knows format {needed}"
)]
pub struct NeedsNewerFormat {
    /// The oldest format that can express it.
    pub needed: Format,
    /// The format in which it should have been written.
    pub format: Format,
}

/// Something that can be encoded and decoded.
pub(crate) trait Wire: Sized {
    /// Appends its bytes.
    fn put(&self, out: &mut Writer<'_>);
    /// Reads it from the front.
    fn take(from: &mut Reader<'_>) -> Result<Self, Malformed>;
}

/// Encodes bytes in a format.
pub(crate) struct Writer<'a> {
    format: Format,
    bytes: &'a mut Vec<u8>,
    /// The oldest format that can express everything written so far, if this one can't.
    needed: Option<Format>,
}

impl<'a> Writer<'a> {
    /// Appends to `bytes`.
    pub(crate) fn new(bytes: &'a mut Vec<u8>, format: Format) -> Self {
        Self { format, bytes, needed: None }
    }

    pub(crate) fn push(&mut self, byte: u8) {
        self.bytes.push(byte);
    }

    pub(crate) fn extend_from_slice(&mut self, bytes: &[u8]) {
        self.bytes.extend_from_slice(bytes);
    }

    /// Whether this format includes the additions of format `since`.
    pub(crate) fn knows(&self, since: Format) -> bool {
        self.format >= since
    }

    /// Records that a written value requires format `since` or later.
    pub(crate) fn need(&mut self, since: Format) {
        if !self.knows(since) {
            self.needed = self.needed.max(Some(since));
        }
    }

    /// An error if this format can't express everything that was written. The bytes are useless then.
    pub(crate) fn finish(self) -> Result<(), NeedsNewerFormat> {
        match self.needed {
            None => Ok(()),
            Some(needed) => Err(NeedsNewerFormat { needed, format: self.format }),
        }
    }
}

/// Decodes bytes of a format from front to back.
pub(crate) struct Reader<'a> {
    format: Format,
    rest: &'a [u8],
    /// How much more memory lists, maps and boxes may take. Texts take no more than their bytes.
    memory_left: usize,
}

impl<'a> Reader<'a> {
    pub(crate) fn new(bytes: &'a [u8], format: Format) -> Self {
        Self { format, rest: bytes, memory_left: usize::MAX }
    }

    /// Limits the memory of what is decoded. Three bytes can stand for a value of hundreds.
    pub(crate) fn with_memory_max(self, bytes: usize) -> Self {
        Self { memory_left: bytes, ..self }
    }

    fn allocate<T>(&mut self, count: usize) -> Result<(), Malformed> {
        let bytes = count.saturating_mul(size_of::<T>());
        self.memory_left = self.memory_left.checked_sub(bytes).ok_or(Malformed::Bloated)?;
        Ok(())
    }

    /// The number of items in a list.
    fn list_length<T>(&mut self) -> Result<usize, Malformed> {
        let count = self.count()?;
        self.allocate::<T>(count)?;
        Ok(count)
    }

    /// The number of items in a B-tree.
    fn tree_length<T>(&mut self) -> Result<usize, Malformed> {
        /// How many items a node of the standard library's trees has room for.
        const NODE_ITEMS: usize = 11;
        let count = self.count()?;
        self.allocate::<T>(count.next_multiple_of(NODE_ITEMS))?;
        Ok(count)
    }

    /// Whether this format includes the additions of format `since`.
    pub(crate) fn knows(&self, since: Format) -> bool {
        self.format >= since
    }

    pub(crate) fn byte(&mut self) -> Result<u8, Malformed> {
        self.rest.split_off_first().copied().ok_or(Malformed::Short)
    }

    /// The next byte, without consuming it.
    pub(crate) fn peek(&self) -> Option<u8> {
        self.rest.first().copied()
    }

    pub(crate) fn bytes(&mut self, count: usize) -> Result<&'a [u8], Malformed> {
        self.rest.split_off(..count).ok_or(Malformed::Short)
    }

    /// A length or count. It can't be larger than the number of bytes left, since each item takes at least one.
    fn count(&mut self) -> Result<usize, Malformed> {
        let count = usize::take(self)?;
        if count > self.rest.len() { Err(Malformed::Short) } else { Ok(count) }
    }

    fn counted_bytes(&mut self) -> Result<&'a [u8], Malformed> {
        let count = self.count()?;
        self.bytes(count)
    }

    fn text(&mut self) -> Result<&'a str, Malformed> {
        std::str::from_utf8(self.counted_bytes()?).map_err(|_| Malformed::Text)
    }

    /// Decodes a value that must end where the bytes end.
    pub(crate) fn last<T: Wire>(mut self) -> Result<T, Malformed> {
        let value = T::take(&mut self)?;
        if self.rest.is_empty() { Ok(value) } else { Err(Malformed::Trailing(self.rest.len())) }
    }
}

/// Writes a variant of an enum that has one part.
pub(crate) fn tagged(tag: u8, value: &impl Wire, out: &mut Writer<'_>) {
    out.push(tag);
    value.put(out);
}

impl Wire for u64 {
    fn put(&self, out: &mut Writer<'_>) {
        let mut left = *self;
        while left >= 0x80 {
            out.push(left as u8 | 0x80);
            left >>= 7;
        }
        out.push(left as u8);
    }

    fn take(from: &mut Reader<'_>) -> Result<Self, Malformed> {
        let mut number = 0u64;
        for shift in (0..64).step_by(7) {
            let byte = from.byte()?;
            if shift == 63 && byte > 1 {
                return Err(Malformed::Number);
            }
            number |= u64::from(byte & 0x7f) << shift;
            if byte < 0x80 {
                return Ok(number);
            }
        }
        Err(Malformed::Number)
    }
}

impl Wire for u8 {
    fn put(&self, out: &mut Writer<'_>) {
        out.push(*self);
    }

    fn take(from: &mut Reader<'_>) -> Result<Self, Malformed> {
        from.byte()
    }
}

impl Wire for u32 {
    fn put(&self, out: &mut Writer<'_>) {
        u64::from(*self).put(out);
    }

    fn take(from: &mut Reader<'_>) -> Result<Self, Malformed> {
        Self::try_from(u64::take(from)?).map_err(|_| Malformed::Number)
    }
}

impl Wire for usize {
    fn put(&self, out: &mut Writer<'_>) {
        (*self as u64).put(out);
    }

    fn take(from: &mut Reader<'_>) -> Result<Self, Malformed> {
        Self::try_from(u64::take(from)?).map_err(|_| Malformed::Number)
    }
}

impl Wire for i64 {
    /// Zigzag, so that small numbers of either sign are short.
    fn put(&self, out: &mut Writer<'_>) {
        (((*self << 1) ^ (*self >> 63)) as u64).put(out);
    }

    fn take(from: &mut Reader<'_>) -> Result<Self, Malformed> {
        let zigzag = u64::take(from)?;
        Ok((zigzag >> 1) as i64 ^ -((zigzag & 1) as i64))
    }
}

impl Wire for f64 {
    fn put(&self, out: &mut Writer<'_>) {
        out.extend_from_slice(&self.to_le_bytes());
    }

    fn take(from: &mut Reader<'_>) -> Result<Self, Malformed> {
        Ok(Self::from_le_bytes(from.bytes(8)?.try_into().map_err(|_| Malformed::Short)?))
    }
}

impl<const COUNT: usize> Wire for [f64; COUNT] {
    fn put(&self, out: &mut Writer<'_>) {
        self.iter().for_each(|number| number.put(out));
    }

    fn take(from: &mut Reader<'_>) -> Result<Self, Malformed> {
        let mut numbers = [0.0; COUNT];
        for number in &mut numbers {
            *number = Wire::take(from)?;
        }
        Ok(numbers)
    }
}

impl Wire for bool {
    fn put(&self, out: &mut Writer<'_>) {
        out.push(u8::from(*self));
    }

    fn take(from: &mut Reader<'_>) -> Result<Self, Malformed> {
        match from.byte()? {
            0 => Ok(false),
            1 => Ok(true),
            tag => Err(Malformed::Tag(tag)),
        }
    }
}

impl Wire for Box<[u8]> {
    fn put(&self, out: &mut Writer<'_>) {
        put_bytes(self, out);
    }

    fn take(from: &mut Reader<'_>) -> Result<Self, Malformed> {
        Ok(from.counted_bytes()?.into())
    }
}

pub(crate) fn put_bytes(bytes: &[u8], out: &mut Writer<'_>) {
    bytes.len().put(out);
    out.extend_from_slice(bytes);
}

impl Wire for bytes::Bytes {
    fn put(&self, out: &mut Writer<'_>) {
        put_bytes(self, out);
    }

    fn take(from: &mut Reader<'_>) -> Result<Self, Malformed> {
        from.counted_bytes().map(Self::copy_from_slice)
    }
}

impl Wire for String {
    fn put(&self, out: &mut Writer<'_>) {
        put_bytes(self.as_bytes(), out);
    }

    fn take(from: &mut Reader<'_>) -> Result<Self, Malformed> {
        Ok(from.text()?.to_owned())
    }
}

impl Wire for Box<str> {
    fn put(&self, out: &mut Writer<'_>) {
        put_bytes(self.as_bytes(), out);
    }

    fn take(from: &mut Reader<'_>) -> Result<Self, Malformed> {
        Ok(from.text()?.into())
    }
}

impl Wire for Arc<str> {
    fn put(&self, out: &mut Writer<'_>) {
        put_bytes(self.as_bytes(), out);
    }

    fn take(from: &mut Reader<'_>) -> Result<Self, Malformed> {
        Ok(from.text()?.into())
    }
}

impl Wire for quorate_state::Key {
    fn put(&self, out: &mut Writer<'_>) {
        put_bytes(self.as_bytes(), out);
    }

    fn take(from: &mut Reader<'_>) -> Result<Self, Malformed> {
        Ok(from.counted_bytes()?.into())
    }
}

impl Wire for Uuid {
    fn put(&self, out: &mut Writer<'_>) {
        out.extend_from_slice(self.as_bytes());
    }

    fn take(from: &mut Reader<'_>) -> Result<Self, Malformed> {
        Self::from_slice(from.bytes(16)?).map_err(|_| Malformed::Short)
    }
}

impl Wire for quorate_state::SessionId {
    fn put(&self, out: &mut Writer<'_>) {
        self.get().put(out);
    }

    fn take(from: &mut Reader<'_>) -> Result<Self, Malformed> {
        Self::new(Uuid::take(from)?).ok_or(Malformed::Number)
    }
}

impl<T: Wire> Wire for Vec<T> {
    fn put(&self, out: &mut Writer<'_>) {
        self.len().put(out);
        self.iter().for_each(|item| item.put(out));
    }

    fn take(from: &mut Reader<'_>) -> Result<Self, Malformed> {
        let count = from.list_length::<T>()?;
        // The count can't be trusted, and items may take more memory than bytes on the wire.
        let mut items = Self::with_capacity(count.min(1024));
        for _ in 0..count {
            items.push(T::take(from)?);
        }
        Ok(items)
    }
}

impl<T: Wire + Ord> Wire for BTreeSet<T> {
    fn put(&self, out: &mut Writer<'_>) {
        self.len().put(out);
        self.iter().for_each(|item| item.put(out));
    }

    fn take(from: &mut Reader<'_>) -> Result<Self, Malformed> {
        (0..from.tree_length::<T>()?).map(|_| T::take(from)).collect()
    }
}

impl<K: Wire + Ord, V: Wire> Wire for BTreeMap<K, V> {
    fn put(&self, out: &mut Writer<'_>) {
        self.len().put(out);
        for (key, value) in self {
            key.put(out);
            value.put(out);
        }
    }

    fn take(from: &mut Reader<'_>) -> Result<Self, Malformed> {
        (0..from.tree_length::<(K, V)>()?).map(|_| Ok((K::take(from)?, V::take(from)?))).collect()
    }
}

impl<T: Wire> Wire for Option<T> {
    fn put(&self, out: &mut Writer<'_>) {
        self.is_some().put(out);
        if let Some(value) = self {
            value.put(out);
        }
    }

    fn take(from: &mut Reader<'_>) -> Result<Self, Malformed> {
        Ok(if bool::take(from)? { Some(T::take(from)?) } else { None })
    }
}

impl<T: Wire> Wire for Box<T> {
    fn put(&self, out: &mut Writer<'_>) {
        (**self).put(out);
    }

    fn take(from: &mut Reader<'_>) -> Result<Self, Malformed> {
        from.allocate::<T>(1)?;
        T::take(from).map(Self::new)
    }
}

impl<T: Wire> Wire for Arc<[T]> {
    fn put(&self, out: &mut Writer<'_>) {
        self.len().put(out);
        self.iter().for_each(|item| item.put(out));
    }

    fn take(from: &mut Reader<'_>) -> Result<Self, Malformed> {
        Vec::take(from).map(Self::from)
    }
}

impl<T: Wire> Wire for Arc<T> {
    fn put(&self, out: &mut Writer<'_>) {
        (**self).put(out);
    }

    fn take(from: &mut Reader<'_>) -> Result<Self, Malformed> {
        from.allocate::<T>(1)?;
        T::take(from).map(Self::new)
    }
}
