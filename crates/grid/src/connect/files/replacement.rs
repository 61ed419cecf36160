//! What the user says about a file that takes the name of a log which was not rotated.

/// What it means if a new file takes the name of a log that was not rotated. The files can't show that: a copy from
/// rsync looks like the log of a program that has deleted the old one and written the same lines again.
///
/// See [`FileSource::on_replaced`](super::FileSource::on_replaced).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Replacement {
    /// It has new lines, whatever they look like, and is read from its start. Use it for a program that deletes its log,
    /// or keeps it under a name such as `app.log.old`.
    NewLog,
    /// It is a later copy of the same log, as rsync makes, and is continued where the old file was left. If it does not
    /// start with the old file's text, that is [`Lost`](crate::connect::ConnectError::Lost).
    ///
    /// Rotated files may be replaced by copies too; see [the guide](crate::guide::connectors#following-logs).
    SameLog,
}
