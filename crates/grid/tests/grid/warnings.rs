//! Collects the warnings that a test causes.

use std::io;
use std::sync::{Arc, Mutex};

use tracing::subscriber::{NoSubscriber, with_default};
use tracing::{Dispatch, Level};

#[derive(Clone, Default)]
struct Lines(Arc<Mutex<Vec<String>>>);

impl io::Write for Lines {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        self.0.lock().unwrap().push(String::from_utf8_lossy(line).into_owned());
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Expects that `work` logs exactly one warning with each of these texts on this thread, in this order.
#[track_caller]
pub(crate) fn expect_warnings(expected: &[&str], work: impl FnOnce()) {
    // With only one subscriber, `tracing` lets a thread that has none turn an event off for the whole process.
    let _second = Dispatch::new(NoSubscriber::new());
    let lines = Lines::default();
    let writer = lines.clone();
    let subscriber = tracing_subscriber::fmt().with_max_level(Level::WARN).with_ansi(false);
    with_default(subscriber.with_writer(move || writer.clone()).finish(), work);
    let lines = lines.0.lock().unwrap();
    let fits = lines.len() == expected.len() && lines.iter().zip(expected).all(|(line, text)| line.contains(text));
    assert!(fits, "expected {expected:?}, but got {lines:?}");
}
