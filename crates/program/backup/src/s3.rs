//! Snapshots in S3-compatible storage.

mod bucket;
mod objects;
mod requests;

pub use self::bucket::{Bucket, Encryption, Endpoint};
pub(crate) use self::objects::Objects;
