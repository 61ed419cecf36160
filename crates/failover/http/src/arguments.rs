//! What the path and the query of a request say, and what that names in the registry.

use std::collections::BTreeMap;
use std::str::FromStr;

use quorate_base::percent;
use quorate_topology::{Cluster, InstanceKey, Refused, Registry, Server};
use regex::{RegexSet, RegexSetBuilder};

use crate::answer::refused;

/// The memory that a client's regular expression may take. Patterns for host names need far less.
const PATTERN_BYTES_MAX: usize = 256 << 10;
/// The entries on a page of an audit, as in orchestrator.
const PAGE_ENTRIES: usize = 20;

/// The value of each parameter.
pub(crate) type Query = BTreeMap<String, String>;

/// The arguments of a request, decoded.
#[derive(Clone, Debug, Default)]
pub(crate) struct Arguments {
    /// The first segment of the path, in the words of the route table.
    pub(crate) operation: &'static str,
    /// `{server}` in the path.
    pub(crate) server: Option<InstanceKey>,
    /// `{other}` in the path: a new source, or a candidate.
    pub(crate) other: Option<InstanceKey>,
    /// The other placeholders of the path.
    pub(crate) segments: BTreeMap<&'static str, String>,
    pub(crate) query: Query,
}

impl Arguments {
    /// A placeholder of the path, if the path has it.
    pub(crate) fn get(&self, name: &str) -> Option<&str> {
        self.segments.get(name).map(String::as_str)
    }

    pub(crate) fn text(&self, name: &str) -> Result<&str, Refused> {
        self.get(name).ok_or_else(|| missing(name))
    }

    pub(crate) fn number<N: FromStr>(&self, name: &str) -> Result<N, Refused> {
        let text = self.text(name)?;
        text.parse().map_err(|_| Refused(format!("the {name} must be a whole number, and {text:?} is none")))
    }

    /// A parameter of the query, unless it is blank.
    pub(crate) fn parameter(&self, name: &str) -> Option<&str> {
        self.query.get(name).map(|value| value.trim()).filter(|value| !value.is_empty())
    }

    pub(crate) fn required(&self, name: &str) -> Result<&str, Refused> {
        self.parameter(name).ok_or_else(|| Refused(format!("{} needs ?{name}=", self.operation)))
    }

    /// A parameter that is `true` or `false`, which is the default.
    pub(crate) fn switch(&self, name: &str) -> Result<bool, Refused> {
        let text = self.parameter(name).unwrap_or("false");
        text.parse().map_err(|_| Refused(format!("?{name}= must be true or false, not {text:?}")))
    }

    /// `?pattern=`, which selects replicas. It is a set of one, because a set captures nothing: groups would take
    /// memory in the square of their number.
    pub(crate) fn pattern(&self) -> Result<Option<RegexSet>, Refused> {
        let compile = |text| RegexSetBuilder::new([text]).size_limit(PATTERN_BYTES_MAX).build();
        self.parameter("pattern").map(compile).transpose().map_err(refused)
    }

    /// The entries on `{page}`. The first page has the number 0.
    pub(crate) fn page<T>(&self, entries: impl Iterator<Item = T>) -> Result<Vec<T>, Refused> {
        let page: usize = if self.get("page").is_some() { self.number("page")? } else { 0 };
        Ok(entries.skip(page.saturating_mul(PAGE_ENTRIES)).take(PAGE_ENTRIES).collect())
    }

    /// `{server}` as it was written.
    pub(crate) fn server(&self) -> Result<InstanceKey, Refused> {
        self.server.clone().ok_or_else(|| missing("server"))
    }

    /// `{other}` as it was written.
    pub(crate) fn other(&self) -> Result<InstanceKey, Refused> {
        self.other.clone().ok_or_else(|| missing("second server"))
    }

    /// The canonical name of `{server}`, which must be known.
    pub(crate) fn known_server(&self, registry: &Registry) -> Result<InstanceKey, Refused> {
        known(registry, &self.server()?)
    }

    /// `{cluster}`, or else the cluster of `{server}`.
    pub(crate) fn cluster<'r>(&self, registry: &'r Registry) -> Result<&'r Cluster, Refused> {
        if let Some(hint) = self.get("cluster") {
            let unknown = || Refused(format!("no cluster has the name, the alias or the server {hint:?}"));
            return registry.cluster_named(hint).ok_or_else(unknown);
        }
        let key = self.known_server(registry)?;
        registry.cluster_of(&key).ok_or_else(|| Refused(format!("{key} has never answered, so it is in no cluster")))
    }

    /// `{cluster}`, if the path has it.
    pub(crate) fn cluster_if_any<'r>(&self, registry: &'r Registry) -> Result<Option<&'r Cluster>, Refused> {
        self.get("cluster").map(|_| self.cluster(registry)).transpose()
    }
}

/// The canonical name of a server, which must be known.
pub(crate) fn known(registry: &Registry, name: &InstanceKey) -> Result<InstanceKey, Refused> {
    let key = registry.canonical(name);
    registry.server(key).map(|_| key.clone()).ok_or_else(|| Refused(format!("{key} is not known; discover it first")))
}

pub(crate) fn in_maintenance(registry: &Registry, id: u64) -> Option<(&InstanceKey, &Server)> {
    registry.servers().find(|(_, server)| server.maintenance.as_ref().is_some_and(|hold| hold.id == id))
}

fn missing(name: &str) -> Refused {
    Refused(format!("the path names no {name}"))
}

/// Reads a duration such as `90s`, `10m`, `2h`, `1d` or `4w`, as milliseconds.
pub(crate) fn duration_ms(text: &str) -> Result<u64, Refused> {
    const UNITS_S: [(char, u64); 5] = [('s', 1), ('m', 60), ('h', 3_600), ('d', 86_400), ('w', 604_800)];
    let in_unit = |(unit, seconds)| text.strip_suffix(unit)?.parse::<u64>().ok()?.checked_mul(seconds * 1_000);
    let duration_ms = UNITS_S.into_iter().find_map(in_unit).filter(|duration_ms| *duration_ms > 0);
    duration_ms.ok_or_else(|| Refused(format!("{text:?} is no duration such as 90s, 10m, 2h, 1d or 4w")))
}

/// Reads a query.
pub(crate) fn parse_query(text: &str) -> Result<Query, Refused> {
    let decode = |text: &str| unescape(&text.replace('+', " "));
    let mut query = Query::new();
    for pair in text.split('&').filter(|pair| !pair.is_empty()) {
        let (name, value) = pair.split_once('=').unwrap_or((pair, ""));
        let value = decode(value)?;
        if query.insert(decode(name)?, value.clone()).is_some_and(|earlier| earlier != value) {
            return Err(Refused(format!("the parameter {name:?} is given twice, with different values")));
        }
    }
    Ok(query)
}

/// Undoes percent-encoding. `orchestrator-client` ends whatever it encodes with a line break, which is dropped.
pub(crate) fn unescape(text: &str) -> Result<String, Refused> {
    let text = text.strip_suffix("%0A").unwrap_or(text);
    let invalid = || Refused(format!("{text:?} is not percent-encoded UTF-8"));
    let bytes = percent::decode(text.as_bytes()).map_err(|_| invalid())?;
    String::from_utf8(bytes.into_owned()).map_err(|_| invalid())
}
