//! The replicated state as this crate sees it, and how copies of it are passed on.

use std::io;

use bytes::Bytes;

/// The replicated state. Its methods are called one at a time and in log order, but not always on the same thread.
pub trait Application: Send + 'static {
    /// A decoded command.
    type Command: Send + Sync + 'static;
    /// The response to a command.
    type Response: Send + Sync + 'static;

    /// Decodes a command from the log. After an error nothing more is applied and the server drops out, because
    /// skipping a command would make its state differ from its peers'.
    fn decode(bytes: Bytes) -> Result<Self::Command, UnreadableCommand>;

    /// Whether applying these commands, or freeing what they remove, may take longer than other work on the same thread
    /// can wait. If so, a different thread applies them. This call itself must be quick.
    fn is_long(&self, commands: &[(u64, Self::Command)]) -> bool;

    /// Applies committed commands in log order, each with its log index, and pushes exactly one response for each. When
    /// this returns, readers must see the new state, because proposers are answered right after. It can't fail: an
    /// unacceptable command gets an error as its response. One call has at most [`APPLY_BATCH_MAX`] commands.
    fn apply(&mut self, commands: Commands<'_, Self::Command>, responses: &mut Vec<Self::Response>);

    /// Applies commands like [`Application::apply`], but during startup: nobody is waiting for responses, and nobody
    /// reads the state until [`Application::end_replay`].
    fn replay(&mut self, commands: Commands<'_, Self::Command>) {
        self.apply(commands, &mut Vec::new());
    }

    /// Called once startup has applied everything known to be committed. From then on the state is read.
    fn end_replay(&mut self) {}

    /// A cheap copy of the state, to be written on another thread while commands are still applied.
    fn snapshot(&self) -> Box<dyn SnapshotSource>;

    /// Replaces the whole state with the records of a snapshot, at startup and when a snapshot is installed.
    /// `last_index` is the last entry that the snapshot covers. After an error the state is not used again: the server
    /// stops.
    fn restore(&mut self, last_index: u64, records: &mut dyn SnapshotRecords) -> Result<(), RestoreError>;
}

/// The commands of one call of [`Application::apply`], each with its log index.
pub type Commands<'a, C> = std::vec::Drain<'a, (u64, C)>;

/// A command in the log that this program cannot read.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct UnreadableCommand(
    /// What is wrong with it and what to do. It completes the sentence "entry 17 of the log holds".
    pub String,
);

/// The maximum number of commands in one call of [`Application::apply`]. During the replay of a long log, other tasks
/// get a turn after each call.
pub const APPLY_BATCH_MAX: usize = 4096;

/// A copy of the state that can be written out on any thread.
pub trait SnapshotSource: Send {
    /// Writes the copy as records.
    fn write(self: Box<Self>, sink: &mut dyn SnapshotSink) -> io::Result<()>;
}

/// Receives the records of a snapshot.
pub trait SnapshotSink {
    /// Adds a record of at most [`SNAPSHOT_RECORD_BYTES_MAX`] bytes.
    fn record(&mut self, bytes: &[u8]) -> io::Result<()>;
}

/// The longest record of a snapshot. A greater length in a file means damage; no memory is allocated for it.
pub const SNAPSHOT_RECORD_BYTES_MAX: usize = 64 << 20;

/// Returns the records of a snapshot in the order in which they were written.
pub trait SnapshotRecords {
    /// The next record; `None` after the last one.
    fn next(&mut self) -> Result<Option<&[u8]>, SnapshotError>;
}

/// What to do about a data directory that can't be used. It may hold the only copy, so nothing is to be removed.
pub const REMEDY: &str = "first bring back all other servers; once they have a leader, move the data directory aside, and \
                          this server gets the data from them. Without any intact server, start empty and restore a \
                          snapshot. Never put an older copy of the directory into a cluster: that can lose writes";

/// Why a snapshot file can't be read. Names the file, the position and what to do.
#[derive(Debug, thiserror::Error)]
pub enum SnapshotError {
    /// The file system failed.
    #[error("snapshot {file}: {source}")]
    Io {
        file: String,
        /// The file system's error.
        source: io::Error,
    },
    /// The file was changed after it was written.
    #[error("snapshot {file} is damaged at byte {offset}: {what}; {REMEDY}")]
    Damaged {
        file: String,
        /// The position of the damage.
        offset: u64,
        /// What is wrong there.
        what: String,
    },
    /// The file's version is newer than this program.
    #[error(
        "snapshot {file} has format version {version}, and this program reads up to {newest}; use a newer version of this program"
    )]
    Version {
        file: String,
        /// The file's version.
        version: u32,
        /// The newest version that can be read.
        newest: u32,
    },
}

/// Why no state could be built from a snapshot's records.
#[derive(Debug, thiserror::Error)]
pub enum RestoreError {
    /// The file could not be read.
    #[error(transparent)]
    Snapshot(#[from] SnapshotError),
    /// The records are intact, but the application can't build a state from them.
    #[error("can't restore the state from the snapshot: {0}")]
    Unacceptable(String),
}
