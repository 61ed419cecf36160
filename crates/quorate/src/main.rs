//! The quorate binary: flags, configuration files, wiring and the command line.
//!
//! It can also be called as `consul`, through a symlink. It then does the same, and its help uses that name.

#![deny(
    clippy::print_stdout,
    clippy::print_stderr,
    reason = "they panic when nobody reads; `command::print` and `Failure::report` do not"
)]

mod agent;
mod allocator;
mod child;
mod command;
mod config;
mod flags;
mod input;
mod key_path;
mod logging;
mod printable;
mod remote_exec;
mod version;
mod watch;

use std::process::ExitCode;

use quorate_agent::run::{GUARD_COMMAND, guard_scripts};

use crate::command::Failure;
use crate::config::Sources;
use crate::config::network::Machine;
use crate::flags::{Command, Misuse};

fn main() -> ExitCode {
    allocator::keep_small();
    if std::env::args_os().nth(1).is_some_and(|command| command == GUARD_COMMAND) {
        guard_scripts();
        return ExitCode::SUCCESS;
    }
    // An agent must not be killed by a signal that arrives before it can handle it. Signals simply end other commands.
    if std::env::args_os().nth(1).is_some_and(|command| command == "agent") {
        agent::hold_signals();
    }
    match run() {
        Ok(()) => ExitCode::SUCCESS,
        Err(failure) => failure.report(),
    }
}

fn run() -> Result<(), Failure> {
    let mut arguments = std::env::args_os();
    let program = flags::program(arguments.next().as_deref());
    match flags::parse(arguments).map_err(|misuse| misuse.under(program)) {
        Ok(Command::Agent(flags)) => start_agent(flags),
        Ok(command) => ask(command),
        Err(Misuse::Help(help)) => command::print_block(help),
        Err(Misuse::NoCommand { text, code }) => Err(Failure::with_code(text, code).multiline()),
        Err(Misuse::Mistake(line)) => Err(Failure::new(line).multiline()),
    }
}

/// Reads the configuration, starts logging, and runs the agent until it is stopped.
fn start_agent(flags: Sources) -> Result<(), Failure> {
    let configuration =
        config::read(flags, &Machine::this()).map_err(|mistakes| Failure::new(mistakes.to_string()).multiline())?;
    let log = logging::start(&configuration.settings.log).map_err(not_run)?;
    for warning in &configuration.settings.warnings {
        tracing::warn!("{warning}");
    }
    let outcome = agent::run(configuration, log.clone());
    log.flush();
    outcome.map_err(|error| not_run(format_args!("{error:#}")))
}

/// One line that says why the agent does not run.
fn not_run(problem: impl std::fmt::Display) -> Failure {
    Failure::new(format!("==> {problem}")).multiline()
}

/// Runs a command that talks to an agent, or works alone.
fn ask(command: Command) -> Result<(), Failure> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    runtime.map_err(Failure::of("Error starting"))?.block_on(command::run(command))
}
