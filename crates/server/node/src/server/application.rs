//! The state as consensus drives it: decode, apply, publish, wake.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use quorate_base::Host;
use quorate_consensus::{
    Application, Commands, RestoreError, SnapshotRecords, SnapshotSink, SnapshotSource, UnreadableCommand,
};
use quorate_protocol::codec::{self, Malformed};
use quorate_state::history::{Entry, Event, Gap, KeyChange, Log, What};
use quorate_state::{Author, Changes, Command, Response, State, StateBuilder};
use tokio::time::Instant;
use tracing::field::display;
use tracing::{info, warn};

use crate::store::Store;

/// A batch that touches this many topics has changed so much that freeing the previous state may take a long time.
const TOPICS_MANY: usize = 1024;

/// A write that changes this many keys is logged. No transaction has as many steps, so it takes a recursive delete.
const KEYS_MANY: u32 = 129;

/// How often to check whether readers still hold an old state. Until they let go, it only costs memory.
const RETIRED_POLL: Duration = Duration::from_millis(100);

/// The replicated state.
pub(crate) struct Replicated {
    state: State,
    host: Host,
    store: Arc<Store>,
    /// The index of the last change to keys that was looked at for the log.
    reported: u64,
}

impl Replicated {
    pub(crate) fn new(host: Host, store: Arc<Store>) -> Self {
        Self { state: State::default(), host, store, reported: 0 }
    }

    /// Logs the last change to keys if it is new and large, with the index by which it can be undone.
    fn report_bulk_change(&mut self) {
        let Some(entry) = last_change_to_keys(&self.state).filter(|entry| entry.index > self.reported) else { return };
        self.reported = entry.index;
        let index = entry.index;
        let accessor = if let Author::Token(accessor) = entry.author { Some(display(accessor)) } else { None };
        // The last large change has only a gap in its log.
        let entry =
            self.state.history().and_then(|history| history.entries_at(Log::Keys, index).next()).unwrap_or(entry);
        match (&entry.what, entry.what.event()) {
            (What::Key(KeyChange { keys_in_command: keys @ KEYS_MANY.., .. }), _) => {
                info!(index, keys, accessor, "one write changed or deleted many keys");
            }
            (_, Some(Event::KeysUnknown(_, Gap::TooLarge(keys)))) => {
                warn!(
                    index,
                    keys, accessor, "one write changed or deleted too many keys for the history; it can't be undone"
                );
            }
            _ => {}
        }
    }

    /// Logs that a restore, which is not published yet, has turned old values off.
    fn report_restore(&self) {
        let keeps_values = |state: &State| state.history().is_some_and(|history| history.settings().keeps_values);
        let before = self.store.published();
        if before.restored() != self.state.restored() && keeps_values(&before) && !keeps_values(&self.state) {
            warn!(
                "the snapshot doesn't say that old values may be kept, so from now on they aren't, and nothing can be undone; \
                 exclude your secrets and turn them on with quorate operator history set"
            );
        }
    }

    /// Publishes a state that was loaded. Its changes are old news.
    fn publish_loaded(&mut self) {
        self.reported = last_change_to_keys(&self.state).map_or(0, |entry| entry.index);
        self.publish(&Changes::everything());
    }

    /// Publishes a batch to readers, then wakes the watchers of the topics it touched.
    fn publish(&self, changes: &Changes) {
        let state = Arc::new(self.state.clone());
        let before = self.store.watches.publish(changes, || self.store.published.swap(state));
        if changes.everything || changes.topics.len() >= TOPICS_MANY {
            retire(&self.host, before);
        }
        self.store.follow(&self.state, changes);
    }
}

fn last_change_to_keys(state: &State) -> Option<&Entry> {
    state.history()?.newest(Log::Keys)
}

/// Frees a state that a long batch replaced, once its last reader is done with it. It may be the last to hold a million
/// entries, and a reader on the runtime's thread must not be the one that frees them.
fn retire(host: &Host, state: Arc<State>) {
    let tasks = host.tasks.clone();
    host.spawn(async move {
        while Arc::strong_count(&state) > 1 {
            tokio::time::sleep(RETIRED_POLL).await;
        }
        tasks.spawn_blocking(Box::new(move || drop(state)));
    });
}

/// Describes a command that can't be read, and what to do.
fn unreadable(error: Malformed) -> UnreadableCommand {
    UnreadableCommand(match error {
        // This error names both formats and says what to do.
        Malformed::Newer { .. } => format!("a command of {error}"),
        error => format!("a command that this Quorate can't read: {error}; start the Quorate that wrote it"),
    })
}

impl Application for Replicated {
    type Command = Command;
    type Response = Response;

    fn decode(bytes: Bytes) -> Result<Command, UnreadableCommand> {
        codec::decode_command(&bytes).map_err(unreadable)
    }

    fn is_long(&self, commands: &[(u64, Command)]) -> bool {
        self.state.is_long(commands.iter().map(|(_, command)| &command.operation))
    }

    fn apply(&mut self, commands: Commands<'_, Command>, responses: &mut Vec<Response>) {
        let mut changes = Changes::default();
        for (index, command) in commands {
            #[cfg(feature = "simulator")]
            let command = crate::hooks::hooks().before_apply(&mut self.state, index, command, &mut changes);
            let kind = self.store.metrics.kind_of(&command.operation);
            let started = Instant::now();
            responses.push(self.state.apply(index, command, &mut changes));
            self.store.metrics.applied(kind, started.elapsed());
            self.report_bulk_change();
        }
        if changes.everything {
            self.report_restore();
        }
        #[cfg(feature = "simulator")]
        crate::hooks::hooks().before_publish(&self.state, &mut changes);
        self.publish(&changes);
    }

    fn replay(&mut self, commands: Commands<'_, Command>) {
        // Nobody reads the state yet, so the topics touched are not collected. The state is not published after each
        // batch either: as long as there are no copies, it is changed in place.
        self.store.published.store(Arc::default());
        let mut changes = Changes::everything();
        for (index, command) in commands {
            self.state.apply(index, command, &mut changes);
        }
    }

    fn end_replay(&mut self) {
        self.publish_loaded();
    }

    fn snapshot(&self) -> Box<dyn SnapshotSource> {
        Box::new(StateCopy(self.state.clone()))
    }

    fn restore(&mut self, _last_index: u64, records: &mut dyn SnapshotRecords) -> Result<(), RestoreError> {
        let mut builder = StateBuilder::default();
        let mut reader = codec::SnapshotReader::default();
        while let Some(bytes) = records.next()? {
            let record =
                reader.read(bytes).map_err(|error| RestoreError::Unacceptable(format!("a record: {error}")))?;
            if let Some(record) = record {
                builder.push(record);
            }
        }
        self.state = builder.finish();
        self.publish_loaded();
        Ok(())
    }
}

/// A copy of the state, to be written to a snapshot file.
struct StateCopy(State);

impl SnapshotSource for StateCopy {
    fn write(self: Box<Self>, sink: &mut dyn SnapshotSink) -> io::Result<()> {
        let format = self.0.format();
        if let Some(mark) = codec::encode_format(format) {
            sink.record(&mark)?;
        }
        let mut bytes = Vec::new();
        for record in self.0.records() {
            bytes.clear();
            codec::encode_record(&record, format, &mut bytes).map_err(io::Error::other)?;
            sink.record(&bytes)?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_error_for_a_newer_format_names_both_formats_and_what_to_do() {
        let error = Replicated::decode(Bytes::from_static(&[200])).unwrap_err().to_string();
        let newest = codec::FORMAT_NEWEST;
        assert_eq!(
            error,
            format!(
                "a command of format 200, and this Quorate reads formats up to {newest}; start the version of Quorate \
                 that wrote it, or a later one"
            )
        );
        let error = Replicated::decode(Bytes::from_static(&[1, 1, 255])).unwrap_err().to_string();
        assert!(error.contains("the unknown tag 255") && error.contains("start the Quorate that wrote it"), "{error}");
    }
}
