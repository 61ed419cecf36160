//! Sets of transactions, by the global ids of either family.
//!
//! MySQL numbers transactions per origin, and a set lists ranges: `uuid:1-5:7`. MariaDB numbers them per domain, and
//! only gives the last number that each origin has used there: `0-1-5`. Such an entry stands for the range from 1.

use std::collections::BTreeMap;
use std::fmt;

use serde::{Deserialize, Serialize};

/// The most ranges in a set. Real ones have a few for each server that was ever a primary.
const RANGES_MAX: usize = 10_000;

/// Where transactions were first committed.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Origin {
    Mysql { uuid: String, tag: String },
    Mariadb { domain: u32, server_id: u32 },
}

/// The first and the last number of a range.
type Range = (u64, u64);

/// A set of transactions.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize, derive_more::Debug)]
#[serde(try_from = "String", into = "String")]
#[debug("'{self}'")]
pub struct Gtids(
    /// Ranges are sorted, and neither overlap nor touch. No list is empty.
    BTreeMap<Origin, Vec<Range>>,
);

/// A text that is no set of GTIDs.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0:?} is not a GTID")]
pub struct InvalidGtid(String);

impl Gtids {
    /// Reads a list in the form of either family.
    pub fn parse(text: &str) -> Result<Self, InvalidGtid> {
        let mut all: BTreeMap<Origin, Vec<Range>> = BTreeMap::new();
        let mut count = 0;
        for item in text.split(',').map(str::trim).filter(|item| !item.is_empty()) {
            let invalid = || InvalidGtid(item[..item.floor_char_boundary(100)].to_owned());
            let ranges = if item.contains(':') { mysql_ranges(item) } else { mariadb_range(item).map(|it| vec![it]) };
            for (origin, range) in ranges.ok_or_else(invalid)? {
                count += 1;
                if count > RANGES_MAX {
                    return Err(invalid());
                }
                all.entry(origin).or_default().push(range);
            }
        }
        all.values_mut().for_each(join);
        Ok(Self(all))
    }

    /// Whether it has no transaction.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The transactions of both sets.
    #[must_use]
    pub fn union(mut self, other: &Self) -> Self {
        for (origin, more) in &other.0 {
            let ranges = self.0.entry(origin.clone()).or_default();
            ranges.extend(more);
            join(ranges);
        }
        self
    }

    /// The transactions that `other` lacks. An entry of MariaDB stays whole unless `other` has all of it.
    #[must_use]
    pub fn without(&self, other: &Self) -> Self {
        let left = self.0.iter().filter_map(|(origin, ranges)| {
            let left = subtract(ranges, other.0.get(origin).map_or(&[], Vec::as_slice));
            let is_whole = matches!(origin, Origin::Mariadb { .. });
            (!left.is_empty()).then(|| (origin.clone(), if is_whole { ranges.clone() } else { left }))
        });
        Self::of(left.collect())
    }

    /// How many of its transactions `other` lacks, if both are from one history. For MariaDB only the last number of
    /// each domain counts: a server that was started from a backup does not know the earlier origins.
    pub fn beyond(&self, other: &Self) -> u64 {
        let theirs = other.domains();
        let mariadb = self.domains().into_iter();
        let mariadb = mariadb.map(|(domain, last)| last.saturating_sub(theirs.get(&domain).copied().unwrap_or(0)));
        let missing = self.select(|origin| matches!(origin, Origin::Mysql { .. })).without(other);
        let mysql = missing.0.values().flatten().map(|(first, last)| last - first + 1);
        mariadb.chain(mysql).fold(0, u64::saturating_add)
    }

    /// Those that were first committed on the server with this UUID (MySQL) or id (MariaDB).
    #[must_use]
    pub fn written_on(&self, uuid: &str, server_id: u32) -> Self {
        self.select(|origin| match origin {
            Origin::Mysql { uuid: own, .. } => own.eq_ignore_ascii_case(uuid),
            Origin::Mariadb { server_id: own, .. } => *own == server_id,
        })
    }

    /// Each transaction of MySQL, as `GTID_NEXT` takes it. There may be very many.
    pub fn each(&self) -> impl Iterator<Item = String> {
        let mysql = self.0.iter().filter(|(origin, _)| matches!(origin, Origin::Mysql { .. }));
        mysql.flat_map(|(origin, ranges)| {
            ranges.iter().flat_map(|(first, last)| *first..=*last).map(move |number| format!("{origin}:{number}"))
        })
    }

    /// Those entries of MariaDB that are wanted, given their domain, their origin and their last number.
    #[must_use]
    pub fn select_entries(&self, is_wanted: impl Fn(u32, u32, u64) -> bool) -> Self {
        self.select(|origin| match (origin, self.0[origin].last()) {
            (Origin::Mariadb { domain, server_id }, Some((_, last))) => is_wanted(*domain, *server_id, *last),
            _ => false,
        })
    }

    /// Leaves out those domains of MariaDB in which `other` has nothing. A server may have deleted an obsolete one.
    #[must_use]
    pub(crate) fn in_domains_of(&self, other: &Self) -> Self {
        self.without(&self.select_entries(|domain, _, _| other.last_in(domain) == 0))
    }

    /// Whether it has an entry of MariaDB with this domain and origin.
    pub(crate) fn has_entry(&self, domain: u32, server_id: u32) -> bool {
        self.0.contains_key(&Origin::Mariadb { domain, server_id })
    }

    /// The last number in a domain of MariaDB; 0 if it has none.
    pub fn last_in(&self, domain: u32) -> u64 {
        self.domains().get(&domain).copied().unwrap_or(0)
    }

    fn select(&self, is_wanted: impl Fn(&Origin) -> bool) -> Self {
        let wanted = self.0.iter().filter(|(origin, _)| is_wanted(origin));
        Self::of(wanted.map(|(origin, ranges)| (origin.clone(), ranges.clone())).collect())
    }

    /// Takes a list, so that the sort in `collect` is not compiled again for each kind of iterator.
    fn of(entries: Vec<(Origin, Vec<Range>)>) -> Self {
        Self(entries.into_iter().collect())
    }

    /// The last number in each domain of MariaDB.
    fn domains(&self) -> BTreeMap<u32, u64> {
        let mut domains = BTreeMap::new();
        for (origin, ranges) in &self.0 {
            if let (Origin::Mariadb { domain, .. }, Some((_, last))) = (origin, ranges.last()) {
                let known = domains.entry(*domain).or_insert(0);
                *known = (*last).max(*known);
            }
        }
        domains
    }
}

fn mariadb_range(item: &str) -> Option<(Origin, Range)> {
    let (domain, rest) = item.split_once('-')?;
    let (server_id, last) = rest.split_once('-')?;
    let origin = Origin::Mariadb { domain: domain.parse().ok()?, server_id: server_id.parse().ok()? };
    Some((origin, (1, last.parse::<u64>().ok()?.max(1))))
}

/// Reads `uuid:1-5:tag:1-2`. A tag applies to the ranges after it.
fn mysql_ranges(item: &str) -> Option<Vec<(Origin, Range)>> {
    const UUID_BYTES: usize = 36;
    const TAG_BYTES_MAX: usize = 32;
    let mut parts = item.split(':');
    let uuid = parts.next()?.to_ascii_lowercase();
    if uuid.len() != UUID_BYTES || !uuid.bytes().all(|byte| byte.is_ascii_hexdigit() || byte == b'-') {
        return None;
    }
    let mut tag = String::new();
    let mut ranges = Vec::new();
    for part in parts.take(RANGES_MAX + 1) {
        if part.starts_with(|first: char| first.is_ascii_alphabetic() || first == '_') {
            let is_tag = part.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_');
            tag = (is_tag && part.len() <= TAG_BYTES_MAX).then(|| part.to_ascii_lowercase())?;
            continue;
        }
        let (first, last) = part.split_once('-').unwrap_or((part, part));
        let range: Range = (first.parse().ok()?, last.parse().ok()?);
        (1..=range.1).contains(&range.0).then_some(())?;
        ranges.push((Origin::Mysql { uuid: uuid.clone(), tag: tag.clone() }, range));
    }
    Some(ranges)
}

/// Sorts ranges, and joins those that overlap or touch.
fn join(ranges: &mut Vec<Range>) {
    ranges.sort_unstable();
    ranges.dedup_by(|next, kept| {
        let touches = next.0 <= kept.1.saturating_add(1);
        if touches {
            kept.1 = kept.1.max(next.1);
        }
        touches
    });
}

fn subtract(ranges: &[Range], holes: &[Range]) -> Vec<Range> {
    let mut left = Vec::new();
    for &(first, last) in ranges {
        let mut next = Some(first);
        let holes = &holes[holes.partition_point(|hole| hole.1 < first)..];
        for hole in holes.iter().take_while(|hole| hole.0 <= last) {
            left.extend(next.filter(|next| *next < hole.0).map(|next| (next, hole.0 - 1)));
            next = hole.1.checked_add(1);
        }
        left.extend(next.filter(|next| *next <= last).map(|next| (next, last)));
    }
    left
}

impl fmt::Display for Origin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Mysql { uuid, tag } if tag.is_empty() => f.write_str(uuid),
            Self::Mysql { uuid, tag } => write!(f, "{uuid}:{tag}"),
            Self::Mariadb { domain, server_id } => write!(f, "{domain}-{server_id}"),
        }
    }
}

impl fmt::Display for Gtids {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (number, (origin, ranges)) in self.0.iter().enumerate() {
            write!(f, "{}{origin}", if number == 0 { "" } else { "," })?;
            for (first, last) in ranges {
                match origin {
                    Origin::Mariadb { .. } => write!(f, "-{last}")?,
                    Origin::Mysql { .. } if first == last => write!(f, ":{last}")?,
                    Origin::Mysql { .. } => write!(f, ":{first}-{last}")?,
                }
            }
        }
        Ok(())
    }
}

impl TryFrom<String> for Gtids {
    type Error = InvalidGtid;

    fn try_from(text: String) -> Result<Self, InvalidGtid> {
        Self::parse(&text)
    }
}

impl From<Gtids> for String {
    fn from(gtids: Gtids) -> Self {
        gtids.to_string()
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use proptest::collection::btree_set;
    use proptest::prelude::*;

    use super::*;

    const UUID: &str = "3e11fa47-71ca-11e1-9e33-c80aa9429562";

    fn set(text: &str) -> Gtids {
        Gtids::parse(text).unwrap()
    }

    fn of<'a>(numbers: impl IntoIterator<Item = &'a u64>) -> Gtids {
        set(&numbers.into_iter().map(|number| format!("{UUID}:{number},")).collect::<String>())
    }

    proptest! {
        #[test]
        fn sets_of_mysql_behave_like_sets(one in btree_set(1u64..40, 0..30), other in btree_set(1u64..40, 0..30)) {
            let missing: BTreeSet<u64> = &one - &other;
            prop_assert_eq!(of(&one).union(&of(&other)), of(one.union(&other)));
            prop_assert_eq!(of(&one).without(&of(&other)), of(&missing));
            prop_assert_eq!(of(&one).beyond(&of(&other)), missing.len() as u64);
            prop_assert_eq!(set(&of(&one).to_string()), of(&one));
            prop_assert_eq!(of(&one).each().count(), one.len());
        }
    }

    #[test]
    fn tags_and_line_breaks_are_read() {
        let read = set(&format!("{UUID}:1-3:Night:2:4-5,\n{UUID}:4"));
        assert_eq!(read.to_string(), format!("{UUID}:1-4,{UUID}:night:2:4-5"));
    }

    #[test]
    fn mariadb_is_compared_by_domain_and_subtracted_by_origin() {
        let old = set("0-1-50,0-2-90,1-1-7");
        let restored = set("0-2-100,1-1-4");
        assert_eq!((old.beyond(&restored), restored.beyond(&old)), (3, 10));
        assert_eq!(old.without(&restored), set("0-1-50,1-1-7"));
        assert_eq!(old.written_on("", 2), set("0-2-90"));
    }

    #[test]
    fn nonsense_is_refused() {
        for text in ["0-1", "x-1-2", "a:1", &format!("{UUID}:0"), &format!("{UUID}:5-4"), &format!("{UUID}:a'b:1")] {
            assert!(Gtids::parse(text).is_err(), "{text}");
        }
    }
}
