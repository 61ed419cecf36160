//! The versions of one key or config entry.

use quorate_state::history::{Action, Author, Entry, Event, Gap, Horizon, Log, Moment, What};
use quorate_state::{ConfigEntry, Index, Key, KeyEntry, State, fold};

use super::authors::{self, Authors};
use super::{ANSWER_BYTES_MAX, Failure, check_limit};
use crate::error::Refusal;
use crate::permissions::{Access, Permissions, Resource};

/// The most versions in one answer.
const VERSIONS_MAX: usize = 1_000;

/// Something that has versions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Target {
    Key(Key),
    /// A config entry.
    Config {
        kind: String,
        name: String,
    },
}

/// Asks for versions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VersionsQuery {
    pub target: Target,
    /// Only those that are known to have been written by then.
    pub until: Option<Moment>,
    /// How many at most.
    pub limit: usize,
}

/// The versions of a key or a config entry.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Versions {
    /// Newest first.
    pub versions: Vec<Version>,
    /// Whether the history has older ones.
    pub has_more: bool,
    /// Whether older ones were dropped, because there were too many.
    pub is_thinned: bool,
    /// Whether the key is under an excluded prefix.
    pub is_excluded: bool,
    /// Whether the caller may see values.
    pub shows_values: bool,
    /// How far back the history reaches.
    pub horizon: Horizon,
    /// The names of the versions' authors.
    pub authors: Authors,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Version {
    /// Where it began.
    pub index: Index,
    /// When; `None` if that is not known.
    pub time_ms: Option<u64>,
    /// Who wrote it.
    pub author: Author,
    /// How it began.
    pub kind: VersionKind,
    /// `None` if there was no value, if it wasn't kept, or if the caller may not see it.
    pub content: Option<Content>,
}

/// How a version began.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum VersionKind {
    /// With a recorded change.
    Change(Action),
    /// With a change that the history lacks.
    Written,
    /// With the restore of a snapshot.
    Restored,
    /// At the end of a gap in the history.
    Gap(Gap),
}

/// A value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Content {
    /// A key's value, or an entry's JSON.
    pub bytes: Box<[u8]>,
    /// A key's flags.
    pub flags: u64,
}

/// A value in the state or in its history.
#[derive(Clone, Copy)]
struct Stored<'a> {
    modified: Index,
    bytes: &'a [u8],
    flags: u64,
    /// How a config entry spells its name.
    name: &'a str,
}

impl<'a> Stored<'a> {
    fn of_key(entry: &'a KeyEntry) -> Self {
        Self { modified: entry.stamp.modified, bytes: &entry.value, flags: entry.flags, name: "" }
    }

    fn of_config(entry: &'a ConfigEntry) -> Self {
        Self { modified: entry.stamp.modified, bytes: entry.body.as_bytes(), flags: 0, name: &entry.name }
    }
}

impl VersionsQuery {
    /// Answers it.
    pub fn run(&self, state: &State, permissions: &Permissions) -> Result<Versions, Failure> {
        self.target.require_read(permissions, None)?;
        check_limit(self.limit, VERSIONS_MAX)?;
        let history = super::of(state)?;
        let (log, current) = match &self.target {
            Target::Key(key) => (Log::Keys, state.key(key.as_bytes()).map(|entry| Stored::of_key(entry))),
            Target::Config { kind, name } => {
                (Log::Config, state.config_entry(kind, name).map(|entry| Stored::of_config(entry)))
            }
        };
        self.target.require_read(permissions, current.map(|value| value.name))?;
        let found = Versions {
            is_excluded: matches!(&self.target, Target::Key(key) if history.settings().excludes(key)),
            shows_values: self.target.shows_values(permissions, None),
            horizon: history.horizon(log),
            ..Versions::default()
        };
        let mut list = List { query: self, permissions, found, bytes: 0 };
        // Going back in time, this is the value that the next older change has left.
        let mut value = current;
        let folded = self.target.folded();
        for entry in history.entries_after(log, 0) {
            let Some((kind, old)) = folded.effect_of(&entry.what) else { continue };
            if let Some(Event::Config { name, .. }) = entry.what.event() {
                self.target.require_read(permissions, Some(name))?;
            }
            if matches!(kind, VersionKind::Gap(_)) && value.is_some_and(|value| value.modified < entry.index) {
                continue;
            }
            if let Some(unrecorded) = value.take_if(|value| value.modified > entry.index) {
                list.add_unrecorded(unrecorded);
            }
            list.add_recorded(entry, kind, value);
            list.found.is_thinned |= entry.follows_gap && matches!(kind, VersionKind::Change(_));
            value = old;
        }
        value.into_iter().for_each(|oldest| list.add_unrecorded(oldest));
        let authors = authors::named(list.found.versions.iter().map(|it| it.author), state, history, permissions);
        Ok(Versions { authors, ..list.found })
    }
}

/// The answer so far.
struct List<'a> {
    query: &'a VersionsQuery,
    permissions: &'a Permissions,
    found: Versions,
    bytes: usize,
}

impl List<'_> {
    fn add_recorded(&mut self, entry: &Entry, kind: VersionKind, value: Option<Stored<'_>>) {
        let Entry { index, time_ms, author, .. } = *entry;
        let is_hidden = kind == VersionKind::Restored && !self.permissions.allows(Resource::Operator, Access::Read, "");
        let author = if is_hidden { Author::Unknown } else { author };
        self.add(Version { index, time_ms: Some(time_ms), author, kind, content: None }, value);
    }

    fn add_unrecorded(&mut self, value: Stored<'_>) {
        let kind = VersionKind::Written;
        self.add(
            Version { index: value.modified, time_ms: None, author: Author::Unknown, kind, content: None },
            Some(value),
        );
    }

    fn add(&mut self, version: Version, value: Option<Stored<'_>>) {
        let horizon = self.found.horizon;
        let latest_ms = version.time_ms.or((version.index <= horizon.index).then_some(horizon.time_ms));
        let is_wanted = match self.query.until {
            None => true,
            Some(Moment::Index(index)) => version.index <= index,
            Some(Moment::Time(time_ms)) => latest_ms.is_some_and(|latest_ms| latest_ms <= time_ms),
        };
        if !is_wanted {
            return;
        }
        let value = value.filter(|value| self.query.target.shows_values(self.permissions, Some(value.name)));
        self.bytes += value.map_or(0, |value| value.bytes.len());
        self.found.has_more |= self.found.versions.len() == self.query.limit || self.bytes > ANSWER_BYTES_MAX;
        if !self.found.has_more {
            let content = value.map(|value| Content { bytes: value.bytes.into(), flags: value.flags });
            self.found.versions.push(Version { content, ..version });
        }
    }
}

impl Target {
    /// Case matters in ACL rules but not in the names of entries, so each spelling that an entry had needs the permission.
    fn require_read(&self, permissions: &Permissions, spelling: Option<&str>) -> Result<(), Refusal> {
        match self {
            Self::Key(key) => permissions.require(Resource::Key, Access::Read, key.as_bytes()),
            Self::Config { kind, name } => quorate_mesh::read_need(kind, spelling.unwrap_or(name))
                .map_or(Ok(()), |need| permissions.require(need.resource, need.access, need.name)),
        }
    }

    /// Here too, a value's own spelling needs the permission.
    fn shows_values(&self, permissions: &Permissions, spelling: Option<&str>) -> bool {
        match self {
            Self::Key(key) => permissions.allows(Resource::Key, Access::Write, key.as_bytes()),
            Self::Config { kind, name } => std::iter::once(&**name).chain(spelling).all(|name| {
                let need = quorate_mesh::old_value_need(kind, name);
                permissions.allows(need.resource, need.access, need.name)
            }),
        }
    }

    fn folded(&self) -> Self {
        match self {
            Self::Key(_) => self.clone(),
            Self::Config { kind, name } => Self::Config { kind: kind.clone(), name: fold(name).into_owned() },
        }
    }

    /// What something that happened did to this folded target, and the value that it replaced if that is known.
    fn effect_of<'a>(&self, what: &'a What) -> Option<(VersionKind, Option<Stored<'a>>)> {
        match (self, what, what.event()) {
            (Self::Key(key), What::Key(change), _) if change.key == *key => {
                Some((VersionKind::Change(change.action), change.old.as_deref().map(Stored::of_key)))
            }
            (Self::Key(key), _, Some(Event::KeysUnknown(prefix, gap))) => {
                key.as_bytes().starts_with(prefix.as_bytes()).then_some((VersionKind::Gap(*gap), None))
            }
            (Self::Config { kind, name }, _, Some(Event::Config { kind: its_kind, name: its_name, action, old })) => {
                let is_same = kind == its_kind && *name == fold(its_name);
                is_same.then(|| (VersionKind::Change(*action), old.as_deref().map(Stored::of_config)))
            }
            (_, _, Some(Event::Restored)) => Some((VersionKind::Restored, None)),
            _ => None,
        }
    }
}
