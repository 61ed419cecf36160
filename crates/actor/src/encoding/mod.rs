//! Turns values into bytes, so that a value arrives as it was sent or is refused when it is sent.
//!
//! Remote messages, gossip, journals and the hosts of `quorate-grid` all use this module. You only need to call it for
//! a wire or a store of your own.
//!
//! ```
//! use quorate_actor::encoding::{decode, encode};
//!
//! let limits = vec![None, Some(None), Some(Some(f64::INFINITY))];
//! assert_eq!(decode::<Vec<Option<Option<f64>>>>(&encode(&limits)?)?, limits);
//! # Ok::<(), quorate_actor::encoding::Error>(())
//! ```
//!
//! # What arrives
//!
//! All of serde's data model does: each bit of a float, `Some(None)`, 128-bit integers, and maps with any keys. So do
//! tagged, untagged and flattened types.
//!
//! A value is written as plain MessagePack or JSON, and read back. If that would change it, it is written in an
//! *extended form* of MessagePack instead, which only this library reads. Reading back costs about as much as
//! receiving. MessagePack skips it for types that consist of numbers, strings and standard collections.
//!
//! Releases without this module can't read the extended form. To upgrade from one, see [`Settings::plain_only`].
//!
//! # What is refused
//!
//! | value | what to do |
//! |---|---|
//! | a variant of an untagged enum that would be read as an earlier one | add a tag, or reorder the variants |
//! | a flattened `None` that would be read as `Some` | remove the `Option` or the `flatten` |
//! | `i128` or `u128` in an internally tagged, untagged or flattened type | serde can't read it; use the default tagging |
//! | one that its own `Deserialize` rejects, or panics on | often, a skipped field lacks `#[serde(default)]` |
//! | one that nests more than 128 levels deep | use a `Vec` for a long chain |
//!
//! Each struct, tuple, sequence and map is a level. In a remote message, so is each variant that has data.
//!
//! # What is up to the type
//!
//! A value is what its `Serialize` shows, so a `#[serde(skip)]` field is not sent. A `Deserialize` may normalise what it
//! reads: trim, sort, add or drop items, fill in options, or choose a different variant. Both traits can run several
//! times on the sender, so they must have no side effects.
//!
//! Two changes look like a wrong guess and are refused: a variant with different fields or types, in an enum without
//! the default tagging; and more or fewer entries in a flattened field. If they are intended, normalise the value
//! before you send it, or use [`Settings::allow_changes`]. Do the same for a message with such parts whose skipped field
//! is reset from one variant with data to another.
//!
//! # What can't be seen
//!
//! serde does not say which variant of an untagged enum it writes. So variants that are written alike, such as
//! `User(String)` and `Group(String)`, can only be told apart in these places:
//!
//! | where the enum is | how |
//! |---|---|
//! | it is the whole value: an event, a state, a signal, an answer | by its discriminant |
//! | it is a field of a variant of a derived `Protocol`, or an argument of a grain | by its discriminant |
//! | anywhere inside a message or answer of these, up to about 20,000 fields | by `Debug`, if both variants have data |
//!
//! Elsewhere, or if `Deserialize` also normalises the value, both arrive as the first. Give such an enum a tag.
//!
//! prost leaves out a field that equals zero, so `-0.0` arrives as `0.0`. The two are equal, so it is not refused. To keep
//! the sign, make the field `optional`. To refuse what would lose it, use `#[protocol(protobuf_exact)]`.
//!
//! # What counts as lost
//!
//! Journals, reminders and a grid's snapshots refuse stored data if a new build would lose a part of it:
//!
//! | the new type | is refused |
//! |---|---|
//! | does not read a stored field that has a value | unless it writes that field itself, as with `skip_deserializing` |
//! | reads a field but no longer writes it, as with `skip_serializing` | never: it counts as your decision |
//! | rounds a number, makes a set of numbers or strings with duplicates, or reads two keys as one variant | unless it is inside a flattened, untagged or internally tagged type |
//! | has an `Eq`, `Ord` or `Deserialize` of your own that drops items, or reads a variant as `#[serde(other)]` | never: the same build may do that too, so it counts as your decision |
//! | reads a negative `i128` as a `u128` | only in JSON |
//!
//! Inside a flattened, untagged or internally tagged type, serde hides which fields are read. There, unread fields are
//! found by sampling: up to 16 structs for each of 16 shapes per field name, and 1,024 in all. A loss outside that
//! sample is not refused.
//!
//! For a change that is not refused, declare a new version and convert the data in a migration.

mod addresses;
mod candidates;
mod check;
mod fingerprint;
pub(crate) mod json;
#[doc(hidden)]
pub mod likeness;
mod reader;
mod settings;
mod standard;
pub(crate) mod stored;
mod survey;
mod token;
mod watch;
mod writer;

use std::fmt;

use serde::Serialize;
use serde::de::DeserializeOwned;

use self::check::Typed;
use self::likeness::{Compare, by_discriminant};
pub(crate) use self::reader::Nesting;
use self::reader::Reader;
pub use self::settings::Settings;
use self::settings::is_plain_only;
pub use self::stored::decode_stored;
use self::token::Form;

/// How deeply structs, tuples, sequences and maps may nest. Each level takes stack. serde_json has the same limit.
const DEPTH_MAX: u32 = 128;

/// How many options and variants may be around a value: four for each level.
const WRAPPERS_MAX: u32 = 4 * DEPTH_MAX;

/// Where writing gives up, to protect the stack. Reading back enforces the exact limits.
const RECURSION_MAX: u32 = DEPTH_MAX + WRAPPERS_MAX + 1;

/// Why a value did not become bytes, or the reverse.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct Error(Box<str>);

type Result<T, E = Error> = std::result::Result<T, E>;

impl Error {
    #[cold]
    fn new(problem: &dyn fmt::Display) -> Self {
        Self(problem.to_string().into())
    }

    fn unreadable(problem: &dyn fmt::Display) -> Self {
        Self::new(&format_args!("it can't be read back: {problem}"))
    }

    fn too_deep() -> Self {
        Self::new(&format_args!("it nests more than {DEPTH_MAX} levels deep"))
    }
}

impl serde::ser::Error for Error {
    fn custom<T: fmt::Display>(problem: T) -> Self {
        Self::new(&problem)
    }
}

impl serde::de::Error for Error {
    fn custom<T: fmt::Display>(problem: T) -> Self {
        Self::new(&problem)
    }
}

/// Encodes many values of one type. It inspects the type once, which [`encode`] does at each call.
pub struct Encoder<T> {
    is_standard: bool,
    nesting: Nesting,
    pub(crate) compare: Compare<T>,
}

impl<T> Encoder<T> {
    /// An encoder for values of type `T`.
    pub fn new() -> Self {
        Self::with(Nesting::Containers)
    }

    pub(crate) fn with(nesting: Nesting) -> Self {
        Self { is_standard: standard::is_standard(std::any::type_name::<T>()), nesting, compare: by_discriminant }
    }
}

impl<T: Serialize + DeserializeOwned> Encoder<T> {
    /// Appends a value to `bytes`. After an error, they are unchanged.
    #[inline]
    pub fn append(&self, value: &T, bytes: &mut Vec<u8>) -> Result<(), Error> {
        let start = bytes.len();
        let outcome = match writer::write(value, Form::Plain, bytes) {
            Ok(written) if self.is_standard && !written.is_doubtful => return Ok(()),
            Ok(written) => check::settle(&Typed { value, compare: self.compare }, written, self.nesting, bytes, start),
            Err(error) => Err(error),
        };
        outcome.inspect_err(|_| bytes.truncate(start))
    }
}

impl<T> Default for Encoder<T> {
    fn default() -> Self {
        Self::new()
    }
}

impl<T> Clone for Encoder<T> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<T> Copy for Encoder<T> {}

impl<T> fmt::Debug for Encoder<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Encoder<{}>", std::any::type_name::<T>())
    }
}

/// The bytes of a value. Fields are written with their names, so that versions of a type can differ.
pub fn encode<T: Serialize + DeserializeOwned>(value: &T) -> Result<Vec<u8>, Error> {
    let mut bytes = Vec::new();
    Encoder::new().append(value, &mut bytes).map(|()| bytes)
}

/// Appends a message as Protocol Buffers, unless it nests more deeply than the 100 levels that prost reads. After an
/// error, `bytes` are unchanged.
///
/// prost leaves out a field that equals zero, so `-0.0` arrives as `0.0` unless the field is `optional`.
#[cfg(feature = "remote")]
pub fn append_protobuf<T: prost::Message + Default>(value: &T, bytes: &mut Vec<u8>) -> Result<(), Error> {
    /// Each level takes at least two bytes, so a message up to this size need not be read back.
    const SHALLOW_BYTES: usize = 200;
    let start = bytes.len();
    value.encode(bytes).map_err(|error| Error::new(&error))?;
    if bytes.len() - start > SHALLOW_BYTES
        && let Err(error) = T::decode(&bytes[start..])
    {
        bytes.truncate(start);
        return Err(Error::unreadable(&error));
    }
    Ok(())
}

/// Reads the value at the start of `bytes`.
#[inline]
pub fn decode<T: Serialize + DeserializeOwned>(bytes: &[u8]) -> Result<T, Error> {
    decode_with(Nesting::Containers, bytes)
}

/// Reads one of several values that were [appended](Encoder::append), and advances `bytes` past it.
#[inline]
pub fn decode_next<T: DeserializeOwned>(bytes: &mut &[u8]) -> Result<T, Error> {
    let mut reader = Reader::new(bytes, Nesting::Containers)?;
    let value = T::deserialize(&mut reader)?;
    *bytes = reader.rest;
    Ok(value)
}

#[inline]
pub(crate) fn decode_with<T: Serialize + DeserializeOwned>(nesting: Nesting, bytes: &[u8]) -> Result<T> {
    let mut reader = Reader::new(bytes, nesting)?;
    match T::deserialize(&mut reader) {
        Err(error) if reader.has_guessed && reader.form == Form::Plain => addresses::read(bytes, nesting).ok_or(error),
        outcome => outcome,
    }
}
