//! Reads a value back, and decides between the plain form, the extended form and a refusal.
//!
//! The decisions are not generic, so they are compiled once and not for each type of message.

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::fingerprint::{self, Fingerprint};
use super::likeness::{Compare, Likeness};
use super::reader::{Nesting, Reader};
use super::survey::Survey;
use super::token::Form;
use super::writer::{self, Written};
use super::{Error, Result, is_plain_only};
use crate::failure::caught;

/// A value that is being encoded, without its type.
pub(super) trait Subject {
    fn write(&self, form: Form, bytes: &mut Vec<u8>) -> Result<Written>;
    fn fingerprint(&self) -> Result<Fingerprint>;

    /// Reads a value of the same type. Returns what it is like, unless there is no reason to doubt it.
    fn read_back(&self, reader: &mut Reader<'_>, written: Written) -> Result<Option<ReadBack>>;

    /// Reads a value of the same type. Returns the surveys of this one and of that.
    fn surveys(&self, reader: &mut Reader<'_>) -> Result<[Survey; 2]>;
}

/// What is known of the copy of a value.
pub(super) struct ReadBack {
    fingerprint: Fingerprint,
    likeness: Likeness,
}

impl ReadBack {
    fn is(&self, sent: Fingerprint) -> bool {
        self.fingerprint == sent && !matches!(self.likeness, Likeness::Swapped(_))
    }
}

pub(super) struct Typed<'a, T> {
    pub(super) value: &'a T,
    pub(super) compare: Compare<T>,
}

impl<T: Serialize> Typed<'_, T> {
    pub(super) fn inspect(&self, copy: &T) -> Result<ReadBack> {
        let likeness = compared(&|| (self.compare)(self.value, copy));
        Ok(ReadBack { fingerprint: Fingerprint::of(copy)?, likeness })
    }
}

fn compared(compare: &dyn Fn() -> Likeness) -> Likeness {
    caught(compare).unwrap_or(Likeness::Alike)
}

impl<T: Serialize + DeserializeOwned> Subject for Typed<'_, T> {
    fn write(&self, form: Form, bytes: &mut Vec<u8>) -> Result<Written> {
        writer::write(self.value, form, bytes)
    }

    fn fingerprint(&self) -> Result<Fingerprint> {
        Fingerprint::of(self.value)
    }

    fn read_back(&self, reader: &mut Reader<'_>, written: Written) -> Result<Option<ReadBack>> {
        let copy = reading(|| T::deserialize(&mut *reader))??;
        let is_doubtful = written.is_doubtful || written.is_flattened || reader.has_guessed;
        if is_doubtful { self.inspect(&copy).map(Some) } else { Ok(None) }
    }

    fn surveys(&self, reader: &mut Reader<'_>) -> Result<[Survey; 2]> {
        Ok([fingerprint::survey(self.value)?, fingerprint::survey(&T::deserialize(reader)?)?])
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
    plain: Result<ReadBack>,
    nesting: Nesting,
) -> Result<Option<Vec<u8>>> {
    if plain.as_ref().is_ok_and(|copy| copy.is(sent)) || is_plain_only() {
        return plain.map(|_| None).map_err(|error| Error::unreadable(&error));
    }
    let plain = plain.ok().map(|copy| copy.fingerprint);
    let is_like_plain =
        |other: Fingerprint| plain.is_some_and(|it| (it.shape, it.fragile) == (other.shape, other.fragile));
    match Trial::run(value, Form::Extended, nesting) {
        Ok(trial) => {
            trial.refuse_wrong_guess(value, sent, nesting)?;
            let extended = trial.copy.fingerprint;
            let is_better = !is_like_plain(extended) || (extended == sent && plain != Some(sent));
            Ok(is_better.then_some(trial.bytes))
        }
        // A type with its own convention for `null` may read only the plain form. That will do if it loses nothing.
        Err(error) => match Trial::run(value, Form::Plain, nesting) {
            Ok(trial) if is_like_plain(trial.copy.fingerprint) && trial.copy.fingerprint.fragile == sent.fragile => {
                trial.refuse_wrong_guess(value, sent, nesting).map(|()| None)
            }
            _ => Err(error),
        },
    }
}

/// A value that was written and read back.
struct Trial {
    bytes: Vec<u8>,
    copy: ReadBack,
    has_guessed: bool,
}

impl Trial {
    fn run(value: &dyn Subject, form: Form, nesting: Nesting) -> Result<Self> {
        let mut bytes = Vec::new();
        let written = value.write(form, &mut bytes)?;
        let mut reader = Reader::new(&bytes, nesting)?;
        let copy = value.read_back(&mut reader, Written { is_doubtful: true, ..written });
        let copy = copy.map_err(|error| Error::unreadable(&error))?.expect("a doubtful copy is inspected");
        Ok(Self { has_guessed: reader.has_guessed || written.is_flattened, bytes, copy })
    }

    /// The form has lost nothing, so the type itself makes any change: by a wrong guess, or on purpose.
    fn refuse_wrong_guess(&self, value: &dyn Subject, sent: Fingerprint, nesting: Nesting) -> Result<()> {
        let surveys = || value.surveys(&mut Reader::new(&self.bytes, nesting)?);
        let change = match &self.copy.likeness {
            _ if !self.has_guessed => None,
            Likeness::Swapped(swap) if self.copy.fingerprint == sent => {
                (!surveys()?[0].has_allowed).then(|| swap.clone())
            }
            _ if self.copy.fingerprint.shape == sent.shape => None,
            _ => {
                let [sent, copy] = surveys()?;
                sent.replaced_in(&copy).map(|name| format!("`{name}` would get a different variant or other fields"))
            }
        };
        let Some(change) = change else { return Ok(()) };
        Err(Error::new(&format_args!(
            "it would be read as a different value: {change}; check its untagged enums and flattened fields, \
             or use `encoding::Settings::allow_changes` for that type if the change is intended"
        )))
    }
}
