//! A progress line on standard error, for commands that can take minutes.
//!
//! On a terminal the line is rewritten several times a second. Elsewhere, such as in the log of a job, a new line is
//! added every few seconds.

use std::fmt::Display;
use std::io::{self, IsTerminal as _, Stderr, Write};
use std::time::Duration;

use tokio::time::Instant;

/// How often to rewrite the line on a terminal.
const TERMINAL_INTERVAL: Duration = Duration::from_millis(200);

/// How often to add a line elsewhere. Most commands end before the first one.
const LOG_INTERVAL: Duration = Duration::from_secs(10);

/// The line, and when it was last shown.
pub(super) struct Progress<W: Write = Stderr> {
    errors: W,
    is_terminal: bool,
    shown_at: Instant,
    /// Whether the line is on the terminal now.
    is_visible: bool,
}

impl Progress {
    pub(super) fn new() -> Self {
        Self::on(io::stderr(), io::stderr().is_terminal())
    }
}

impl<W: Write> Progress<W> {
    fn on(errors: W, is_terminal: bool) -> Self {
        Self { errors, is_terminal, shown_at: Instant::now(), is_visible: false }
    }

    /// Shows this line, if it is time for one.
    pub(super) fn show(&mut self, line: impl Display) {
        let interval = if self.is_terminal { TERMINAL_INTERVAL } else { LOG_INTERVAL };
        if self.shown_at.elapsed() < interval {
            return;
        }
        self.shown_at = Instant::now();
        // A closed output is not an error.
        let _ = match self.is_terminal {
            true => write!(self.errors, "\r{line}\x1b[K"),
            false => writeln!(self.errors, "{line}"),
        };
        self.is_visible = self.is_terminal;
    }
}

impl<W: Write> Drop for Progress<W> {
    /// Clears the line, so that the next output starts on an empty one.
    fn drop(&mut self) {
        if self.is_visible {
            let _ = write!(self.errors, "\r\x1b[K");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// What is written if two lines are shown when they are due, and others a moment too early.
    async fn written(is_terminal: bool, interval: Duration) -> String {
        const MOMENT: Duration = Duration::from_millis(1);
        let mut written = Vec::new();
        let mut progress = Progress::on(&mut written, is_terminal);
        for line in ["one", "two"] {
            tokio::time::advance(interval - MOMENT).await;
            progress.show("too early");
            tokio::time::advance(MOMENT).await;
            progress.show(line);
        }
        drop(progress);
        String::from_utf8(written).unwrap()
    }

    #[tokio::test(start_paused = true)]
    async fn a_terminal_has_one_line_and_a_log_has_few() {
        assert_eq!(written(true, TERMINAL_INTERVAL).await, "\rone\x1b[K\rtwo\x1b[K\r\x1b[K");
        assert_eq!(written(false, LOG_INTERVAL).await, "one\ntwo\n");
    }
}
