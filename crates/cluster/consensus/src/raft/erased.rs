//! The application without its types, so that openraft and all that surrounds it is compiled once, and not again for
//! every application.

use std::any::Any;

use crate::application::{Application, Commands, RestoreError, SnapshotRecords, SnapshotSource, UnreadableCommand};
use crate::protocol::Command;

/// The application's response to a command, of its own type.
pub(crate) type Response = Box<dyn Any + Send + Sync>;

/// Decoded commands of one application, to be applied together, each with its log index.
pub(crate) trait AnyCommands: Any + Send + Sync {
    /// Decodes and adds a command, unless this program can't read it.
    fn push(&mut self, index: u64, command: &Command) -> Result<(), UnreadableCommand>;

    fn is_empty(&self) -> bool;
    fn len(&self) -> usize;
}

struct CommandsOf<A: Application>(Vec<(u64, A::Command)>);

impl<A: Application> AnyCommands for CommandsOf<A> {
    fn push(&mut self, index: u64, command: &Command) -> Result<(), UnreadableCommand> {
        let made_here = command.take().map_or_else(|| A::decode(command.bytes().clone()), Ok);
        self.0.push((index, made_here?));
        Ok(())
    }

    fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    fn len(&self) -> usize {
        self.0.len()
    }
}

/// An [`Application`] of any type.
pub(crate) trait AnyApplication: Send {
    /// Creates an empty command buffer for this application, which can apply no other kind.
    fn no_commands(&self) -> fn() -> Box<dyn AnyCommands>;
    fn is_long(&self, commands: &dyn AnyCommands) -> bool;
    fn apply(&mut self, commands: &mut dyn AnyCommands, responses: &mut Vec<Response>);
    fn replay(&mut self, commands: &mut dyn AnyCommands);
    fn end_replay(&mut self);
    fn snapshot(&self) -> Box<dyn SnapshotSource>;
    fn restore(&mut self, last_index: u64, records: &mut dyn SnapshotRecords) -> Result<(), RestoreError>;
}

struct Erased<A: Application> {
    application: A,
    /// Reused to save allocations.
    responses: Vec<A::Response>,
}

/// Hides the types of an application.
pub(crate) fn erase(application: impl Application) -> Box<dyn AnyApplication> {
    Box::new(Erased { application, responses: Vec::new() })
}

impl<A: Application> Erased<A> {
    fn take(commands: &mut dyn AnyCommands) -> Commands<'_, A::Command> {
        let commands: &mut dyn Any = commands;
        let CommandsOf::<A>(commands) = commands.downcast_mut().expect("they were made for this application");
        commands.drain(..)
    }
}

impl<A: Application> AnyApplication for Erased<A> {
    fn no_commands(&self) -> fn() -> Box<dyn AnyCommands> {
        || Box::new(CommandsOf::<A>(Vec::new()))
    }

    fn is_long(&self, commands: &dyn AnyCommands) -> bool {
        let commands: &dyn Any = commands;
        commands.downcast_ref::<CommandsOf<A>>().is_some_and(|commands| self.application.is_long(&commands.0))
    }

    fn apply(&mut self, commands: &mut dyn AnyCommands, responses: &mut Vec<Response>) {
        self.application.apply(Self::take(commands), &mut self.responses);
        responses.extend(self.responses.drain(..).map(|response| Box::new(response) as Response));
    }

    fn replay(&mut self, commands: &mut dyn AnyCommands) {
        self.application.replay(Self::take(commands));
    }

    fn end_replay(&mut self) {
        self.application.end_replay();
    }

    fn snapshot(&self) -> Box<dyn SnapshotSource> {
        self.application.snapshot()
    }

    fn restore(&mut self, last_index: u64, records: &mut dyn SnapshotRecords) -> Result<(), RestoreError> {
        self.application.restore(last_index, records)
    }
}
