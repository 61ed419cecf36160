//! The records of a Kafka topic.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::value::Time;

/// What a topic holds.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Record {
    /// Records with one key go to one partition: the same that Java's client chooses.
    pub key: Option<Bytes>,
    /// `None` is a tombstone, which differs from an empty value.
    pub value: Option<Bytes>,
    /// Names can repeat. Bytes in them that are not UTF-8 are read as U+FFFD.
    pub headers: Vec<(String, Option<Bytes>)>,
    /// For `None` or 0, a sink writes the current time.
    pub timestamp: Option<Time>,
}

impl Record {
    /// A record without a key.
    pub fn new(value: impl Into<Bytes>) -> Self {
        Self { value: Some(value.into()), ..Self::default() }
    }

    /// A record with a key.
    pub fn keyed(key: impl Into<Bytes>, value: impl Into<Bytes>) -> Self {
        Self { key: Some(key.into()), ..Self::new(value) }
    }

    /// About what it takes in memory.
    pub(crate) fn size(&self) -> usize {
        let size = |bytes: &Option<Bytes>| size_of::<Bytes>() + bytes.as_ref().map_or(0, Bytes::len);
        let headers: usize = self.headers.iter().map(|(name, value)| name.len() + size(value)).sum();
        size(&self.key) + size(&self.value) + headers
    }
}

/// A record, and where it was read.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Message {
    /// Its partition.
    pub partition: u16,
    /// Its offset. Transactions and compaction leave gaps.
    pub offset: i64,
    /// The record.
    pub record: Record,
}
