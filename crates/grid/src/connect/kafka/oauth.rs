//! Gives a client its OAuth tokens.
//!
//! The client's own callback runs only while the client is polled, so the token of an idle sink would expire. A thread
//! serves librdkafka's queue for SASL instead. It needs `unsafe`, because the client has no wrapper for that.
#![allow(unsafe_code, reason = "see above")]

use std::error::Error;
use std::ffi::{CStr, CString, c_int};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{self, JoinHandle};
use std::time::{SystemTime, UNIX_EPOCH};
use std::{fmt, io};

use rdkafka::bindings as sys;
use rdkafka::types::RDKafkaRespErr::RD_KAFKA_RESP_ERR_NO_ERROR as OK;

/// How long the thread waits at a time, and so how long it takes to end if it misses being woken.
const WAIT_MS: c_int = 1_000;

/// A token for SASL OAUTHBEARER. `Debug` leaves out its value.
#[derive(Clone)]
pub struct OAuthToken {
    value: String,
    principal: String,
    expires: SystemTime,
    extensions: Vec<[String; 2]>,
}

impl OAuthToken {
    /// `principal` is the user that it was issued to. It is renewed after four fifths of the time until it `expires`.
    pub fn new(value: impl Into<String>, principal: impl Into<String>, expires: SystemTime) -> Self {
        Self { value: value.into(), principal: principal.into(), expires, extensions: Vec::new() }
    }

    /// Adds a SASL extension, such as Confluent Cloud's `logicalCluster`.
    #[must_use]
    pub fn extension(mut self, name: impl Into<String>, value: impl Into<String>) -> Self {
        self.extensions.push([name.into(), value.into()]);
        self
    }
}

impl fmt::Debug for OAuthToken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { principal, expires, .. } = self;
        f.debug_struct("OAuthToken").field("principal", principal).field("expires", expires).finish_non_exhaustive()
    }
}

pub(super) type Failure = Box<dyn Error + Send + Sync>;
pub(super) type Tokens = Arc<AssertUnwindSafe<Box<dyn Fn() -> Result<OAuthToken, Failure> + Send + Sync>>>;

/// A client, and the thread that renews its tokens.
pub(super) struct Renewed<C> {
    /// First, so that the thread has ended when the client is dropped.
    _renewal: Option<Renewal>,
    client: C,
}

/// One of the client's types, which keeps librdkafka's handle alive until it is dropped.
pub(super) trait Native {
    fn native(&self) -> *mut sys::rd_kafka_t;
}

impl<C: Native> Renewed<C> {
    /// With tokens, the client must have the setting `enable_sasl_queue`.
    pub(super) fn new(client: C, tokens: Option<Tokens>) -> io::Result<Self> {
        let renewal = tokens.map(|tokens| Renewal::start(client.native(), tokens)).transpose()?;
        Ok(Self { _renewal: renewal, client })
    }
}

impl<C> std::ops::Deref for Renewed<C> {
    type Target = C;

    fn deref(&self) -> &C {
        &self.client
    }
}

struct Renewal {
    shared: Arc<Shared>,
    thread: Option<JoinHandle<()>>,
}

struct Shared {
    client: *mut sys::rd_kafka_t,
    queue: *mut sys::rd_kafka_queue_t,
    is_stopped: AtomicBool,
}

// SAFETY: librdkafka's clients and queues are thread-safe.
unsafe impl Send for Shared {}
// SAFETY: See above.
unsafe impl Sync for Shared {}

impl Renewal {
    fn start(client: *mut sys::rd_kafka_t, tokens: Tokens) -> io::Result<Self> {
        // SAFETY: `Renewed` keeps the client alive for longer than this renewal and its thread.
        let queue = unsafe { sys::rd_kafka_queue_get_sasl(client) };
        if queue.is_null() {
            return Err(io::Error::other("`oauth` needs SASL_SSL or SASL_PLAINTEXT as the setting security.protocol"));
        }
        let shared = Arc::new(Shared { client, queue, is_stopped: AtomicBool::new(false) });
        let own = shared.clone();
        let thread = thread::Builder::new().name("kafka-oauth".into()).spawn(move || own.serve(&tokens))?;
        Ok(Self { shared, thread: Some(thread) })
    }
}

impl Drop for Renewal {
    fn drop(&mut self) {
        self.shared.is_stopped.store(true, Ordering::Relaxed);
        // SAFETY: The queue lives as long as `shared`.
        unsafe { sys::rd_kafka_queue_yield(self.shared.queue) };
        drop(self.thread.take().map(JoinHandle::join));
    }
}

impl Shared {
    fn serve(&self, tokens: &Tokens) {
        while !self.is_stopped.load(Ordering::Relaxed) {
            // SAFETY: The queue is alive. The event is destroyed once; only requests for a token enter this queue.
            unsafe {
                let event = sys::rd_kafka_queue_poll(self.queue, WAIT_MS);
                if event.is_null() {
                    continue;
                }
                sys::rd_kafka_event_destroy(event);
            }
            let token = catch_unwind(|| (tokens.0)()).unwrap_or_else(|_| Err("the callback has panicked".into()));
            if let Err(error) = token.and_then(|it| self.set(it)) {
                let text = CString::new(format!("`oauth`: {error}").replace('\0', " ")).unwrap_or_default();
                // SAFETY: The client is alive, and copies the text. It reports an error, and asks again in ten seconds.
                unsafe { sys::rd_kafka_oauthbearer_set_token_failure(self.client, text.as_ptr()) };
            }
        }
    }

    fn set(&self, token: OAuthToken) -> Result<(), Failure> {
        let text = |text: String| CString::new(text).map_err(|_| "the token contains a zero byte");
        let value = text(token.value)?;
        let principal = text(token.principal)?;
        let extensions = token.extensions.into_iter().flatten().map(text).collect::<Result<Vec<_>, _>>()?;
        let mut pointers = Vec::from_iter(extensions.iter().map(|it| it.as_ptr()));
        // librdkafka multiplies it by 1,000.
        let expires_ms = token.expires.duration_since(UNIX_EPOCH)?.as_millis().min(i64::MAX as u128 / 2_000) as i64;
        let mut problem = [0_u8; 256];
        // SAFETY: The client is alive. It copies all strings, and writes no more than the length of `problem`.
        let error = unsafe {
            sys::rd_kafka_oauthbearer_set_token(
                self.client,
                value.as_ptr(),
                expires_ms,
                principal.as_ptr(),
                pointers.as_mut_ptr(),
                pointers.len(),
                problem.as_mut_ptr().cast(),
                problem.len(),
            )
        };
        if error == OK { Ok(()) } else { Err(CStr::from_bytes_until_nul(&problem)?.to_string_lossy().into()) }
    }
}

impl Drop for Shared {
    fn drop(&mut self) {
        // SAFETY: Nothing uses the queue any more, and its client is still alive.
        unsafe { sys::rd_kafka_queue_destroy(self.queue) };
    }
}
