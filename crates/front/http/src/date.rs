//! Dates and times, as answers have them.

use std::sync::{Mutex, PoisonError};
use std::time::{Duration, UNIX_EPOCH};

use hyper::header::HeaderValue;

/// The last date that was formatted: it changes once a second.
#[derive(Default)]
pub(crate) struct Dates(Mutex<Option<(u64, HeaderValue)>>);

impl Dates {
    /// The date of a time in milliseconds since the Unix epoch.
    pub(crate) fn of(&self, now_ms: u64) -> HeaderValue {
        let second = now_ms / 1_000;
        let mut last = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        match &*last {
            Some((same, date)) if *same == second => date.clone(),
            _ => {
                let date = written(second);
                *last = Some((second, date.clone()));
                date
            }
        }
    }
}

fn written(second: u64) -> HeaderValue {
    /// The first second that the format can't express, in the year 10000.
    const END: u64 = 253_402_300_800;
    let date = httpdate::fmt_http_date(UNIX_EPOCH + Duration::from_secs(second.min(END - 1)));
    HeaderValue::try_from(date).unwrap_or(HeaderValue::from_static(""))
}

/// A time as Go prints it: `2026-11-23 07:50:20 +0000 UTC`.
pub(crate) fn go_text(ms: u64) -> String {
    let (date, time) = date_and_time(ms);
    format!("{date} {time} +0000 UTC")
}

/// A time as Go writes it into JSON: RFC 3339, with as much of a fraction as there is.
pub(crate) fn json_text(ms: u64) -> String {
    let (date, time) = date_and_time(ms);
    let fraction = match ms % 1_000 {
        0 => String::new(),
        rest => format!(".{rest:03}").trim_end_matches('0').to_owned(),
    };
    format!("{date}T{time}{fraction}Z")
}

/// The date and the time of day, in UTC.
fn date_and_time(ms: u64) -> (String, String) {
    // Days since 1970 become a date by counting years that start in March.
    let seconds = ms / 1_000;
    let days = seconds / 86_400 + 719_468;
    let era = days / 146_097;
    let day_of_era = days % 146_097;
    let year_of_era = (day_of_era - day_of_era / 1_460 + day_of_era / 36_524 - day_of_era / 146_096) / 365;
    let day_of_year = day_of_era - (365 * year_of_era + year_of_era / 4 - year_of_era / 100);
    let shifted_month = (5 * day_of_year + 2) / 153;
    let day = day_of_year - (153 * shifted_month + 2) / 5 + 1;
    let month = if shifted_month < 10 { shifted_month + 3 } else { shifted_month - 9 };
    let year = year_of_era + era * 400 + u64::from(month <= 2);
    let (hour, minute, second) = (seconds / 3_600 % 24, seconds / 60 % 60, seconds % 60);
    (format!("{year:04}-{month:02}-{day:02}"), format!("{hour:02}:{minute:02}:{second:02}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn moments_are_written_as_go_writes_them() {
        for (ms, text) in [
            (0, "1970-01-01 00:00:00 +0000 UTC"),
            (951_782_400_000, "2000-02-29 00:00:00 +0000 UTC"),
            (1_795_420_220_999, "2026-11-23 07:50:20 +0000 UTC"),
            (4_102_444_799_000, "2099-12-31 23:59:59 +0000 UTC"),
        ] {
            assert_eq!(go_text(ms), text);
        }
        for (ms, text) in [
            (0, "1970-01-01T00:00:00Z"),
            (1_795_420_220_700, "2026-11-23T07:50:20.7Z"),
            (1_795_420_220_009, "2026-11-23T07:50:20.009Z"),
        ] {
            assert_eq!(json_text(ms), text);
        }
    }

    #[test]
    fn a_date_follows_the_clock_in_both_directions() {
        let dates = Dates::default();
        for (ms, date) in [
            (784_111_777_000, "Sun, 06 Nov 1994 08:49:37 GMT"),
            (784_111_777_999, "Sun, 06 Nov 1994 08:49:37 GMT"),
            (784_111_778_000, "Sun, 06 Nov 1994 08:49:38 GMT"),
            (0, "Thu, 01 Jan 1970 00:00:00 GMT"),
            (u64::MAX, "Fri, 31 Dec 9999 23:59:59 GMT"),
        ] {
            assert_eq!(dates.of(ms), date);
        }
    }
}
