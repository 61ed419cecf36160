//! Notices when a type has stopped reading a field that stored data has.

use std::cell::RefCell;
use std::collections::BTreeSet;

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::reader::{Nesting, Reader};
use super::token::{Form, Token};
use super::{Error, decode, writer};

/// Like [`decode`], for data that will be replaced by what was read. It also returns the name of a field whose value
/// would be lost that way, because `T` skips it. That happens after a field was removed or renamed.
///
/// It can't see what a flattened, untagged or internally tagged type skips.
pub fn decode_stored<T: Serialize + DeserializeOwned>(bytes: &[u8]) -> Result<(T, Option<String>), Error> {
    let Some((value, form, skipped)) = read::<T>(bytes) else { return Ok((decode(bytes)?, None)) };
    if skipped.is_empty() {
        return Ok((value, None));
    }
    // A type may write fields that it never reads, such as derived ones.
    let mut again = Vec::new();
    writer::write(&value, form, &mut again)?;
    let always_skipped = read::<T>(&again).map(|(_, _, skipped)| skipped).unwrap_or_default();
    Ok((value, skipped.into_iter().find(|field| !always_skipped.contains(field))))
}

/// Also returns the names of the fields that were skipped.
fn read<T: DeserializeOwned>(bytes: &[u8]) -> Option<(T, Form, BTreeSet<String>)> {
    let skipped = RefCell::new(BTreeSet::new());
    let on_skip = |mut key: &[u8]| {
        let name = if let Some(Token::Text(name)) = Token::try_read(&mut key) { name } else { "?" };
        if !skipped.borrow().contains(name) {
            skipped.borrow_mut().insert(name.to_owned());
        }
    };
    let mut reader = Reader::new(bytes, Nesting::Containers).ok()?;
    reader.on_skip = Some(&on_skip);
    Some((T::deserialize(&mut reader).ok()?, reader.form, skipped.take()))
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
    fn only_a_field_whose_value_would_be_lost_is_named() {
        let read = |bytes: Vec<u8>| decode_stored::<Vec<New>>(&bytes).unwrap().1;
        assert_eq!(read(encode(&[Old { tip: None, amount: 1 }]).unwrap()), None);
        assert_eq!(read(encode(&[New { amount: 1, derived: 0 }]).unwrap()), None);
        let two = [Old { tip: Some(2), amount: 1 }, Old { tip: Some(3), amount: 1 }];
        assert_eq!(read(encode(&two).unwrap()).as_deref(), Some("tip"));
    }
}
