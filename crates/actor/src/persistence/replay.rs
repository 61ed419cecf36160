//! Rebuilds event-sourced state from a stream: from its snapshot if that can be read, and otherwise from the start.

use super::error::PersistenceError;
use super::journal::{Journal, Opened};
use super::stored::Stored;
use super::versions::{UnknownFields, Versions};
use crate::failure::caught;
use crate::observer::{Progress, note_in_task};

/// State that is the sum of its events. The default is the state before the first one.
pub trait EventSourced: Stored + Default {
    /// Something that has happened.
    type Event: Stored;

    /// Changes the state. This runs again at each replay, so it must depend on nothing but the state and the event,
    /// and do nothing else. It can't refuse: check a command before you persist its event.
    ///
    /// If it panics on a new event, that event is not stored.
    fn apply(&mut self, event: &Self::Event);
}

/// How this build reads its streams.
pub(super) struct Replay<S: EventSourced> {
    pub(super) states: Versions<S>,
    pub(super) events: Versions<S::Event>,
    /// Events that are left out, by stream and number.
    pub(super) skipped: Vec<(String, u64)>,
}

/// How a state was rebuilt.
pub(super) struct Replayed {
    /// The number of the last event in the snapshot that it started from.
    pub(super) snapshot: u64,
    pub(super) has_skipped: bool,
    pub(super) unread: Option<Box<Unread>>,
}

impl Replayed {
    fn note_partial_event(&mut self, stream: &str, cause: PersistenceError) {
        self.unread.get_or_insert_with(|| {
            tracing::warn!(stream, %cause, "an event was read in part, so the stream gets no snapshot");
            Box::new(Unread { cause, is_abandoned: false })
        });
    }
}

/// A stored snapshot or event that this build can't read, or only in part.
pub(super) struct Unread {
    cause: PersistenceError,
    /// Whether it is missing, or of a version that the program has given up on.
    pub(super) is_abandoned: bool,
}

impl Unread {
    /// Why neither it nor its events may go.
    pub(super) fn refusal(&self) -> PersistenceError {
        let PersistenceError::Decode { number, problem } = &self.cause else { return self.cause.clone() };
        let remedy = "it stays with its events, unless you use `replace_unreadable_snapshots` or, for a state, a higher `version`";
        PersistenceError::Decode { number: *number, problem: format!("{problem}; {remedy}") }
    }
}

impl<S: EventSourced> Replay<S> {
    pub(super) fn new() -> Self {
        Self { states: Versions::new(), events: Versions::new(), skipped: Vec::new() }
    }

    pub(super) fn check(&self) -> Result<(), PersistenceError> {
        self.states.check().and(self.events.check())
    }

    /// Rebuilds the state of an actor.
    pub(super) async fn open(
        &self,
        state: &mut S,
        journal: &dyn Journal,
        stream: &str,
        opened: &Opened,
    ) -> Result<Replayed, PersistenceError> {
        let outcome = self.run(state, journal, stream, opened, (UnknownFields::Refuse, UnknownFields::Ignore)).await;
        // Only a snapshot whose events are all kept may be read in part.
        let may_drop = opened.head.deleted == 0 && opened.head.snapshot > 0 && !self.states.is_declared();
        match outcome {
            Err(PersistenceError::Decode { .. } | PersistenceError::Apply { .. }) if may_drop => {
                let lenient = (UnknownFields::LogIfRemoved, UnknownFields::Ignore);
                let replayed = self.run(state, journal, stream, opened, lenient).await?;
                let cause = snapshot(&self.states, stream, opened, UnknownFields::Refuse).err();
                Ok(Replayed { unread: cause.map(|cause| self.unread(opened, cause)).or(replayed.unread), ..replayed })
            }
            outcome => outcome,
        }
    }

    /// Rebuilds a state only to see whether all of it can be read.
    pub(super) async fn try_out(
        &self,
        state: &mut S,
        journal: &dyn Journal,
        stream: &str,
        opened: &Opened,
    ) -> Result<Replayed, PersistenceError> {
        self.run(state, journal, stream, opened, (UnknownFields::Refuse, UnknownFields::Refuse)).await
    }

    async fn run(
        &self,
        state: &mut S,
        journal: &dyn Journal,
        stream: &str,
        opened: &Opened,
        (in_snapshot, in_events): (UnknownFields, UnknownFields),
    ) -> Result<Replayed, PersistenceError> {
        let last = opened.head.last;
        let mut replayed = self.start(state, stream, opened, in_snapshot)?;
        // Events that were read only in part must not replace a snapshot.
        let in_events = if replayed.snapshot < opened.head.snapshot { UnknownFields::Refuse } else { in_events };
        let mut applied = replayed.snapshot;
        while applied < last {
            let page = journal.read(stream, applied).await?;
            note_in_task(Progress::Replayed);
            if page.is_empty() {
                return Err(PersistenceError::Missing(applied + 1));
            }
            for (number, bytes) in (applied + 1..=last).zip(page) {
                if self.skipped.iter().any(|skipped| (&*skipped.0, skipped.1) == (stream, number)) {
                    tracing::warn!(stream, number, "skipping a stored event");
                    replayed.has_skipped = true;
                } else {
                    let decode = |unknown| self.events.decode(stream, number, &bytes, unknown);
                    let event = match decode(UnknownFields::Refuse) {
                        Ok(event) => event,
                        Err(cause) => decode(in_events).inspect(|_| replayed.note_partial_event(stream, cause))?,
                    };
                    apply(state, stream, number, &event)?;
                }
                applied = number;
            }
        }
        Ok(replayed)
    }

    /// Sets the state to start from.
    fn start(
        &self,
        state: &mut S,
        stream: &str,
        opened: &Opened,
        unknown: UnknownFields,
    ) -> Result<Replayed, PersistenceError> {
        let head = opened.head;
        match snapshot(&self.states, stream, opened, unknown) {
            Ok(found) => *state = found,
            Err(PersistenceError::Decode { number, problem }) if head.deleted > 0 => {
                let problem =
                    format!("{problem}; the events up to {} were deleted, so they can't replace it", head.deleted);
                return Err(PersistenceError::Decode { number, problem });
            }
            Err(error) => {
                tracing::warn!(stream, %error, "can't read the snapshot; replaying all events");
                *state = S::default();
                return Ok(Replayed { snapshot: 0, has_skipped: false, unread: Some(self.unread(opened, error)) });
            }
        }
        Ok(Replayed { snapshot: head.snapshot, has_skipped: false, unread: None })
    }

    fn unread(&self, opened: &Opened, cause: PersistenceError) -> Box<Unread> {
        let is_abandoned = opened.snapshot.as_ref().is_none_or(|bytes| self.states.is_abandoned(bytes));
        Box::new(Unread { cause, is_abandoned })
    }
}

/// The state in a stream's snapshot, or the default if it never had one. The only error is `Decode`.
pub(super) fn snapshot<S: Stored + Default>(
    versions: &Versions<S>,
    stream: &str,
    opened: &Opened,
    unknown: UnknownFields,
) -> Result<S, PersistenceError> {
    match (&opened.snapshot, opened.head.snapshot) {
        (Some(bytes), number) => versions.decode(stream, number, bytes, unknown),
        (None, 0) => Ok(S::default()),
        (None, number) => Err(PersistenceError::Decode { number, problem: "the snapshot is missing".to_owned() }),
    }
}

pub(super) fn apply<S: EventSourced>(
    state: &mut S,
    stream: &str,
    number: u64,
    event: &S::Event,
) -> Result<(), PersistenceError> {
    caught(|| state.apply(event)).map_err(|panic| PersistenceError::Apply {
        stream: stream.to_owned(),
        number,
        problem: panic.to_string(),
    })
}
