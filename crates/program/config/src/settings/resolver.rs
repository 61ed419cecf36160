//! Resolves keys to typed, bounds-checked values. An invalid value is recorded with its location and replaced by a
//! default, so that all errors are found in one pass.

use std::cell::RefCell;
use std::fmt::Display;
use std::net::IpAddr;
use std::ops::RangeInclusive;
use std::time::Duration;

use quorate_base::duration::GoDuration;
use quorate_http::Network;

use crate::merge::Merged;
use crate::{Entry, Finding, Findings, joined, network};

/// The longest duration that most settings take.
pub(super) const DAY: GoDuration = hours(24);

pub(super) const fn seconds(count: i64) -> GoDuration {
    GoDuration(count * GoDuration::SECOND.0)
}

pub(super) const fn hours(count: i64) -> GoDuration {
    seconds(3_600 * count)
}

/// What holds by key, and what was found so far.
pub(super) struct Resolver<'a> {
    pub(super) merged: &'a Merged,
    pub(super) is_dev: bool,
    /// Whether its cluster is joined with tokens.
    pub(super) is_joined: bool,
    findings: RefCell<Findings>,
}

impl<'a> Resolver<'a> {
    pub(super) fn new(merged: &'a Merged, is_dev: bool, findings: Findings) -> Self {
        Self { merged, is_dev, is_joined: joined::applies(merged), findings: RefCell::new(findings) }
    }

    /// All that was found. There are no more findings after this.
    pub(super) fn take_findings(&self) -> Findings {
        self.findings.take()
    }

    /// Whether there is no error yet. What is missing is only reported then: it may follow from an error.
    pub(super) fn is_clean(&self) -> bool {
        self.findings.borrow().errors.is_empty()
    }

    /// Whether a key's value, or its absence, is known for certain.
    pub(super) fn is_read(&self, path: &str) -> bool {
        self.findings.borrow().is_read(path)
    }

    pub(super) fn entry(&self, path: &str) -> Option<&'a Entry> {
        self.merged.get(path)
    }

    /// Notes an error about the value of a key.
    pub(super) fn report(&self, path: &str, problem: impl Display) {
        self.add_error(self.finding(path, problem));
    }

    /// Notes an error about an element of its list or a member of its map.
    pub(super) fn report_in(&self, path: &str, part: &str, problem: impl Display) {
        self.add_error(match self.entry(path) {
            Some(entry) => Finding::about(entry.origin_of(part), problem),
            None => self.finding(path, problem),
        });
    }

    /// Notes an error, once: several settings may come from one key.
    pub(super) fn add_error(&self, error: Finding) {
        let errors = &mut self.findings.borrow_mut().errors;
        if !errors.contains(&error) {
            errors.push(error);
        }
    }

    /// Notes a warning about the value of a key.
    pub(super) fn warn(&self, path: &str, problem: impl Display) {
        self.add_warning(self.finding(path, problem));
    }

    /// Notes a warning, once.
    pub(super) fn add_warning(&self, warning: Finding) {
        let warnings = &mut self.findings.borrow_mut().warnings;
        if !warnings.contains(&warning) {
            warnings.push(warning);
        }
    }

    fn finding(&self, path: &str, problem: impl Display) -> Finding {
        match self.entry(path) {
            Some(entry) => Finding::of(entry, problem),
            None => Finding::new(format!("{path:?}: {problem}")),
        }
    }

    pub(super) fn text(&self, path: &str) -> Option<&'a str> {
        self.entry(path)?.value.as_str()
    }

    pub(super) fn flag(&self, path: &str) -> Option<bool> {
        self.entry(path)?.value.as_bool()
    }

    /// Whether a flag that is off by default is on.
    pub(super) fn is_on(&self, path: &str) -> bool {
        self.flag(path).unwrap_or(false)
    }

    /// A number of at least the lower bound. One above the upper bound is replaced by that, with a warning.
    pub(super) fn number(&self, path: &str, default: i64, bounds: RangeInclusive<i64>) -> i64 {
        let Some(entry) = self.entry(path) else { return default };
        match entry.value.as_i64() {
            Some(number) if number >= *bounds.start() => self.nearest(path, number, bounds),
            _ => {
                self.report(path, format_args!("{} is below {}", entry.value, bounds.start()));
                default
            }
        }
    }

    /// The value of a key, clamped to the bounds with a warning.
    pub(super) fn nearest<T: PartialOrd + Display>(&self, path: &str, value: T, bounds: RangeInclusive<T>) -> T {
        let (low, high) = bounds.into_inner();
        let (side, bound) = if value < low {
            ("below", low)
        } else if value > high {
            ("above", high)
        } else {
            return value;
        };
        // As it was written: 90m is 1h30m0s otherwise.
        let written = self.text(path).map_or_else(|| value.to_string(), str::to_owned);
        self.warn(path, format_args!("{written} is {side} the limit, so {bound} is used"));
        bound
    }

    /// A duration that is not negative. One longer than a day is replaced by a day, with a warning.
    pub(super) fn duration(&self, path: &str, default: Duration) -> Duration {
        match self.given_duration(path) {
            Some(duration) if duration < GoDuration(0) => {
                self.report(path, format_args!("{} is negative", self.text(path).unwrap_or_default()));
                default
            }
            Some(duration) => self.nearest(path, duration, GoDuration(0)..=DAY).to_std(),
            None => default,
        }
    }

    /// A duration of up to a day, for a key where zero stands for the default.
    pub(super) fn nonzero_duration(&self, path: &str, default: Duration) -> Duration {
        let given = self.duration(path, default);
        if given.is_zero() { default } else { given }
    }

    /// A limit within these bounds; `None` unless a positive one is given.
    pub(super) fn time_limit(&self, path: &str, bounds: RangeInclusive<GoDuration>) -> Option<Duration> {
        let given = self.given_duration(path)?;
        if given.0 < 0 {
            self.warn(path, "it is negative, so the default is used");
        }
        (given.0 > 0).then(|| self.nearest(path, given, bounds).to_std())
    }

    /// The duration of a key; `None` if none is given. One that can't be read was noted when all durations were looked
    /// at.
    pub(super) fn given_duration(&self, path: &str) -> Option<GoDuration> {
        GoDuration::parse(self.text(path)?).ok()
    }

    /// An address; `None` if none is given.
    pub(super) fn ip(&self, path: &str) -> Option<IpAddr> {
        let text = self.text(path).filter(|text| !text.trim().is_empty())?;
        network::parse_ip(text).map_err(|problem| self.report(path, problem)).ok()
    }

    /// A port; `None` if it is disabled, as anything below 1 says.
    pub(super) fn port(&self, path: &str, default: u16) -> Option<u16> {
        let port = self.entry(path).and_then(|entry| entry.value.as_i64()).unwrap_or(default.into());
        if port < 1 {
            return None;
        }
        let wrong = |_| self.report(path, format_args!("{port} is not a port: the highest is {}", u16::MAX));
        u16::try_from(port).map_err(wrong).ok()
    }

    /// The networks of a list.
    pub(super) fn networks(&self, path: &str) -> Vec<Network> {
        let networks = self.texts(path).into_iter().filter_map(|text| {
            let problem = format_args!("{text:?} is not a network, such as 10.0.0.0/8");
            text.parse().map_err(|_| self.report_in(path, &text, problem)).ok()
        });
        networks.collect()
    }

    /// The strings of a list.
    pub(super) fn texts(&self, path: &str) -> Vec<String> {
        let list = self.entry(path).and_then(|entry| entry.value.as_array());
        list.into_iter().flatten().filter_map(|text| text.as_str()).map(str::to_owned).collect()
    }
}
