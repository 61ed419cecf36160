//! Converts between records of the state and the entries of `state.bin`.
//!
//! Each entry is one of Consul's structs in MessagePack, with the field names of Go. Readers ignore unknown fields, so fields
//! that only newer releases have are written, too.

mod key;
mod read;
mod virtual_ip;
mod write;

pub use self::key::read_key;
pub(crate) use self::read::EntryReader;
pub(crate) use self::write::write;
