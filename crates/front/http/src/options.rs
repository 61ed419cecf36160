//! The options that most requests accept: how fresh the answer must be, and how long to wait for a newer one.

use std::borrow::Cow;
use std::time::Duration;

use hyper::header::CACHE_CONTROL;
use quorate_base::duration::GoDuration;
use quorate_protocol::Consistency;

use crate::go::{parse_unsigned, quote};
use crate::query::Parameters;
use crate::reply::Refused;

/// The options that most reads accept.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(crate) struct Options {
    /// The index that the client has seen; 0 to be answered immediately.
    pub(crate) index: u64,
    /// How long to wait for a newer answer.
    pub(crate) wait: Option<GoDuration>,
    /// How fresh the answer must be.
    pub(crate) consistency: Consistency,
    /// Whether a cached answer will do. The answer then says whether it was a cache hit.
    pub(crate) cached: bool,
}

impl Options {
    /// Reads all of them. The order decides which of several errors the client sees, as in Consul.
    pub(crate) fn of(parameters: &Parameters, headers: &hyper::HeaderMap) -> Result<Self, Refused> {
        let freshness = Self::of_freshness(parameters, headers)?;
        let waiting = Self::of_waiting(parameters)?;
        Ok(Self { index: waiting.index, wait: waiting.wait, ..freshness })
    }

    /// Reads only how long to wait.
    pub(crate) fn of_waiting(parameters: &Parameters) -> Result<Self, Refused> {
        let mut options = Self { wait: Self::wait_of(parameters)?, ..Self::default() };
        if let Some(text) = &value(parameters, "index") {
            options.index = parse_unsigned(text).map_err(|_| Refused::bad_request("Invalid index"))?;
        }
        Ok(options)
    }

    /// Reads only `wait`.
    pub(crate) fn wait_of(parameters: &Parameters) -> Result<Option<GoDuration>, Refused> {
        let Some(text) = value(parameters, "wait") else { return Ok(None) };
        GoDuration::parse(&text).map(Some).map_err(|_| Refused::bad_request("Invalid wait time"))
    }

    /// Reads only how fresh the answer must be.
    pub(crate) fn of_freshness(parameters: &Parameters, headers: &hyper::HeaderMap) -> Result<Self, Refused> {
        let consistent = parameters.has("consistent");
        let cached = parameters.has("cached");
        let mut stale_max: Option<Duration> = None;
        if let Some(text) = &value(parameters, "max_stale") {
            let age = GoDuration::parse(text)
                .map_err(|_| Refused::bad_request(format!("Invalid max_stale value {}", quote(text.as_bytes()))))?;
            stale_max = (age > GoDuration(0)).then(|| age.to_std());
        }
        let conflict = "Cannot specify ?stale with ?consistent, conflicting semantics.";
        let consistency = match (parameters.has("stale") || stale_max.is_some(), consistent) {
            (true, true) => return Err(Refused::bad_request(conflict)),
            (true, false) => Consistency::Stale(stale_max),
            (false, true) => Consistency::Consistent,
            (false, false) => Consistency::Default,
        };
        if cached && consistent {
            let conflict = "Cannot specify ?cached with ?consistent, conflicting semantics.";
            return Err(Refused::bad_request(conflict));
        }
        check_cache_control(headers)?;
        Ok(Self { consistency, cached, ..Self::default() })
    }

    /// The name of the consistency in effect.
    pub(crate) fn consistency_word(&self) -> &'static str {
        match self.consistency {
            Consistency::Default => "leader",
            Consistency::Consistent => "consistent",
            Consistency::Stale(_) => "stale",
        }
    }
}

/// The value of an option. An empty one counts as none.
fn value<'a>(parameters: &'a Parameters, name: &str) -> Option<Cow<'a, str>> {
    Some(parameters.first_bytes(name)).filter(|bytes| !bytes.is_empty()).map(String::from_utf8_lossy)
}

/// The header limits the age of a cached answer. Cached answers are always current here, so it is only validated.
fn check_cache_control(headers: &hyper::HeaderMap) -> Result<(), Refused> {
    let Some(value) = headers.get(CACHE_CONTROL) else {
        return Ok(());
    };
    let text = String::from_utf8_lossy(value.as_bytes()).to_lowercase();
    for directive in text.split(',').map(str::trim) {
        let seconds = directive.strip_prefix("max-age=").or_else(|| directive.strip_prefix("stale-if-error="));
        if seconds.is_some_and(|seconds| seconds.parse::<i64>().is_err()) {
            return Err(Refused::bad_request("Invalid Cache-Control header."));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_empty_option_counts_as_none() {
        let parameters = Parameters::parse("index=&wait=1s&stale").unwrap();
        let options = Options::of(&parameters, &hyper::HeaderMap::new()).unwrap();
        assert_eq!((options.index, options.wait), (0, Some(GoDuration::SECOND)));
        assert_eq!(options.consistency, Consistency::Stale(None));
    }
}
