//! Points in time as Go writes them: RFC 3339 in JSON, and its own format for people.

use std::fmt;

use jiff::SignedDuration;
use jiff::civil::{self, DateTime};
use serde::de::Error;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

const NS_PER_SECOND: i128 = 1_000_000_000;
/// Times are counted from here on the civil calendar, because jiff's `Timestamp` ends a day before the year 9999 does.
const EPOCH: DateTime = civil::datetime(1970, 1, 1, 0, 0, 0, 0);
/// The last millisecond of the year 9999. RFC 3339 can't express a later one.
const LAST_MS: u64 = 253_402_300_799_999;
/// The start of the year 1, which Go uses for "no time".
const ZERO_NS: i128 = -62_135_596_800 * NS_PER_SECOND;

/// A point in time. The default is Go's zero time, `0001-01-01T00:00:00Z`, which clients send for "none".
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Time {
    /// Since the Unix epoch.
    ns: i128,
    /// How far ahead of UTC it was written.
    offset_minutes: i64,
}

impl Default for Time {
    fn default() -> Self {
        Self { ns: ZERO_NS, offset_minutes: 0 }
    }
}

impl Time {
    /// The time this many nanoseconds after the Unix epoch, in UTC.
    pub fn from_ns(ns: i64) -> Self {
        Self { ns: ns.into(), offset_minutes: 0 }
    }

    /// The time this many milliseconds after the Unix epoch, in UTC. Saturates at the end of the year 9999.
    pub fn from_ms(ms: u64) -> Self {
        Self { ns: i128::from(ms.min(LAST_MS)) * 1_000_000, offset_minutes: 0 }
    }

    /// The nanoseconds since the Unix epoch; `None` for the zero time. Years outside 1678 to 2262 saturate.
    pub fn ns(self) -> Option<i64> {
        let nearest = if self.ns < 0 { i64::MIN } else { i64::MAX };
        (self.ns != ZERO_NS).then(|| i64::try_from(self.ns).unwrap_or(nearest))
    }

    /// Reads RFC 3339, such as `2026-11-23T07:50:20.7+01:00`.
    pub fn parse(text: &str) -> Option<Self> {
        // jiff's parser also accepts what Go refuses, such as leap seconds and times without seconds.
        let (date, rest) = text.split_once('T')?;
        let (clock, zone) = rest.split_at(rest.find(['Z', '+', '-'])?);
        let (clock, fraction) = clock.split_once('.').unwrap_or((clock, "0"));
        let [year, month, day] = numbers(date, '-', [4, 2, 2])?;
        let [hour, minute, second] = numbers(clock, ':', [2, 2, 2])?;
        // Two digits fit into an `i8`, and four into an `i16`.
        let [month, day, hour, minute, second] = [month, day, hour, minute, second].map(|number| number as i8);
        let local = DateTime::new(year as i16, month, day, hour, minute, second, 0).ok()?;
        let offset_minutes = offset_minutes(zone)?;
        let seconds = local.duration_since(EPOCH).as_secs() - offset_minutes * 60;
        Some(Self { ns: i128::from(seconds) * NS_PER_SECOND + fraction_ns(fraction)?, offset_minutes })
    }

    /// As Go prints it for people: `2026-11-23 07:50:20.7 +0000 UTC`.
    pub fn go_text(self) -> String {
        let (date, clock) = self.date_and_clock();
        let offset = self.offset("");
        let zone = if self.offset_minutes == 0 { "UTC" } else { &offset };
        format!("{date} {clock} {offset} {zone}")
    }

    /// The date and the time of day at its offset. The time is displayed with as much of a fraction as there is.
    fn date_and_clock(self) -> (civil::Date, civil::Time) {
        let seconds = self.ns.div_euclid(NS_PER_SECOND) as i64 + self.offset_minutes * 60;
        let local = EPOCH.saturating_add(SignedDuration::new(seconds, self.ns.rem_euclid(NS_PER_SECOND) as i32));
        (local.date(), local.time())
    }

    fn offset(self, separator: &str) -> String {
        let sign = if self.offset_minutes < 0 { '-' } else { '+' };
        let minutes = self.offset_minutes.abs();
        format!("{sign}{:02}{separator}{:02}", minutes / 60, minutes % 60)
    }
}

/// RFC 3339.
impl fmt::Display for Time {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (date, clock) = self.date_and_clock();
        let zone = if self.offset_minutes == 0 { "Z".to_owned() } else { self.offset(":") };
        write!(f, "{date}T{clock}{zone}")
    }
}

impl Serialize for Time {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for Time {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let Some(text) = Option::<String>::deserialize(deserializer)? else { return Ok(Self::default()) };
        Self::parse(&text).ok_or_else(|| {
            D::Error::custom(format_args!("parsing time {text:?} as \"2006-01-02T15:04:05Z07:00\": not in that format"))
        })
    }
}

/// Numbers with exactly these counts of digits.
fn numbers<const N: usize>(text: &str, separator: char, widths: [usize; N]) -> Option<[i64; N]> {
    let mut parts = text.split(separator);
    let mut numbers = [0; N];
    for (number, width) in numbers.iter_mut().zip(widths) {
        *number = parts.next().filter(|part| part.len() == width && is_digits(part))?.parse().ok()?;
    }
    parts.next().is_none().then_some(numbers)
}

fn is_digits(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit())
}

/// The digits after the point. Those beyond nanoseconds are dropped.
fn fraction_ns(digits: &str) -> Option<i128> {
    is_digits(digits).then(|| format!("{digits:0<9.9}"))?.parse().ok()
}

fn offset_minutes(zone: &str) -> Option<i64> {
    let (sign, digits) = match zone.split_at_checked(1)? {
        ("Z", "") => return Some(0),
        ("+", digits) => (1, digits),
        ("-", digits) => (-1, digits),
        _ => return None,
    };
    let [hours, minutes] = numbers(digits, ':', [2, 2])?;
    (hours < 24 && minutes < 60).then_some(sign * (hours * 60 + minutes))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_read_and_written_as_go_does() {
        for (json, ns, text) in [
            ("0001-01-01T00:00:00Z", None, "0001-01-01 00:00:00 +0000 UTC"),
            ("1969-12-31T23:59:59.999999999Z", Some(-1), "1969-12-31 23:59:59.999999999 +0000 UTC"),
            ("2000-02-29T00:00:00Z", Some(951_782_400_000_000_000), "2000-02-29 00:00:00 +0000 UTC"),
            ("2026-11-23T04:20:20.7-03:30", Some(1_795_420_220_700_000_000), "2026-11-23 04:20:20.7 -0330 -0330"),
            ("9999-12-31T23:59:59Z", Some(i64::MAX), "9999-12-31 23:59:59 +0000 UTC"),
            ("9999-12-31T23:59:59.999999999-23:59", Some(i64::MAX), "9999-12-31 23:59:59.999999999 -2359 -2359"),
            ("0000-01-01T00:00:00.01+23:59", Some(i64::MIN), "0000-01-01 00:00:00.01 +2359 +2359"),
        ] {
            let time = Time::parse(json).unwrap();
            assert_eq!((&*time.to_string(), time.ns(), &*time.go_text()), (json, ns, text));
        }
    }

    #[test]
    fn milliseconds_reach_the_end_of_the_year_9999() {
        assert_eq!(Time::from_ms(1_795_420_220_009).to_string(), "2026-11-23T07:50:20.009Z");
        assert_eq!(Time::from_ms(u64::MAX).to_string(), "9999-12-31T23:59:59.999Z");
    }

    #[test]
    fn what_is_no_time_is_refused() {
        for text in ["", "2026-11-23", "2026-02-29T00:00:00Z", "2026-13-01T00:00:00Z", "2026-01-01T24:00:00Z"] {
            assert_eq!(Time::parse(text), None, "{text}");
        }
        for text in ["2016-12-31T23:59:60Z", "2026-01-01T00:00Z", "2026-00-01T00:00:00Z", "2026-01-00T00:00:00Z"] {
            assert_eq!(Time::parse(text), None, "{text}");
        }
        for zone in ["", "Zé", "+1:00", "+24:00", ".Z"] {
            assert_eq!(Time::parse(&format!("2026-01-01T00:00:00{zone}")), None, "{zone}");
        }
    }

    proptest::proptest! {
        #[test]
        fn what_is_written_is_read_back(ns: i64) {
            proptest::prop_assert_eq!(Time::parse(&Time::from_ns(ns).to_string()).and_then(Time::ns), Some(ns));
        }
    }
}
