//! Queues of lines for sinks that may stall: a pipe that nobody reads, a disk that hangs.
//!
//! A line goes into the queue of each sink, and the caller continues; a thread for each sink writes. Lines that a full
//! queue has no room for, or that a sink refuses, are lost and counted. When the sink accepts lines again, a line
//! reports how many are missing. [`Queue::flush`] waits for the last lines at the end, but not for ever.
//!
//! The crate `tracing-appender` does nearly this. But if the queue is full at the end, its guard prints to standard
//! output and waits for ever on the very pipe that has stalled. It also limits lines instead of bytes, and does not
//! count failed writes.

use std::sync::{Arc, Condvar, Mutex, MutexGuard};
use std::time::Duration;

use quorate_base::panics::OrAbort as _;

use super::lost::Lost;

/// How many bytes of lines may wait for a sink: a few thousand lines, as many as a busy start may log.
const BYTES_WAITING_MAX: usize = 1 << 20;

/// A destination for log lines.
pub(super) trait Sink: Send + 'static {
    /// Writes newline-terminated lines. Returns how many could not be written.
    fn write(&mut self, lines: &[u8]) -> u64;
}

/// The way to one sink.
pub(super) struct Queue {
    shared: Arc<Shared>,
}

struct Shared {
    waiting: Mutex<Waiting>,
    bytes_max: usize,
    /// The thread waits for it.
    filled: Condvar,
    /// A flush waits for it.
    emptied: Condvar,
    lost: Lost,
}

#[derive(Default)]
struct Waiting {
    /// Whole lines, and how many are missing after them.
    lines: Vec<u8>,
    lost: u64,
    is_writing: bool,
}

impl Queue {
    /// Starts a sink's thread. `say_lost` makes the line that reports a number of lost ones.
    pub(super) fn start(
        name: &str,
        sink: impl Sink,
        lost: Lost,
        say_lost: impl Fn(u64) -> String + Send + 'static,
    ) -> std::io::Result<Self> {
        Self::with_room(name, BYTES_WAITING_MAX, Box::new(sink), lost, Box::new(say_lost))
    }

    /// Starts a queue with room for this many bytes of lines.
    pub(super) fn with_room(
        name: &str,
        bytes_max: usize,
        sink: Box<dyn Sink>,
        lost: Lost,
        say_lost: Box<dyn Fn(u64) -> String + Send>,
    ) -> std::io::Result<Self> {
        let waiting = Mutex::default();
        let filled = Condvar::new();
        let emptied = Condvar::new();
        let shared = Arc::new(Shared { waiting, bytes_max, filled, emptied, lost });
        let writer = shared.clone();
        std::thread::Builder::new().name(name.to_owned()).spawn(move || writer.write_to(sink, say_lost))?;
        Ok(Self { shared })
    }

    /// Puts a line into the queue if there is room.
    pub(super) fn put(&self, line: &[u8]) {
        let mut waiting = self.shared.lock();
        if waiting.lines.len() + line.len() > self.shared.bytes_max {
            waiting.lost += 1;
            self.shared.lost.count(1);
            return;
        }
        waiting.lines.extend_from_slice(line);
        self.shared.filled.notify_one();
    }

    /// Waits up to `wait` for all lines to be written. Returns whether they were.
    pub(super) fn flush(&self, wait: Duration) -> bool {
        let is_busy = |waiting: &mut Waiting| waiting.is_writing || waiting.has_news();
        let waiting = self.shared.emptied.wait_timeout_while(self.shared.lock(), wait, is_busy);
        !waiting.or_abort().1.timed_out()
    }
}

impl Waiting {
    fn has_news(&self) -> bool {
        !self.lines.is_empty() || self.lost > 0
    }
}

impl Shared {
    fn lock(&self) -> MutexGuard<'_, Waiting> {
        self.waiting.lock().or_abort()
    }

    /// Writes lines for as long as the process lives.
    fn write_to(&self, mut sink: Box<dyn Sink>, say_lost: impl Fn(u64) -> String) {
        let mut missing = 0;
        loop {
            let (lines, lost) = self.take();
            let failed = sink.write(&lines);
            self.lost.count(failed);
            missing += failed + lost;
            if missing > 0 && failed == 0 && sink.write(say_lost(missing).as_bytes()) == 0 {
                missing = 0;
            }
        }
    }

    /// Waits for lines and takes all of them, with the number of those that are missing after them.
    fn take(&self) -> (Vec<u8>, u64) {
        let mut waiting = self.lock();
        waiting.is_writing = false;
        if !waiting.has_news() {
            self.emptied.notify_all();
        }
        let is_idle = |waiting: &mut Waiting| !waiting.has_news();
        let mut waiting = self.filled.wait_while(waiting, is_idle).or_abort();
        waiting.is_writing = true;
        (std::mem::take(&mut waiting.lines), std::mem::take(&mut waiting.lost))
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc::{Receiver, Sender, channel};

    use super::*;

    /// Gives what it is to write, and writes when it is let.
    struct Stalling {
        asked: Sender<String>,
        go_on: Receiver<u64>,
    }

    impl Sink for Stalling {
        fn write(&mut self, lines: &[u8]) -> u64 {
            self.asked.send(String::from_utf8(lines.to_vec()).unwrap()).unwrap();
            self.go_on.recv().unwrap()
        }
    }

    fn start() -> (Queue, Lost, Receiver<String>, Sender<u64>) {
        let (asked, is_asked) = channel();
        let (go, go_on) = channel();
        let lost = Lost::default();
        let say = |count| format!("{count} lost\n");
        let queue = Queue::start("test", Stalling { asked, go_on }, lost.clone(), say).unwrap();
        (queue, lost, is_asked, go)
    }

    #[test]
    fn a_stalled_place_loses_lines_and_says_how_many() {
        let (queue, lost, asked, go) = start();
        queue.put(b"first\n");
        assert_eq!(asked.recv().unwrap(), "first\n");
        // The sink stalls; more comes than can wait.
        let line = [&[b'x'; 999][..], b"\n"].concat();
        for _ in 0..BYTES_WAITING_MAX / line.len() + 7 {
            queue.put(&line);
        }
        assert_eq!(lost.total(), 7);
        assert!(!queue.flush(Duration::from_millis(1)), "it waits for ever");
        go.send(0).unwrap();
        assert_eq!(asked.recv().unwrap().lines().count(), BYTES_WAITING_MAX / line.len());
        go.send(0).unwrap();
        assert_eq!(asked.recv().unwrap(), "7 lost\n");
        queue.put(b"last\n");
        go.send(0).unwrap();
        assert_eq!(asked.recv().unwrap(), "last\n");
        go.send(0).unwrap();
        assert!(queue.flush(Duration::from_secs(30)));
    }

    #[test]
    fn what_a_place_refuses_is_lost() {
        let (queue, lost, asked, go) = start();
        queue.put(b"a\n");
        asked.recv().unwrap();
        go.send(1).unwrap();
        queue.put(b"b\n");
        assert_eq!(asked.recv().unwrap(), "b\n");
        go.send(0).unwrap();
        assert_eq!(asked.recv().unwrap(), "1 lost\n");
        // That it can't say so is no line that was lost.
        go.send(1).unwrap();
        queue.put(b"c\n");
        assert_eq!(asked.recv().unwrap(), "c\n");
        go.send(0).unwrap();
        assert_eq!(asked.recv().unwrap(), "1 lost\n");
        go.send(0).unwrap();
        assert_eq!(lost.total(), 1);
    }
}
