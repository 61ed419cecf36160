//! Keeps the log readable when others trigger the same line repeatedly.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Mutex;
use std::time::Duration;

use crate::panics::OrAbort as _;

/// How many keys are remembered. While this many have had a line within the interval, other keys get none.
const KEYS_MAX: usize = 256;

/// Allows one log line per interval for each key, such as a kind of line or a remote address.
#[derive(Debug)]
pub struct LogThrottle<K> {
    interval: Duration,
    /// When each key last had a line, and how many have been suppressed since.
    last: Mutex<BTreeMap<K, (Duration, Suppressed)>>,
}

/// How many lines were suppressed before this one. Its text belongs at the end of the line.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Suppressed(u64);

impl fmt::Display for Suppressed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.0 == 0 { Ok(()) } else { write!(f, " (and {} more since the last such line)", self.0) }
    }
}

impl<K: Ord> LogThrottle<K> {
    /// Lines with the same key will be at least `interval` apart.
    pub fn new(interval: Duration) -> Self {
        Self { interval, last: Mutex::default() }
    }

    /// Calls `line`, unless it is suppressed. `now` is the time since any fixed moment.
    pub fn write(&self, now: Duration, key: K, line: impl FnOnce(Suppressed)) {
        if let Some(suppressed) = self.admit(now, key) {
            line(suppressed);
        }
    }

    fn admit(&self, now: Duration, key: K) -> Option<Suppressed> {
        let is_recent = |at: Duration| now < at + self.interval;
        let mut last = self.last.lock().or_abort();
        if let Some((at, suppressed)) = last.get_mut(&key) {
            if is_recent(*at) {
                suppressed.0 += 1;
                return None;
            }
        } else if last.len() == KEYS_MAX {
            last.retain(|_, (at, _)| is_recent(*at));
            if last.len() == KEYS_MAX {
                return None;
            }
        }
        Some(last.insert(key, (now, Suppressed(0))).map_or(Suppressed(0), |(_, suppressed)| suppressed))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn suppressed_lines_are_counted() {
        let throttle = LogThrottle::new(Duration::from_secs(10));
        let mut written = Vec::new();
        for second in [1, 2, 3, 11, 12, 40] {
            throttle.write(Duration::from_secs(second), (), |suppressed| written.push(format!("{second}{suppressed}")));
        }
        let more = |count: u64| format!(" (and {count} more since the last such line)");
        assert_eq!(written, ["1".to_owned(), format!("11{}", more(2)), format!("40{}", more(1))]);
    }

    #[test]
    fn each_key_gets_one_line_per_interval() {
        let throttle = LogThrottle::new(Duration::from_secs(60));
        let allows = |seconds, key: u32| throttle.admit(Duration::from_secs(seconds), key).is_some();
        assert!(allows(0, 1) && !allows(59, 1) && allows(59, 2) && allows(60, 1) && !allows(61, 2));
        // A caller with many addresses gets no more lines, and takes no more memory.
        assert_eq!((10..1000).filter(|key| allows(61, *key)).count(), KEYS_MAX - 2);
        assert_eq!((1000..2000).filter(|key| allows(121, *key)).count(), KEYS_MAX);
    }
}
