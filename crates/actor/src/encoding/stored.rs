//! Notices when a type can't hold all that stored data has. Journals, reminders and the grid's snapshots all use this.
//!
//! A field counts as lost only on evidence: the reader [watches](super::watch) the type skip it or narrow its value, or
//! a [probe](buffered) shows that the type ignores it. What a type does with a value that it has read is its own affair.

mod buffered;
mod census;
#[cfg(feature = "persistence")]
mod from_json;

use std::collections::BTreeSet;

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::reader::Reader;
use super::watch::{Owner, Watch};
use super::{Error, Result, check, decode, writer};

/// Like [`decode`], for data that will be replaced by what was read. It also returns the name of a field that would be
/// lost that way: `T` skips it, as after the field was removed or renamed, or can hold only a part of its value.
pub fn decode_stored<T: Serialize + DeserializeOwned>(bytes: &[u8]) -> Result<(T, Option<String>), Error> {
    let (value, mut lost) = from_message_pack(bytes)?;
    Ok((value, lost.pop_first()))
}

/// Returns the value, and the names of all fields that would be lost.
pub(crate) fn from_message_pack<T: Serialize + DeserializeOwned>(bytes: &[u8]) -> Result<(T, BTreeSet<String>)> {
    let mut reader = Reader::watching(bytes, Watch::default())?;
    let value = T::deserialize(&mut reader).or_else(|_| decode(bytes))?;
    let lost = lost_fields(&value, bytes, reader);
    Ok((value, lost))
}

/// Returns the value, and the names of all fields that would be lost.
#[cfg(feature = "persistence")]
pub(crate) fn from_json<T: Serialize + DeserializeOwned>(json: &[u8]) -> Result<(T, BTreeSet<String>)> {
    let value = quorate_json::from_slice::<T>(json).map_err(|error| Error::new(&error))?;
    if serde_json::to_string(&value).is_ok_and(|written| from_json::is_alike(written.as_bytes(), json)) {
        return Ok((value, BTreeSet::new()));
    }
    let Some(bytes) = from_json::convert(json) else { return Ok((value, BTreeSet::new())) };
    let mut reader = Reader::watching(&bytes, Watch::of_json(true))?;
    // The value is the one from the JSON. If a type reads nothing else, what was seen up to there still counts.
    drop(T::deserialize(&mut reader));
    let lost = lost_fields(&value, &bytes, reader);
    Ok((value, lost))
}

/// Turns one thing into the bytes of a value. `None` if the type fails.
type ToBytes<'a, From> = &'a dyn Fn(&From) -> Option<Vec<u8>>;

/// What the search needs of a type and its value, so that it is compiled only once.
struct Type<'a> {
    /// Writes the value, with nil for the fields of this name that it would leave out.
    reveal: ToBytes<'a, str>,
    /// Reads other bytes, and writes their value.
    rewrite: ToBytes<'a, [u8]>,
    /// Reads other bytes.
    read: &'a dyn Fn(&mut Reader<'_>),
}

fn lost_fields<T: Serialize + DeserializeOwned>(value: &T, stored: &[u8], reader: Reader<'_>) -> BTreeSet<String> {
    let form = reader.form;
    let watch = reader.watch.unwrap_or_default();
    let write = |value: &T, revealed: Option<&str>| {
        let mut bytes = Vec::new();
        writer::write_revealing(value, form, revealed, &mut bytes).ok().map(|_| bytes)
    };
    let rewrite = |bytes: &[u8]| {
        let mut reader = Reader::watching(bytes, Watch::of_json(watch.is_json)).ok()?;
        write(&check::reading(|| T::deserialize(&mut reader)).ok()?.ok()?, None)
    };
    let of_value = Type {
        reveal: &|name| write(value, Some(name)),
        rewrite: &rewrite,
        read: &|reader| drop(check::reading(|| T::deserialize(reader))),
    };
    let is_suspect = !watch.skipped.is_empty() || !watch.buffered.is_empty();
    let written = is_suspect.then(|| write(value, None)).flatten();
    judge(&watch, stored, written.as_deref(), &of_value)
}

/// `written` is what the value writes, if that is needed and possible.
fn judge(watch: &Watch<'_>, stored: &[u8], written: Option<&[u8]>, of_value: &Type<'_>) -> BTreeSet<String> {
    let mut skipped = watch.skipped.clone();
    // A struct may write fields that it never reads, such as a tag or derived ones.
    let excuse = |skipped: &mut BTreeSet<(Owner, &str)>, bytes: &[u8]| {
        let Ok(mut reader) = Reader::watching(bytes, Watch::of_written()) else { return };
        (of_value.read)(&mut reader);
        let never_read = reader.watch.unwrap_or_default().skipped;
        skipped.retain(|field| !never_read.contains(field));
    };
    if let Some(written) = written.filter(|_| !skipped.is_empty()) {
        excuse(&mut skipped, written);
        for name in BTreeSet::from_iter(skipped.iter().map(|(_, name)| *name)) {
            if let Some(revealed) = (of_value.reveal)(name).filter(|bytes| bytes.len() > written.len()) {
                excuse(&mut skipped, &revealed);
            }
        }
    }
    let names = skipped.into_iter().map(|(_, name)| name).chain(watch.narrowed.iter().copied());
    let mut lost = BTreeSet::from_iter(names.map(str::to_owned));
    if let Some(written) = written.filter(|written| !watch.buffered.is_empty() && *written != stored) {
        lost.extend(buffered::lost_fields(stored, &watch.buffered, written, of_value));
    }
    lost
}

#[cfg(test)]
mod tests {
    use serde::Deserialize;

    use super::super::encode;
    use super::*;

    #[derive(Serialize, Deserialize)]
    struct Old {
        tip: Option<u8>,
        amount: u8,
    }

    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    struct New {
        amount: u8,
        #[serde(skip_deserializing)]
        derived: u8,
    }

    #[test]
    fn a_type_that_holds_only_a_part_of_a_value_loses_it() {
        let as_f32 = |number: f64| decode_stored::<f32>(&encode(&number).unwrap()).unwrap().1.is_some();
        assert_eq!([0.5, 123_456_789.25].map(as_f32), [false, true]);
        let as_set = |items: [u8; 2]| decode_stored::<BTreeSet<u8>>(&encode(&items).unwrap()).unwrap().1.is_some();
        assert_eq!([[5, 7], [5, 5]].map(as_set), [false, true]);
    }

    #[test]
    fn only_a_field_whose_value_would_be_lost_is_named() {
        let read = |bytes: Vec<u8>| decode_stored::<Vec<New>>(&bytes).unwrap().1;
        assert_eq!(read(encode(&[Old { tip: None, amount: 1 }]).unwrap()), None);
        assert_eq!(read(encode(&[New { amount: 1, derived: 0 }]).unwrap()), None);
        let two = [Old { tip: Some(2), amount: 1 }, Old { tip: Some(3), amount: 1 }];
        assert_eq!(read(encode(&two).unwrap()).as_deref(), Some("tip"));
    }
}
