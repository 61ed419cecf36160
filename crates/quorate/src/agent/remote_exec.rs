//! Runs commands for `quorate exec`: see [`quorate_scripts::remote_exec`] for the protocol.
//!
//! Anyone who can fire events and write keys can run anything as this agent's user, so this is opt-in. A command and
//! its descendants are terminated when the requester's session ends, or when the agent stops or is killed.

use std::process::{ExitStatus, Stdio};
use std::sync::Arc;
use std::time::Duration;

use quorate_agent::run::{Guard, Running, output_pipe};
use quorate_node::Handle;
use quorate_protocol::{Consistency, Event, Query, calls};
use quorate_state::{KeyOperation, KeyValue, KeyVerb, Operation, Response, SessionReference};
use tokio::io::AsyncReadExt as _;
use tokio::net::unix::pipe::Receiver;
use tokio::process::Command;
use tokio::sync::Semaphore;
use tokio::time::{Instant, sleep_until};
use tracing::{info, warn};

use super::files::{self, Temporary};
use quorate_scripts::child::Script;
use quorate_scripts::remote_exec::{ACK, EXIT, JOB, Job, OUTPUT, Order};

/// How many commands may run at a time. More are refused.
const COMMANDS_MAX: usize = 16;
/// The size of a piece of output; Consul's.
const PIECE_BYTES: usize = 4 << 10;
/// A shorter piece is sent after this long a silence.
const SILENCE: Duration = Duration::from_millis(500);
/// A command that prints more is terminated, since all output goes through the Raft log.
const OUTPUT_BYTES_MAX: usize = 16 << 20;
/// The capacity of a pipe: the most output that can be left unread when a command exits.
const PIPE_BYTES: usize = 64 << 10;

/// The exit code of a command that could not be run to its end.
const NOT_RUN: i32 = 255;
/// That of a command that a signal has ended, as Go has it.
const KILLED: i32 = -1;

/// Runs commands for other agents.
pub(super) struct RemoteExec {
    node: Handle,
    name: String,
    /// Ends commands if the agent is killed.
    guard: Option<Arc<Guard>>,
    places: Arc<Semaphore>,
}

impl RemoteExec {
    pub(super) fn new(node: &Handle, name: &str, guard: Option<Arc<Guard>>) -> Self {
        let places = Arc::new(Semaphore::new(COMMANDS_MAX));
        Self { node: node.clone(), name: name.to_owned(), guard, places }
    }

    /// Begins to do what an event asks for.
    pub(super) fn start(self: &Arc<Self>, event: &Event) {
        let Ok(place) = self.places.clone().try_acquire_owned() else {
            return warn!(id = %event.id, limit = COMMANDS_MAX, "a remote command was refused: too many are running");
        };
        let this = self.clone();
        let payload = event.payload.clone();
        let id = event.id;
        self.node.host().spawn(async move {
            let _place = place;
            if let Err(problem) = this.serve(&payload).await {
                warn!(%id, problem, "a remote command did not run to completion");
            }
        });
    }

    async fn serve(&self, payload: &[u8]) -> Result<(), String> {
        let order: Order =
            quorate_json::from_slice(payload).map_err(|error| format!("the event can't be read: {error}"))?;
        let job = self.read(&order).await?;
        let mut report = Report { node: &self.node, name: &self.name, order: &order, pieces: 0 };
        report.write(ACK, Vec::new()).await?;
        let code = match self.run(&job, &mut report).await {
            Ok(status) => status.code().unwrap_or(KILLED),
            Err(problem) => {
                warn!(problem, "a remote command did not run to completion");
                NOT_RUN
            }
        };
        report.write(EXIT, code.to_string().into_bytes()).await
    }

    /// Reads the job. Usually any server has it by now.
    async fn read(&self, order: &Order) -> Result<Job, String> {
        for consistency in [Consistency::STALE, Consistency::Default] {
            let query = Query::Key(order.key(JOB).as_str().into());
            let call = calls::read(query, consistency).by(self.node.acl().agent_caller());
            let answered = self.node.call(call).await.map_err(|refusal| refusal.to_string())?;
            if let Some(entry) = answered.content().key().map_err(|refusal| refusal.to_string())? {
                return quorate_json::from_slice(&entry.value)
                    .map_err(|error| format!("the job can't be read: {error}"));
            }
        }
        Err("there is no job any more".to_owned())
    }

    async fn run(&self, job: &Job, report: &mut Report<'_>) -> Result<ExitStatus, String> {
        let failed = |error: std::io::Error| error.to_string();
        let (mut command, _script) = command(job).map_err(failed)?;
        let mut pipe = output_pipe(&mut command).map_err(failed)?;
        let mut running = Running::start(command, self.guard.as_ref()).map_err(failed)?;
        let followed = follow(&mut running, &mut pipe, report, job.wait()).await;
        if followed.is_err() {
            running.end().await;
        }
        followed
    }
}

/// The command, and the file with its script, which must stay until it has ended.
fn command(job: &Job) -> std::io::Result<(Command, Option<Temporary>)> {
    // The command may contain secrets.
    info!("remote exec script");
    if !job.args.is_empty() {
        let words = job.args.iter().map(Into::into).collect();
        return Ok((Script::new(words, false).command(Stdio::null()), None));
    }
    let file = job.script.as_ref().map(|script| files::write_script(&script.0)).transpose()?;
    let line = file.as_ref().map_or_else(|| job.command.clone().into(), |file| file.path().as_os_str().to_owned());
    Ok((Script::new(vec![line], true).command(Stdio::null()), file))
}

/// Reports a command's output until it exits, and sends heartbeats while it is silent.
async fn follow(
    running: &mut Running,
    pipe: &mut Receiver,
    report: &mut Report<'_>,
    wait: Duration,
) -> Result<ExitStatus, String> {
    let mut piece = Vec::with_capacity(PIECE_BYTES);
    let mut total = 0;
    let mut is_open = true;
    let mut buffer = [0; PIECE_BYTES];
    let mut last = Instant::now();
    let status = loop {
        let due = last + if piece.is_empty() { wait } else { SILENCE };
        tokio::select! {
            read = pipe.read(&mut buffer[piece.len()..]), if is_open => {
                let count = read.map_err(|error| error.to_string())?;
                let read_at = piece.len();
                piece.extend_from_slice(&buffer[read_at..read_at + count]);
                (total, is_open, last) = (total + count, count > 0, Instant::now());
                if piece.len() == PIECE_BYTES {
                    report.print(std::mem::take(&mut piece)).await?;
                }
                if total > OUTPUT_BYTES_MAX {
                    return Err(format!("it has printed more than {OUTPUT_BYTES_MAX} bytes"));
                }
            }
            status = running.wait() => break status.map_err(|error| error.to_string())?,
            () = sleep_until(due) => {
                report.print(std::mem::take(&mut piece)).await?;
                last = Instant::now();
            }
        }
    };
    // Children that it left running may go on printing; they are ignored.
    let mut left = PIPE_BYTES;
    while left > 0
        && let Ok(count @ 1..) = pipe.try_read(&mut buffer)
    {
        piece.extend_from_slice(&buffer[..count]);
        left = left.saturating_sub(count);
    }
    for piece in piece.chunks(PIECE_BYTES) {
        report.print(piece.to_vec()).await?;
    }
    Ok(status)
}

/// Reports a command's progress and outcome to the requester.
struct Report<'a> {
    node: &'a Handle,
    name: &'a str,
    order: &'a Order,
    /// How many pieces of output there are.
    pieces: u32,
}

impl Report<'_> {
    /// Adds a piece of output; an empty one is a sign of life.
    async fn print(&mut self, piece: Vec<u8>) -> Result<(), String> {
        let key = format!("{OUTPUT}/{:05x}", self.pieces);
        self.pieces += 1;
        self.write(&key, piece).await
    }

    async fn write(&self, key: &str, value: Vec<u8>) -> Result<(), String> {
        let session = SessionReference(self.order.session().to_owned());
        let verb = KeyVerb::Lock(KeyValue { value: value.into(), flags: 0 }, session);
        let key = self.order.key(&format!("{}/{key}", self.name));
        let operation = Operation::Key(KeyOperation { key: key.as_str().into(), verb });
        match self.node.call(calls::commit(operation).by(self.node.acl().agent_caller())).await {
            Ok(Response::Flag(true)) => Ok(()),
            Ok(_) => Err("nobody waits for it any more".to_owned()),
            Err(refusal) => Err(refusal.to_string()),
        }
    }
}
