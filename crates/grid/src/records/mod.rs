//! The values that connectors read and write. They lie below `flow`, whose queues weigh them.

#[cfg(feature = "kafka")]
pub(crate) mod kafka;
#[cfg(all(feature = "files", unix))]
pub(crate) mod lines;
