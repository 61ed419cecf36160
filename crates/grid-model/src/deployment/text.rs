//! A descriptor as people write it. What hosts send each other is its serde form, which has different keys.

use std::collections::BTreeMap;
use std::fmt::{self, Write as _};

use quorate_hcl::Kind;
use quorate_hcl::syntax::{Item, Key, Node, Shape};

use super::builds::BuildId;
use super::descriptor::{Descriptor, OnDeath, Place, Spread};
use super::policy::{OnDivergence, OnPoison};

/// The units of a duration in milliseconds, the largest first.
const UNITS: [(&str, u64); 4] = [("h", 3_600_000), ("m", 60_000), ("s", 1_000), ("ms", 1)];

const ON_DEATH: [(&str, OnDeath); 3] =
    [("wait", OnDeath::Wait), ("move", OnDeath::Move), ("restore", OnDeath::Restore)];
const ON_POISON: [(&str, OnPoison); 2] = [("stop", OnPoison::Stop), ("set_aside", OnPoison::SetAside)];
const ON_DIVERGENCE: [(&str, OnDivergence); 2] = [("stop", OnDivergence::Stop), ("continue", OnDivergence::Continue)];
const SPREAD: [(&str, Spread); 2] = [("round_robin", Spread::RoundRobin), ("key", Spread::Key)];

/// The first error in the text of a [`Descriptor`].
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("line {line}: {problem}")]
#[non_exhaustive]
pub struct ParseError {
    /// Counted from 1.
    pub line: usize,
    /// What is wrong there.
    pub problem: String,
}

impl Descriptor {
    /// Reads HCL, or JSON if the text begins with `{`. `Display` writes HCL that gives the same descriptor.
    ///
    /// ```
    /// # use quorate_grid::Descriptor;
    /// let descriptor = Descriptor::parse(r#"
    ///     version        = 2
    ///     snapshot_every = "1s"        # Optional. A whole number of ms, s, m or h.
    ///     spares         = ["reserve"] # Optional.
    ///     on_poison      = "set_aside" # Optional. The default is "stop".
    ///     on_divergence  = "stop"      # Optional. Or "continue".
    ///     discard        = ["/old"]    # Optional. Stored states that the build may lack.
    ///     builds         = ["07c3f9a1d2e4b586", "e1b0c44298fc1c14"] # Only for a rolling change.
    ///
    ///     place "/"        { host = "front" on_death = "wait" }
    ///     place "/counter" { host = "big"   on_death = "restore" } # Or "move".
    ///     place "/parser" {
    ///       hosts    = ["front", "big"]
    ///       spread   = "key" # Optional. The default is "round_robin".
    ///       on_death = "move"
    ///     }
    /// "#)?;
    /// assert_eq!(descriptor.places["/counter"].hosts, ["big"]);
    /// assert_eq!(Descriptor::parse(&descriptor.to_string())?, descriptor);
    ///
    /// Descriptor::parse(r#"{"version": 1, "place": {"/": {"host": "front", "on_death": "wait"}}}"#)?;
    /// # Ok::<(), quorate_grid::deployment::ParseError>(())
    /// ```
    ///
    /// # Errors
    /// For a key that is unknown, repeated or missing, and for a bad value. Whether the descriptor fits a system is
    /// checked when it is [planned](super::Plan::between) or applied.
    pub fn parse(text: &str) -> Result<Self, ParseError> {
        let items = quorate_hcl::parse_syntax(text).map_err(|error| error_at(error.line, error.problem))?;
        let (blocks, others): (Vec<_>, Vec<_>) = items.iter().partition(|item| item.key.name == "place");
        let [version, every, spares, builds, on_poison, on_divergence, discard, _] = attributes(
            others,
            ["version", "snapshot_every", "spares", "builds", "on_poison", "on_divergence", "discard", "place"],
        )?;
        let mut descriptor = Self {
            version: read_version(version.ok_or_else(|| error_at(1, "`version` is missing"))?)?,
            snapshot_every_ms: every.map(read_milliseconds).transpose()?,
            spares: spares.map(|it| read_list(it, "spares", read_host)).transpose()?.unwrap_or_default(),
            builds: builds.map(|it| read_list(it, "builds", read_build)).transpose()?.unwrap_or_default(),
            places: read_places(&blocks)?,
            ..Self::empty()
        };
        if let Some(node) = on_poison {
            let rule = "`on_poison` must be \"stop\" or \"set_aside\"";
            descriptor = descriptor.on_poison(read_word(node, &ON_POISON, rule)?);
        }
        if let Some(node) = on_divergence {
            let rule = "`on_divergence` must be \"stop\" or \"continue\"";
            descriptor = descriptor.on_divergence(read_word(node, &ON_DIVERGENCE, rule)?);
        }
        let discarded: Option<Vec<_>> = discard.map(|it| read_list(it, "discard", read_path)).transpose()?;
        Ok(discarded.iter().flatten().fold(descriptor, |descriptor, path| descriptor.discard(path)))
    }
}

fn error_at(line: usize, problem: impl fmt::Display) -> ParseError {
    ParseError { line, problem: problem.to_string() }
}

fn unexpected(node: &Node, rule: &str) -> ParseError {
    let found = match &node.shape {
        Shape::Literal(Kind::Text(text)) => format!("{text:?}"),
        Shape::Literal(Kind::Integer(number)) => number.to_string(),
        Shape::Literal(Kind::Float(number)) => format!("{number:?}"),
        other => other.name().to_owned(),
    };
    error_at(node.place.line, format!("{rule}, not {found}"))
}

/// The value of each of these keys. No other key may be there, and none twice.
fn attributes<'a, const N: usize>(
    items: impl IntoIterator<Item = &'a Item>,
    keys: [&str; N],
) -> Result<[Option<&'a Node>; N], ParseError> {
    let mut values = [None; N];
    for Item { key: Key { name, place }, labels, node } in items {
        let Some(position) = keys.iter().position(|key| key == name) else {
            return Err(error_at(place.line, format!("unknown key {name:?}; the keys here are {}", keys.join(", "))));
        };
        if !labels.is_empty() {
            return Err(error_at(place.line, format!("`{name}` must be followed by \"=\"")));
        }
        if values[position].replace(node).is_some() {
            return Err(error_at(place.line, format!("`{name}` is given twice")));
        }
    }
    Ok(values)
}

fn text_of(node: &Node) -> Option<&str> {
    if let Shape::Literal(Kind::Text(text)) = &node.shape { Some(text) } else { None }
}

/// It may be in quotes, because the numbers of HCL end at `i64::MAX`.
fn read_version(node: &Node) -> Result<u64, ParseError> {
    let version = match node.shape {
        Shape::Literal(Kind::Integer(number)) => number.try_into().ok(),
        _ => text_of(node).and_then(|text| text.parse().ok()),
    };
    version.ok_or_else(|| unexpected(node, "`version` must be a whole number from 0 up"))
}

fn read_milliseconds(node: &Node) -> Result<u64, ParseError> {
    let read = |(unit, ms): &(&str, u64)| text_of(node)?.strip_suffix(unit)?.parse::<u64>().ok()?.checked_mul(*ms);
    let rule = "`snapshot_every` must be a whole number of ms, s, m or h, such as \"500ms\"";
    UNITS.iter().find_map(read).ok_or_else(|| unexpected(node, rule))
}

fn read_list<T, L: FromIterator<T>>(
    node: &Node,
    key: &str,
    read: fn(&Node) -> Result<T, ParseError>,
) -> Result<L, ParseError> {
    let Shape::List(items) = &node.shape else { return Err(unexpected(node, &format!("`{key}` must be a list"))) };
    items.iter().map(read).collect()
}

fn read_word<T: Copy>(node: &Node, words: &[(&str, T)], rule: &str) -> Result<T, ParseError> {
    let known = words.iter().find(|(word, _)| text_of(node) == Some(word));
    known.map(|(_, meaning)| *meaning).ok_or_else(|| unexpected(node, rule))
}

fn read_build(node: &Node) -> Result<BuildId, ParseError> {
    let build = text_of(node).and_then(|text| text.parse().ok());
    build.ok_or_else(|| unexpected(node, "a build must be a string of 16 hexadecimal digits"))
}

fn read_host(node: &Node) -> Result<String, ParseError> {
    text_of(node).map(str::to_owned).ok_or_else(|| unexpected(node, "the name of a host must be a string"))
}

fn read_path(node: &Node) -> Result<String, ParseError> {
    text_of(node).map(str::to_owned).ok_or_else(|| unexpected(node, "a path must be a string"))
}

fn read_places(blocks: &[&Item]) -> Result<BTreeMap<String, Place>, ParseError> {
    let mut places = BTreeMap::new();
    for block in blocks {
        let bodies = match (&block.labels[..], &block.node.shape) {
            ([path], _) => vec![(path, &block.node)],
            // JSON has no labels, so there the paths are keys.
            ([], Shape::Object(items)) if items.iter().all(|it| it.labels.is_empty()) => {
                items.iter().map(|item| (&item.key, &item.node)).collect()
            }
            _ => return Err(error_at(block.key.place.line, "`place` needs one path, as in place \"/counter\" { }")),
        };
        for (path, body) in bodies {
            if places.insert(path.name.clone(), read_place(path, body)?).is_some() {
                return Err(error_at(path.place.line, format!("{:?} is placed twice", path.name)));
            }
        }
    }
    Ok(places)
}

fn read_place(path: &Key, body: &Node) -> Result<Place, ParseError> {
    let Shape::Object(items) = &body.shape else {
        return Err(unexpected(body, "`place` needs a path and a block, as in place \"/counter\" { }"));
    };
    let [host, hosts, spread, on_death] = attributes(items, ["host", "hosts", "spread", "on_death"])?;
    let missing = |key| error_at(path.place.line, format!("`{key}` is missing in the place of {:?}", path.name));
    let hosts = match (host, hosts) {
        (Some(host), None) => vec![read_host(host)?],
        (None, Some(hosts)) => read_list(hosts, "hosts", read_host)?,
        (Some(_), Some(hosts)) => return Err(error_at(hosts.place.line, "give either `host` or `hosts`")),
        (None, None) => return Err(missing("host")),
    };
    let spread = spread.map(|it| read_word(it, &SPREAD, "`spread` must be \"round_robin\" or \"key\""));
    let on_death = on_death.ok_or_else(|| missing("on_death"))?;
    let on_death = read_word(on_death, &ON_DEATH, "`on_death` must be \"wait\", \"move\" or \"restore\"")?;
    Ok(Place { hosts, spread: spread.transpose()?.unwrap_or_default(), on_death })
}

fn word_for<T: PartialEq>(meaning: T, words: &[(&'static str, T)]) -> &'static str {
    words.iter().find(|(_, it)| *it == meaning).expect("each variant has a word").0
}

/// A line for each policy that differs.
pub(super) fn policy_changes(current: &Descriptor, new: &Descriptor) -> Vec<String> {
    let policies = [
        ("on_poison", [current, new].map(|it| word_for(it.on_poison, &ON_POISON))),
        ("on_divergence", [current, new].map(|it| word_for(it.on_divergence, &ON_DIVERGENCE))),
    ];
    let changed = policies.into_iter().filter(|(_, [from, to])| from != to);
    changed.map(|(key, [from, to])| format!("{key} changes from {from:?} to {to:?}")).collect()
}

/// A list of strings in HCL.
pub(super) fn list(items: impl IntoIterator<Item = impl ToString>) -> String {
    format!("[{}]", Vec::from_iter(items.into_iter().map(|it| Quoted(&it.to_string()).to_string())).join(", "))
}

/// The HCL that [`parse`](Descriptor::parse) reads.
impl fmt::Display for Descriptor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let quote = if i64::try_from(self.version).is_ok() { "" } else { "\"" };
        writeln!(f, "version = {quote}{}{quote}", self.version)?;
        if let Some(every) = self.snapshot_every_ms {
            let (unit, ms) = UNITS.into_iter().find(|(_, ms)| every >= *ms && every % ms == 0).unwrap_or(("ms", 1));
            writeln!(f, "snapshot_every = \"{}{unit}\"", every / ms)?;
        }
        if !self.spares.is_empty() {
            writeln!(f, "spares = {}", list(&self.spares))?;
        }
        if self.on_poison != OnPoison::default() {
            writeln!(f, "on_poison = \"{}\"", word_for(self.on_poison, &ON_POISON))?;
        }
        if self.on_divergence != OnDivergence::default() {
            writeln!(f, "on_divergence = \"{}\"", word_for(self.on_divergence, &ON_DIVERGENCE))?;
        }
        if !self.discard.is_empty() {
            writeln!(f, "discard = {}", list(&self.discard))?;
        }
        if !self.builds.is_empty() {
            writeln!(f, "builds = {}", list(&self.builds))?;
        }
        self.places.iter().try_for_each(|(path, Place { hosts, spread, on_death })| {
            writeln!(f, "\nplace {} {{", Quoted(path))?;
            match &hosts[..] {
                [host] => writeln!(f, "  host     = {}", Quoted(host))?,
                _ => writeln!(f, "  hosts    = {}", list(hosts))?,
            }
            if *spread != Spread::default() {
                writeln!(f, "  spread   = \"{}\"", word_for(*spread, &SPREAD))?;
            }
            writeln!(f, "  on_death = \"{}\"\n}}", word_for(*on_death, &ON_DEATH))
        })
    }
}

/// A string of HCL.
struct Quoted<'a>(&'a str);

impl fmt::Display for Quoted<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_char('"')?;
        self.0.chars().try_for_each(|it| match it {
            '"' | '\\' => write!(f, "\\{it}"),
            // After `${`, HCL would keep escapes as they are.
            _ if it == '$' || it.is_control() => write!(f, "\\u{:04x}", u32::from(it)),
            _ => f.write_char(it),
        })?;
        f.write_char('"')
    }
}
