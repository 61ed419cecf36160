//! Encoded and compressed answers, kept for the next client for as long as the node keeps the answer.
//!
//! While nothing has changed, the node gives everybody who asks the same query the same answer, in the same
//! allocation. What is rendered from it is used only as long as the node gives out that allocation. So nothing has to
//! expire, and nothing leaks from one caller to another.

use std::sync::{Arc, Mutex, MutexGuard, OnceLock, Weak};

use bytes::Bytes;
use hyper::header::{CONTENT_ENCODING, CONTENT_SECURITY_POLICY, CONTENT_TYPE, HeaderValue, X_CONTENT_TYPE_OPTIONS};
use quorate_base::metrics::{Gauge, Registry};
use quorate_base::panics::OrAbort as _;
use quorate_node::{Generations, Permits};
use quorate_protocol::Indexed;
use tokio::sync::OnceCell;

use crate::gzip;
use crate::large::LargeAnswers;
use crate::render::{Content, Encoded, Form};
use crate::reply::{self, Reply};

/// An encoded answer, with its compressed copy once a client has requested that.
#[derive(Debug)]
pub(crate) struct Rendered {
    encoded: Encoded,
    compressed: OnceLock<Bytes>,
    /// About a config entry.
    pub(crate) warnings: Vec<String>,
}

impl Rendered {
    pub(crate) fn new(encoded: Encoded) -> Self {
        Self { encoded, compressed: OnceLock::new(), warnings: Vec::new() }
    }

    /// The body, uncompressed. Others can share it for as long as it is being sent.
    pub(crate) fn body(self: &Arc<Self>) -> Bytes {
        struct Body(Arc<Rendered>);
        impl AsRef<[u8]> for Body {
            fn as_ref(&self) -> &[u8] {
                &self.0.encoded.body
            }
        }
        Bytes::from_owner(Body(self.clone()))
    }

    /// Whether it still has to be compressed, and that takes long.
    pub(crate) fn is_long_to_compress(&self) -> bool {
        self.encoded.body.len() >= gzip::LONG_BYTES && self.compressed.get().is_none()
    }

    /// Compresses it, once for everybody, and counts the memory of that copy too.
    pub(crate) fn compress(&self, large: &LargeAnswers) -> &Bytes {
        self.compressed.get_or_init(|| large.count_written(gzip::compress(&self.encoded.body)))
    }

    /// The reply for one client.
    pub(crate) fn to_reply(&self, accepts_gzip: bool, large: &LargeAnswers) -> Reply {
        let Encoded { status, content, body } = &self.encoded;
        let compress = accepts_gzip && body.len() >= gzip::BYTES_MIN;
        let body = match compress {
            true => self.compress(large).clone(),
            false => body.clone(),
        };
        let mut reply = reply::whole(*status, body);
        let headers = reply.headers_mut();
        if compress {
            headers.insert(CONTENT_ENCODING, HeaderValue::from_static("gzip"));
        }
        match content {
            Content::Json => drop(headers.insert(CONTENT_TYPE, reply::JSON)),
            Content::Text => drop(headers.insert(CONTENT_TYPE, reply::TEXT)),
            Content::Raw => {
                headers.insert(CONTENT_TYPE, HeaderValue::from_static("text/plain"));
                headers.insert(X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
                headers.insert(CONTENT_SECURITY_POLICY, HeaderValue::from_static("sandbox"));
            }
            Content::None => {}
        }
        reply
    }

    /// Roughly how much memory it takes, including a compressed copy.
    fn weight(&self) -> usize {
        self.encoded.body.len() + self.encoded.body.len() / 4
    }
}

/// An answer that is encoded or being encoded: a second request waits for the first.
pub(crate) type Slot = Arc<OnceCell<Arc<Rendered>>>;

/// What was rendered from answers that the node gives out more than once.
pub(crate) struct RenderedAnswers {
    answers: Mutex<Generations<Key, Entry>>,
    bytes: Gauge,
    /// The queue of long events. One change may need more of them rendered than the usual queue holds.
    pub(crate) events: Permits,
}

/// The address of an answer in memory, how it is shown, and whether it is indented. No other answer can have that
/// address while there is a [`Weak`] to this one.
type Key = (usize, Form, bool);

struct Entry {
    slot: Slot,
    /// What was rendered, if it is too large to keep in the slot.
    in_use: Weak<Rendered>,
    answer: Weak<Indexed>,
}

/// What an entry counts for on top of its bytes.
const ENTRY_BYTES: usize = 256;

fn key(answer: &Arc<Indexed>, form: Form, pretty: bool) -> Key {
    (Arc::as_ptr(answer) as usize, form, pretty)
}

impl RenderedAnswers {
    /// A table of roughly this many bytes at most; with 0 it keeps nothing.
    pub(crate) fn new(bytes_max: usize, registry: &Registry) -> Self {
        Self {
            answers: Mutex::new(Generations::new(bytes_max)),
            bytes: registry.gauge("quorate.http.answers.bytes"),
            events: Permits::default(),
        }
    }

    fn lock(&self) -> MutexGuard<'_, Generations<Key, Entry>> {
        self.answers.lock().or_abort()
    }

    pub(crate) fn slot(&self, answer: &Arc<Indexed>, form: Form, pretty: bool) -> Slot {
        let key = key(answer, form, pretty);
        let mut answers = self.lock();
        if let Some(entry) = answers.get(&key) {
            return entry.in_use.upgrade().map_or_else(|| entry.slot.clone(), |rendered| Arc::new(rendered.into()));
        }
        let slot = Slot::default();
        let entry = Entry { slot: slot.clone(), in_use: Weak::new(), answer: Arc::downgrade(answer) };
        answers.insert(key, entry, ENTRY_BYTES);
        slot
    }

    /// Drops what was rendered from answers that the node no longer has.
    pub(crate) fn sweep(&self) {
        let mut answers = self.lock();
        answers.retain(|_, entry| entry.answer.strong_count() > 0);
        self.bytes.set(answers.bytes() as f64);
    }

    /// Counts an answer for its real size, now that it is encoded.
    pub(crate) fn encoded(&self, answer: &Arc<Indexed>, form: Form, pretty: bool, rendered: &Arc<Rendered>) {
        let key = key(answer, form, pretty);
        let mut answers = self.lock();
        if let Some(entry) = answers.remove(&key) {
            let weight = ENTRY_BYTES + rendered.weight();
            if answers.takes(weight) {
                answers.insert(key, entry, weight);
            } else {
                let entry = Entry { slot: Slot::default(), in_use: Arc::downgrade(rendered), ..entry };
                answers.insert(key, entry, ENTRY_BYTES);
            }
        }
        self.bytes.set(answers.bytes() as f64);
    }
}

#[cfg(test)]
mod tests {
    use quorate_protocol::Answer;

    use super::*;

    fn answer() -> Arc<Indexed> {
        Arc::new(Indexed::new(1, Answer::Names(Vec::new())))
    }

    fn render(table: &RenderedAnswers, answer: &Arc<Indexed>, length: usize) -> Bytes {
        let rendered = Arc::new(Rendered::new(Encoded::json(vec![b'x'; length])));
        let slot = table.slot(answer, Form::Names, false);
        if slot.set(rendered.clone()).is_ok() {
            table.encoded(answer, Form::Names, false, &rendered);
        }
        rendered.body()
    }

    #[test]
    fn rendered_answers_are_reused_for_the_same_answer_and_form() {
        let table = RenderedAnswers::new(1 << 20, &Registry::default());
        let one = answer();
        let equal = answer();
        render(&table, &one, 10);
        assert!(table.slot(&one, Form::Names, false).initialized());
        assert!(!table.slot(&one, Form::Names, true).initialized());
        assert!(!table.slot(&one, Form::Keys, false).initialized());
        assert!(!table.slot(&equal, Form::Names, false).initialized());
    }

    #[test]
    fn what_is_too_large_to_keep_is_shared_while_it_is_sent() {
        let table = RenderedAnswers::new(100_000, &Registry::default());
        let large = answer();
        let sent = render(&table, &large, 200_000);
        assert!(table.slot(&large, Form::Names, false).initialized());
        drop(sent);
        assert!(!table.slot(&large, Form::Names, false).initialized());
    }

    #[test]
    fn the_table_is_bounded_and_keeps_what_is_used() {
        const BYTES_MAX: usize = 100_000;
        let table = RenderedAnswers::new(BYTES_MAX, &Registry::default());
        let hot = answer();
        render(&table, &hot, 1_000);
        let mut alive = Vec::new();
        for number in 0..1_000 {
            let other = answer();
            render(&table, &other, 1_000);
            alive.push(other);
            assert!(table.slot(&hot, Form::Names, false).initialized(), "{number}");
            assert!(table.lock().bytes() <= BYTES_MAX + 2_000);
        }
        assert!(!table.slot(&alive[0], Form::Names, false).initialized());
    }

    #[test]
    fn a_sweep_drops_what_was_rendered_from_dropped_answers() {
        let table = RenderedAnswers::new(1 << 20, &Registry::default());
        let alive = answer();
        render(&table, &alive, 10);
        let bytes = table.lock().bytes();
        render(&table, &answer(), 1_000);
        table.sweep();
        assert_eq!(table.lock().bytes(), bytes);
    }

    #[test]
    fn a_bound_of_zero_keeps_nothing() {
        let table = RenderedAnswers::new(0, &Registry::default());
        let answer = answer();
        render(&table, &answer, 1);
        assert!(!table.slot(&answer, Form::Names, false).initialized());
    }
}
