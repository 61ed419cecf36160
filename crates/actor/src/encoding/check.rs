//! Reads a value back, and decides between the plain form, the extended form and a refusal.
//!
//! The decisions are not generic, so they are compiled once and not for each type of message.

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::fingerprint::{self, Fingerprint};
use super::reader::{Nesting, Reader};
use super::token::Form;
use super::writer::{self, Written};
use super::{Error, Result, is_plain_only};
use crate::failure::caught;

/// A value that is being encoded, without its type.
pub(super) trait Subject {
    fn write(&self, form: Form, bytes: &mut Vec<u8>) -> Result<Written>;
    fn fingerprint(&self) -> Result<Fingerprint>;

    /// Reads a value of the same type. Returns its fingerprint, unless there is no reason to doubt it.
    fn read_back(&self, reader: &mut Reader<'_>, written: Written) -> Result<Option<Fingerprint>>;

    /// Reads a value of the same type. Returns whether that is [a subset](fingerprint::is_subset) of this one.
    fn reads_as_subset(&self, reader: &mut Reader<'_>) -> Result<bool>;
}

impl<T: Serialize + DeserializeOwned> Subject for T {
    #[inline]
    fn write(&self, form: Form, bytes: &mut Vec<u8>) -> Result<Written> {
        writer::write(self, form, bytes)
    }

    fn fingerprint(&self) -> Result<Fingerprint> {
        Fingerprint::of(self)
    }

    fn read_back(&self, reader: &mut Reader<'_>, written: Written) -> Result<Option<Fingerprint>> {
        let copy = reading(|| T::deserialize(&mut *reader))??;
        let is_doubtful = written.is_doubtful || written.is_flattened || reader.has_guessed;
        if is_doubtful { Fingerprint::of(&copy).map(Some) } else { Ok(None) }
    }

    fn reads_as_subset(&self, reader: &mut Reader<'_>) -> Result<bool> {
        fingerprint::is_subset(&T::deserialize(reader)?, self)
    }
}

/// A `Deserialize` that panics costs the sender only this value.
pub(super) fn reading<T>(read: impl FnOnce() -> T) -> Result<T> {
    caught(read).map_err(|panic| Error::new(&panic))
}

/// Checks the plain form that was written at `start`, and replaces it if need be.
pub(super) fn settle(
    value: &dyn Subject,
    written: Written,
    nesting: Nesting,
    bytes: &mut Vec<u8>,
    start: usize,
) -> Result<()> {
    let copy = value.read_back(&mut Reader::new(&bytes[start..], nesting)?, written);
    let Some(copy) = copy.transpose() else { return Ok(()) };
    if let Some(extended) = replacement(value, value.fingerprint()?, copy, nesting)? {
        bytes.truncate(start);
        bytes.extend(extended);
    }
    Ok(())
}

/// The extended form of a value, or `None` if plain MessagePack or JSON will do. `plain` is what that was read back as.
pub(super) fn replacement(
    value: &dyn Subject,
    sent: Fingerprint,
    plain: Result<Fingerprint>,
    nesting: Nesting,
) -> Result<Option<Vec<u8>>> {
    if plain == Ok(sent) || is_plain_only() {
        return plain.map(|_| None).map_err(|error| Error::unreadable(&error));
    }
    let mut bytes = Vec::new();
    let written = value.write(Form::Extended, &mut bytes)?;
    let mut reader = Reader::new(&bytes, nesting)?;
    let extended = value.read_back(&mut reader, Written { is_doubtful: true, ..written });
    let extended = extended.map_err(|error| Error::unreadable(&error))?;
    if extended == Some(sent) {
        return Ok(Some(bytes));
    }
    // The extended form loses nothing, so the type itself makes the change: by a wrong guess, or on purpose. A wrong
    // guess puts one type in the place of another.
    let shape = extended.map(|copy| copy.shape);
    if shape != Some(sent.shape)
        && (reader.has_guessed || written.is_flattened)
        && !value.reads_as_subset(&mut Reader::new(&bytes, nesting)?)?
    {
        return Err(Error::new(
            &"it would be read as a different value; check its untagged enums and flattened fields",
        ));
    }
    Ok((plain.ok().map(|copy| copy.shape) != shape).then_some(bytes))
}
