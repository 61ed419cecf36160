//! Values as text with their origins, and how they are parsed. No message quotes a value, which may be a secret.

use std::collections::BTreeMap;

use quorate_backup::Endpoint;
use quorate_base::duration::GoDuration;

use crate::entry::Origin;
use crate::findings::{Finding, Findings};
use crate::input;

/// What an endpoint must be.
pub(super) const URL: &str = "a URL such as https://HOST:PORT";

/// A name that needs no escaping in a URL.
pub(super) fn plain_name(text: &str) -> Option<String> {
    text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-._".contains(&byte)).then(|| text.to_owned())
}

/// The last value of each key.
#[derive(Default)]
pub(super) struct Values(BTreeMap<&'static str, (String, Origin)>);

impl Values {
    pub(super) fn set(&mut self, path: &'static str, text: &str, origin: Origin) {
        self.0.insert(path, (input::trim(text).to_owned(), origin));
    }
}

pub(super) struct Reader<'a> {
    pub(super) values: &'a Values,
    pub(super) findings: &'a mut Findings,
}

impl Reader<'_> {
    pub(super) fn text(&self, path: &str) -> Option<String> {
        self.values.0.get(path).map(|(text, _)| text.clone())
    }

    /// `None` if the key is missing, or is not what is `expected`, which is an error.
    pub(super) fn parse<T>(&mut self, path: &str, expected: &str, parse: impl FnOnce(&str) -> Option<T>) -> Option<T> {
        let parsed = parse(&self.text(path)?);
        if parsed.is_none() {
            self.refuse(path, &format!("it must be {expected}"));
        }
        parsed
    }

    pub(super) fn switch(&mut self, path: &str) -> bool {
        self.parse(path, "true or false", |text| text.to_ascii_lowercase().parse().ok()).unwrap_or(false)
    }

    pub(super) fn count(&mut self, path: &str) -> Option<usize> {
        self.parse(path, "a whole number, 0 or more", |text| text.parse().ok())
    }

    pub(super) fn duration(&mut self, path: &str) -> Option<GoDuration> {
        let parse = |text: &str| GoDuration::parse(text).ok().filter(|duration| duration.0 >= 0);
        self.parse(path, "a duration such as 30m or 24h, or 0", parse)
    }

    pub(super) fn endpoint(&mut self, path: &str) -> Option<Endpoint> {
        self.parse(path, URL, Endpoint::parse)
    }

    /// A key of the store or of a bucket, without slashes around it, that means the same to every server.
    pub(super) fn key(&mut self, path: &str) -> Option<String> {
        self.parse(path, "a path whose parts are not empty, \".\" or \"..\"", |text| {
            let key = text.trim_matches('/');
            key.split('/').all(|part| !matches!(part, "" | "." | "..")).then(|| key.to_owned())
        })
    }

    /// Reports an error if the key is given.
    pub(super) fn refuse(&mut self, path: &str, problem: &str) {
        self.findings.errors.extend(self.values.0.get(path).map(|(_, origin)| Finding::about(origin, problem)));
    }

    /// Warns if the key is given.
    pub(super) fn warn(&mut self, path: &str, problem: &str) {
        self.findings.warnings.extend(self.values.0.get(path).map(|(_, origin)| Finding::about(origin, problem)));
    }

    /// Refuses each key with this prefix, unless it has the value from Consul's sample file, which lists all blocks.
    pub(super) fn refuse_block(&mut self, prefix: &str, problem: &str) {
        const SAMPLE_VALUES: [&str; 4] = ["false", "consul-snapshot", "AZUREPUBLICCLOUD", "."];
        for (path, (text, _)) in &self.values.0 {
            if path.starts_with(prefix) && !SAMPLE_VALUES.contains(&text.as_str()) {
                self.refuse(path, problem);
            }
        }
    }
}
