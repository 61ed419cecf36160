//! The rules for one resource, and how a name finds its rule.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::ops::Bound::{Included, Unbounded};

use crate::resource::{Access, Level};

/// Which names a rule is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Scope {
    /// Only the given one.
    Exact,
    /// All that begin with it.
    Prefix,
}

impl Scope {
    /// Whether a rule for `own` is about `name`.
    pub(crate) fn covers(self, own: &[u8], name: &[u8]) -> bool {
        match self {
            Self::Exact => name == own,
            Self::Prefix => name.starts_with(own),
        }
    }
}

/// Names are bytes, because keys need not be UTF-8.
type Levels = BTreeMap<Box<[u8]>, Level>;

/// The rules for one resource. A resource without names has at most one, for the empty prefix.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Table {
    exact: Levels,
    prefixes: Levels,
}

impl Table {
    /// Adds a rule. If there is one for the same names, the one with precedence stays.
    pub(crate) fn add(&mut self, scope: Scope, name: &[u8], level: Level) {
        self.levels(scope).entry(name.into()).and_modify(|known| *known = level.max(*known)).or_insert(level);
    }

    /// Adds a rule, unless there is one for the same names.
    pub(crate) fn add_if_missing(&mut self, scope: Scope, name: &[u8], level: Level) {
        self.levels(scope).entry(name.into()).or_insert(level);
    }

    fn levels(&mut self, scope: Scope) -> &mut Levels {
        match scope {
            Scope::Exact => &mut self.exact,
            Scope::Prefix => &mut self.prefixes,
        }
    }

    /// The level of the most specific rule for a name.
    pub(crate) fn level_of(&self, name: &[u8]) -> Option<Level> {
        self.exact.get(name).copied().or_else(|| self.level_by_prefix(name))
    }

    /// The level of the rule with the longest prefix of a name.
    pub(crate) fn level_by_prefix(&self, mut name: &[u8]) -> Option<Level> {
        loop {
            let (before, level) = self.prefixes.range::<[u8], _>((Unbounded, Included(name))).next_back()?;
            if name.starts_with(before) {
                return Some(*level);
            }
            // A prefix longer than what these two share would sort between them, so there is none.
            let shared = before.iter().zip(name).take_while(|(one, other)| one == other).count();
            name = &name[..shared];
        }
    }

    /// The rules that allow only what both tables allow. `default` is what is allowed without a rule.
    pub(crate) fn intersection(&self, other: &Self, default: Option<Access>) -> Self {
        let mut both = Self::default();
        for (scope, name, _) in self.iter().chain(other.iter()) {
            let granted = |table: &Self| {
                let level = if scope == Scope::Exact { table.level_of(name) } else { table.level_by_prefix(name) };
                level.map_or(default, Level::granted)
            };
            both.add(scope, name, granted(self).min(granted(other)).map_or(Level::Deny, Level::Grant));
        }
        both
    }

    /// The same rules for [folded](fold) names; `None` if that changes none of them.
    pub(crate) fn folded(&self) -> Option<Self> {
        self.iter().any(|(_, name, _)| *fold(name) != *name).then(|| {
            let mut folded = Self::default();
            self.iter().for_each(|(scope, name, level)| folded.add(scope, &fold(name), level));
            folded
        })
    }

    /// All rules.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (Scope, &[u8], Level)> {
        self.under(b"")
    }

    /// The rules whose own name or prefix begins with `prefix`.
    pub(crate) fn under<'a>(&'a self, prefix: &'a [u8]) -> impl Iterator<Item = (Scope, &'a [u8], Level)> {
        [(Scope::Exact, &self.exact), (Scope::Prefix, &self.prefixes)].into_iter().flat_map(move |(scope, levels)| {
            levels
                .range::<[u8], _>((Included(prefix), Unbounded))
                .take_while(move |(name, _)| name.starts_with(prefix))
                .map(move |(name, level)| (scope, &**name, *level))
        })
    }
}

/// A name as the catalog compares it.
pub(crate) fn fold(name: &[u8]) -> Cow<'_, [u8]> {
    match str::from_utf8(name).map(quorate_base::names::fold) {
        Ok(Cow::Owned(folded)) => Cow::Owned(folded.into_bytes()),
        Ok(Cow::Borrowed(_)) | Err(_) => Cow::Borrowed(name),
    }
}
