//! The command line: `flags` parses it, and `command` has every command that talks to an agent or works alone.
//!
//! The program can also be called as `consul`, through a symlink. It then does the same, and its help uses that name.

#![deny(
    clippy::print_stdout,
    clippy::print_stderr,
    reason = "they panic when nobody reads; `command::print` and `Failure::report` do not"
)]

mod agent;
mod command;
mod exit;
mod flags;
mod manual;

use std::process::ExitCode;

use quorate_config::Sources;

pub use self::agent::{Agent, HandedBack, Recovery};
use self::command::Failure;
pub use self::command::{MANAGEMENT_TOKEN_FILE, Place, while_open};
use self::flags::{Command, Misuse};

/// Runs the command in this process's arguments.
pub fn main(agent: &dyn Agent) -> ExitCode {
    match run(agent) {
        Ok(()) => ExitCode::SUCCESS,
        Err(failure) => failure.report(),
    }
}

/// The sources of configuration in this process's arguments; `None` unless it was started as an agent.
pub fn agent_sources() -> Option<Sources> {
    match flags::parse(std::env::args_os().skip(1)) {
        Ok(Command::Agent(flags)) => Some(flags.0),
        _ => None,
    }
}

fn run(agent: &dyn Agent) -> Result<(), Failure> {
    command::end_with_demo()?;
    let mut arguments = std::env::args_os();
    let program = flags::program(arguments.next().as_deref());
    match flags::parse(arguments).map_err(|misuse| misuse.under(program)) {
        Ok(Command::Agent(flags)) => agent.run(flags.0).map_err(|problem| Failure::new(problem).multiline()),
        Ok(command) => {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
            runtime.map_err(Failure::of("Error starting"))?.block_on(command::run(command, agent))
        }
        Err(Misuse::Help(help)) => command::print_block(help),
        Err(Misuse::NoCommand { text, code }) => Err(Failure::with_code(text, code).multiline()),
        Err(Misuse::RuleError(line)) => Err(Failure::new(line).multiline()),
    }
}
