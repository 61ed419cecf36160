//! One connection to a server: the task and the socket around a yamux [`Session`].

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use quorate_base::Host;
use quorate_base::account::Charge;
use quorate_base::network::Stream;
use quorate_base::panics::OrAbort as _;
use quorate_peer::Tls;
use quorate_protocol::Refusal;
use tokio::io::{AsyncReadExt as _, ReadHalf, WriteHalf};
use tokio::sync::{Notify, oneshot};
use tokio::time::{Instant, sleep, sleep_until};

use crate::dial::{self, Protocol};
use crate::error::Error;
use crate::message::AnswerScan;
use crate::yamux::{Failure, Limits, Session, StreamId};

/// Each distinct blocking query is a call. An answer has room for about a million small keys.
const LIMITS: Limits = Limits { calls_max: 1 << 17, answer_bytes_max: 256 << 20, buffered_bytes_max: 512 << 20 };
/// A connection without calls is closed after this time, as by Consul's agent.
const IDLE_MAX: Duration = Duration::from_secs(120);
/// The shortest time between two attempts to connect to a server, so that retries cause no flood of handshakes.
const REDIAL_AFTER: Duration = Duration::from_millis(500);
/// The most that is read at once: two records of TLS.
const READ_BYTES: usize = 32 << 10;
/// After a failed write, how long the server's reason may take to be read.
const LAST_WORDS: Duration = Duration::from_millis(100);

/// A connection. It takes calls from the start, while it is still being made.
pub(crate) struct Connection {
    dialled_at: Instant,
    state: Mutex<State>,
    /// Notified when the session may have something to send.
    output: Notify,
}

struct State {
    session: Session<AnswerScan>,
    callers: BTreeMap<StreamId, oneshot::Sender<Result<Vec<u8>, Error>>>,
    /// The start of the session's clock.
    connected_at: Option<Instant>,
    used_at: Instant,
    /// Whether the server has sent anything.
    is_greeted: bool,
    /// Why the connection has ended.
    end: Option<String>,
}

impl Connection {
    pub(crate) fn open(host: &Host, tls: &Arc<Tls>, server: SocketAddr) -> Arc<Self> {
        let now = Instant::now();
        let session = Session::new(LIMITS);
        let callers = BTreeMap::new();
        let state = State { session, callers, connected_at: None, used_at: now, is_greeted: false, end: None };
        let connection = Arc::new(Self { dialled_at: now, state: Mutex::new(state), output: Notify::new() });
        host.spawn(Driver(connection.clone()).run(host.clone(), tls.clone(), server));
        connection
    }

    /// Whether the next call should get a new connection.
    pub(crate) fn is_spent(&self) -> bool {
        let state = self.state();
        (state.end.is_some() || state.session.is_draining()) && self.dialled_at.elapsed() >= REDIAL_AFTER
    }

    /// Sends a request and returns its answer. Dropping the future abandons the call.
    pub(crate) async fn exchange(&self, request: Vec<u8>, charge: Charge) -> Result<Vec<u8>, Error> {
        let (sender, answer) = oneshot::channel();
        let stream = self.state().call(request, charge, sender)?;
        let _pending = Pending { connection: self, stream };
        self.output.notify_one();
        answer.await.unwrap_or_else(|_| Err(Failure::Reset.into()))
    }

    /// Ends the connection soon, unless the server shows that it is alive.
    pub(crate) fn probe(&self) {
        let mut state = self.state();
        let now = state.now();
        state.session.probe(now);
        self.output.notify_one();
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().or_abort()
    }
}

impl State {
    fn now(&self) -> Duration {
        self.connected_at.map_or(Duration::ZERO, |at| at.elapsed())
    }

    fn call(
        &mut self,
        request: Vec<u8>,
        charge: Charge,
        caller: oneshot::Sender<Result<Vec<u8>, Error>>,
    ) -> Result<StreamId, Error> {
        if let Some(reason) = &self.end {
            return Err(Error::Unsent(reason.clone()));
        }
        let stream = self.session.call(self.now(), request)?;
        self.session.charge(stream, charge);
        self.callers.insert(stream, caller);
        Ok(stream)
    }

    fn receive(&mut self, bytes: &[u8]) -> Result<(), &'static str> {
        self.is_greeted = true;
        let handled = self.session.handle_input(self.now(), bytes);
        while let Some((stream, outcome)) = self.session.poll_outcome() {
            if let Some(caller) = self.callers.remove(&stream) {
                let _ = caller.send(outcome.map_err(Error::from));
            }
        }
        handled
    }

    /// Does what is due, and returns when to come back.
    fn tick(&mut self) -> Result<Duration, &'static str> {
        if self.callers.is_empty() && self.used_at.elapsed() >= IDLE_MAX {
            return Err("the connection was idle");
        }
        self.session.handle_timeout(self.now())?;
        Ok(self.session.poll_timeout())
    }

    /// Fails all calls, present and future.
    fn close(&mut self, reason: String) {
        let reason = self.end.get_or_insert(reason);
        for (stream, caller) in std::mem::take(&mut self.callers) {
            let error = if self.session.is_unsent(stream) { Error::Unsent } else { Error::Broken };
            let _ = caller.send(Err(error(reason.clone())));
        }
    }
}

/// A call that somebody waits for.
struct Pending<'a> {
    connection: &'a Connection,
    stream: StreamId,
}

impl Drop for Pending<'_> {
    fn drop(&mut self) {
        let mut state = self.connection.state();
        state.callers.remove(&self.stream);
        let now = state.now();
        state.session.release(now, self.stream);
        state.used_at = Instant::now();
        self.connection.output.notify_one();
    }
}

/// The task of a connection.
struct Driver(Arc<Connection>);

impl Driver {
    async fn run(self, host: Host, tls: Arc<Tls>, server: SocketAddr) {
        let reason = match dial::dial(&host, &tls, server, Protocol::Yamux).await {
            Ok(stream) => self.explain(&tls, &self.serve(stream).await),
            Err(error) => error.to_string(),
        };
        tracing::debug!(%server, reason, "connection to a Consul server ended");
        self.0.state().close(reason);
    }

    async fn serve(&self, stream: Box<dyn Stream>) -> io::Error {
        let connected_at = Instant::now();
        self.0.state().connected_at = Some(connected_at);
        let (reader, writer) = tokio::io::split(stream);
        // Reading comes before the timer, so that the server is not blamed for a pause of this process.
        let Err(error) = tokio::select! {
            biased;
            ended = self.write(writer) => ended,
            ended = self.read(reader) => ended,
            ended = self.keep_time(connected_at) => ended,
        };
        error
    }

    async fn write(&self, mut writer: WriteHalf<Box<dyn Stream>>) -> io::Result<Infallible> {
        let mut batch = Vec::new();
        loop {
            batch.clear();
            self.0.state().session.poll_output(&mut batch);
            if batch.is_empty() {
                self.0.output.notified().await;
            } else if let Err(error) = dial::send(&mut writer, &batch).await {
                sleep(LAST_WORDS).await;
                return Err(error);
            }
        }
    }

    async fn read(&self, mut reader: ReadHalf<Box<dyn Stream>>) -> io::Result<Infallible> {
        let mut buffer = Vec::with_capacity(READ_BYTES);
        while reader.read_buf(&mut buffer).await? > 0 {
            self.0.state().receive(&buffer).map_err(io::Error::other)?;
            self.0.output.notify_one();
            buffer.clear();
        }
        Err(io::ErrorKind::UnexpectedEof.into())
    }

    async fn keep_time(&self, connected_at: Instant) -> io::Result<Infallible> {
        loop {
            let next = self.0.state().tick().map_err(io::Error::other)?;
            self.0.output.notify_one();
            sleep_until(connected_at + next).await;
        }
    }

    /// A server that requires TLS hangs up without a word.
    fn explain(&self, tls: &Tls, error: &io::Error) -> String {
        let reason = dial::explain(tls, error);
        let has_hung_up = matches!(error.kind(), io::ErrorKind::UnexpectedEof | io::ErrorKind::ConnectionReset);
        if has_hung_up && !tls.is_used() && !self.0.state().is_greeted {
            return format!("{reason}; if the server has verify_incoming, this agent needs verify_outgoing");
        }
        reason
    }
}

impl Drop for Driver {
    /// The task's runtime may stop before those of the callers.
    fn drop(&mut self) {
        self.0.state().close("this agent is shutting down".to_owned());
    }
}

impl From<Failure> for Error {
    fn from(failure: Failure) -> Self {
        let Limits { calls_max, answer_bytes_max, buffered_bytes_max } = LIMITS;
        match failure {
            Failure::Draining => Self::Unsent("it stopped taking calls".to_owned()),
            Failure::Reset => Self::Broken("it ended the call without an answer".to_owned()),
            Failure::NoRoom(no_room) => Self::Refused(no_room.into()),
            Failure::Full => Self::Refused(Refusal::LinkBusy(format!(
                "{calls_max} calls to Consul's server are already in progress, which is the limit"
            ))),
            Failure::TooLong => Self::Refused(Refusal::Failed(format!(
                "the answer of Consul's server is too long; the limit is {answer_bytes_max} bytes for one answer, and \
                 {buffered_bytes_max} for all that arrive at the same time"
            ))),
        }
    }
}
