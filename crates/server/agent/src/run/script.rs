//! Scripts: commands that pass with exit code 0 and warn with 1. At its time-out a script is killed with all its
//! descendants, and so it is when the run is dropped, or when the agent is killed ([`guard`](super::guard)).

use std::process::Stdio;
use std::sync::Arc;
use std::time::Duration;

use quorate_base::duration::go_text;
use quorate_state::CheckStatus;
use tokio::net::unix::pipe::Receiver;
use tokio::process::Command;

use super::guard::Guard;
use super::orphans::Mark;
use super::output::{Tail, output_pipe};
use super::running::Running;
use super::{RunError, critical, dial};
use crate::machine::RunResult;

pub(super) async fn run(
    guard: Option<&Arc<Guard>>,
    arguments: &[String],
    timeout: Duration,
    bytes_max: usize,
) -> RunResult {
    let (mut running, mut pipe, mark) = match start(guard, arguments) {
        Ok(started) => started,
        Err(problem) => return critical(problem.to_string()),
    };
    let mut tail = Tail::new(bytes_max);
    let ended = tokio::time::timeout(timeout, tail.read_until(running.wait(), &mut pipe)).await;
    match ended {
        Ok(Ok(exit)) => RunResult { status: status(exit.code().map(i64::from)), output: tail.summary() },
        Ok(Err(error)) => critical(dial::words(&error)),
        Err(_) => {
            drop(running);
            mark.kill_all();
            let mut output = format!("Timed out ({}) running check", go_text(timeout));
            let printed = tail.summary();
            if !printed.is_empty() {
                output += "\n\n";
                output += &printed;
            }
            critical(output)
        }
    }
}

/// The status that an exit code stands for. A script that was killed has none.
pub(super) fn status(code: Option<i64>) -> CheckStatus {
    match code {
        Some(0) => CheckStatus::Passing,
        Some(1) => CheckStatus::Warning,
        _ => CheckStatus::Critical,
    }
}

/// Go's error for a command without a program.
const NO_COMMAND: &str = "exec: no command";

/// Starts a command with standard output and standard error going to one pipe.
fn start(guard: Option<&Arc<Guard>>, arguments: &[String]) -> Result<(Running, Receiver, Mark), RunError> {
    let (program, rest) = arguments.split_first().filter(|(program, _)| !program.is_empty()).ok_or(NO_COMMAND)?;
    let mut command = Command::new(program);
    command.args(rest).stdin(Stdio::null());
    let pipe = output_pipe(&mut command).map_err(|error| format!("can't make a pipe: {}", dial::words(&error)))?;
    let mark = Mark::set(&mut command);
    let running = Running::start(command, guard).map_err(|error| error.to_string())?;
    Ok((running, pipe, mark))
}
