//! Snapshots in S3-compatible storage.

mod bucket;
mod objects;

pub use self::bucket::{Bucket, Encryption};
pub(crate) use self::objects::Objects;
