//! Notices when a type can't hold all that stored data has. Journals, reminders and the grid's snapshots all use this.
//!
//! The value is read, and written again. Mostly that gives the stored bytes. If not, [`comparison`] goes through both,
//! place by place.

mod comparison;
mod nodes;

use std::any::type_name;
use std::collections::BTreeSet;

use serde::Serialize;
use serde::de::DeserializeOwned;

use self::nodes::Syntax;
use super::reader::{Nesting, Reader};
use super::standard::holds_all_it_reads;
use super::token::{Form, NIL};
use super::{Error, Result, check, decode, writer};

/// Like [`decode`], for data that will be replaced by what was read. It also returns the name of a field that would be
/// lost that way: `T` skips it, as after the field was removed or renamed, or can hold only a part of its value.
pub fn decode_stored<T: Serialize + DeserializeOwned>(bytes: &[u8]) -> Result<(T, Option<String>), Error> {
    let (value, mut lost) = from_message_pack(bytes)?;
    Ok((value, lost.pop_first()))
}

/// Returns the value, and the names of all fields that would be lost.
pub(crate) fn from_message_pack<T: Serialize + DeserializeOwned>(bytes: &[u8]) -> Result<(T, BTreeSet<String>)> {
    let value = decode::<T>(bytes)?;
    if holds_all_it_reads(type_name::<T>()) {
        return Ok((value, BTreeSet::new()));
    }
    let form = Reader::new(bytes, Nesting::Containers)?.form;
    let mut written = Vec::with_capacity(bytes.len());
    if writer::write(&value, form, &mut written).is_ok() && is_alike(bytes, &written) {
        return Ok((value, BTreeSet::new()));
    }
    let lost = lost_fields(&value, bytes, Syntax::MessagePack, form, decode);
    Ok((value, lost))
}

/// Returns the value, and the names of all fields that would be lost.
#[cfg(feature = "persistence")]
pub(crate) fn from_json<T: Serialize + DeserializeOwned>(bytes: &[u8]) -> Result<(T, BTreeSet<String>)> {
    let read = |bytes: &[u8]| quorate_json::from_slice::<T>(bytes).map_err(|error| Error::new(&error));
    let value = read(bytes)?;
    if serde_json::to_string(&value).is_ok_and(|written| is_alike(bytes, written.as_bytes())) {
        return Ok((value, BTreeSet::new()));
    }
    let lost = lost_fields(&value, bytes, Syntax::Json, Form::Extended, read);
    Ok((value, lost))
}

fn lost_fields<T: Serialize>(
    value: &T,
    stored: &[u8],
    syntax: Syntax,
    form: Form,
    read: fn(&[u8]) -> Result<T>,
) -> BTreeSet<String> {
    // A variant that is only ever read has no outline. All its fields are then probed.
    let outline = |value: &T| writer::write_outline(value, form).unwrap_or_else(|_| vec![NIL]);
    let reread = |bytes: &[u8]| check::reading(|| read(bytes).map(|value| outline(&value))).ok()?.ok();
    comparison::lost_fields(syntax, stored, &outline(value), &reread)
}

/// Whether both have the same bytes in any order, as two copies of a `HashMap` do.
fn is_alike(one: &[u8], other: &[u8]) -> bool {
    let counts = |bytes: &[u8]| {
        let mut counts = [0_usize; 256];
        bytes.iter().for_each(|byte| counts[usize::from(*byte)] += 1);
        counts
    };
    one.len() == other.len() && (one == other || counts(one) == counts(other))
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
