//! How events and states become bytes.

use std::error::Error;

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::error::PersistenceError;

/// A value that a journal can keep.
///
/// Each type with serde's traits is one, and is stored as JSON. Stored values outlive the program that wrote them, so
/// give a new field `#[serde(default)]` and a renamed one `#[serde(alias = "..")]`. For another format, implement this
/// trait in place of serde's.
pub trait Stored: Sized {
    /// The bytes to store.
    fn to_bytes(&self) -> Result<Vec<u8>, Box<dyn Error + Send + Sync>>;

    /// The value that these bytes stand for. They may come from an older version of the program.
    fn from_bytes(bytes: &[u8]) -> Result<Self, Box<dyn Error + Send + Sync>>;
}

impl<T: Serialize + DeserializeOwned> Stored for T {
    fn to_bytes(&self) -> Result<Vec<u8>, Box<dyn Error + Send + Sync>> {
        Ok(serde_json::to_vec(self)?)
    }

    fn from_bytes(bytes: &[u8]) -> Result<Self, Box<dyn Error + Send + Sync>> {
        Ok(serde_json::from_slice(bytes)?)
    }
}

/// The bytes of a value, and the value as a replay will see it.
///
/// Some values can be written but not read, such as NaN in JSON. One of those would block its stream for ever.
pub(super) fn encode<T: Stored>(value: &T) -> Result<(Vec<u8>, T), PersistenceError> {
    let failed = |error: Box<dyn Error + Send + Sync>| PersistenceError::Encode(error.to_string());
    let bytes = value.to_bytes().map_err(failed)?;
    let read_back = T::from_bytes(&bytes).map_err(failed)?;
    Ok((bytes, read_back))
}

/// Reads what is stored at a number.
pub(super) fn decode<T: Stored>(number: u64, bytes: &[u8]) -> Result<T, PersistenceError> {
    T::from_bytes(bytes).map_err(|error| PersistenceError::Decode { number, problem: error.to_string() })
}
