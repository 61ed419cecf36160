//! What the name of a file says about the log that it was rotated from.

use std::cmp::Reverse;
use std::net::Ipv4Addr;

/// A suffix below this counts rotations, so a higher one is older.
const COUNT_MAX: u32 = 1_000;
const SEPARATORS: [char; 3] = ['.', '-', '_'];
pub(super) const COMPRESSED: [&str; 7] = [".gz", ".bz2", ".xz", ".zst", ".zip", ".lz4", ".Z"];

/// The name without the extension of a compression.
pub(super) fn unpacked(name: &str) -> &str {
    COMPRESSED.iter().find_map(|ending| name.strip_suffix(ending)).unwrap_or(name)
}

/// Whether only a rotation of `log` can have this name. `app-2.log` could be the log of a second process.
pub(super) fn is_rotation(log: &str, name: &str) -> bool {
    match unpacked(name).strip_prefix(log) {
        Some("") => unpacked(name) != name,
        Some(suffix) if suffix.strip_prefix(SEPARATORS).is_some_and(is_stamp) => true,
        _ => origin(name) == log,
    }
}

/// The name without its compression, count and date: `app.log` for `app-20250131.log.1.gz`.
pub(super) fn origin(name: &str) -> String {
    if is_svlogd(name) {
        return "current".into();
    }
    let name = unpacked(name);
    let undated = date(name).map_or_else(|| name.to_owned(), |(before, _, after)| [before, after].concat());
    let origin = count(&undated).map_or(&*undated, |(origin, _)| origin);
    if origin.is_empty() { name } else { origin }.to_owned()
}

/// The names that become this one by adding a count, a date or a compression, from long to short.
pub(super) fn bases(name: &str) -> impl Iterator<Item = &str> {
    name.rmatch_indices(SEPARATORS).map(|(end, _)| &name[..end]).filter(|it| !it.is_empty() && is_rotation(it, name))
}

/// `app.log` for `app.2.log`.
pub(super) fn without_count(name: &str) -> Option<String> {
    let (stem, extension) = name.rsplit_once('.')?;
    let (stem, number) = stem.rsplit_once('.')?;
    is_number(number).then(|| format!("{stem}.{extension}"))
}

/// The names that svlogd, multilog and s6-log give to `current`.
pub(super) fn is_svlogd(name: &str) -> bool {
    let stamp = name.strip_prefix('@').and_then(|it| it.strip_suffix(".s").or(it.strip_suffix(".u")));
    stamp.is_some_and(|it| it.len() == 24 && it.bytes().all(|it| it.is_ascii_hexdigit()))
}

/// The numbers of a date that starts with its year, which sort from old to new.
pub(super) fn sortable_date(name: &str) -> Option<Vec<u64>> {
    date(name).filter(|(_, date, _)| runs(date).next().is_some_and(|it| it.len() > 2)).map(|(_, date, _)| numbers(date))
}

/// Whether `name` comes before `oldest` in a series that leads from there to `newest`. Counts can go up or down.
pub(super) fn precedes(name: &str, oldest: &str, newest: &str) -> bool {
    if let Some((own, oldest)) = sortable_date(name).zip(sortable_date(oldest)) {
        return own < oldest;
    }
    let counts = |name: &str| (date(name).is_none() && !is_svlogd(name)).then(|| numbers(unpacked(name)));
    let [Some(own), Some(oldest), Some(newest)] = [name, oldest, newest].map(counts) else { return false };
    own != oldest && own.cmp(&oldest) == oldest.cmp(&newest)
}

pub(super) fn is_dated(name: &str) -> bool {
    date(name).is_some()
}

/// Sorts files of the same time from old to new.
pub(super) fn rank(name: &str) -> (Reverse<Option<u32>>, Vec<u64>) {
    let numbers = if is_svlogd(name) { Vec::new() } else { numbers(name) };
    (Reverse(count(unpacked(name)).map(|(_, count)| count)), numbers)
}

/// The text with `number` in place of each number.
pub(super) fn replace_numbers(text: &str, number: &str) -> String {
    let pieces = text.as_bytes().chunk_by(|a, b| a.is_ascii_digit() == b.is_ascii_digit());
    pieces.map(|it| if it[0].is_ascii_digit() { number.into() } else { String::from_utf8_lossy(it) }).collect()
}

/// Whether it has only numbers, and what dates have between them.
pub(super) fn is_stamp(text: &str) -> bool {
    text.contains(|it: char| it.is_ascii_digit()) && text.chars().all(is_in_stamp)
}

fn is_in_stamp(character: char) -> bool {
    character.is_ascii_digit() || ".-_T:".contains(character)
}

fn is_number(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|it| it.is_ascii_digit())
}

fn count(name: &str) -> Option<(&str, u32)> {
    let last_numbers = name.rsplit(|it: char| !it.is_ascii_digit() && it != '.').next()?;
    if last_numbers.trim_start_matches('.').parse::<Ipv4Addr>().is_ok() {
        return None;
    }
    let (origin, count) = name.rsplit_once('.').filter(|(_, count)| is_number(count))?;
    Some((origin, count.parse().ok().filter(|count| *count < COUNT_MAX)?))
}

/// Splits a name around its first date, with the time and the numbers that follow that.
fn date(name: &str) -> Option<(&str, &str, &str)> {
    let starts = [0].into_iter().chain(name.match_indices(SEPARATORS).map(|(index, _)| index + 1));
    starts.into_iter().find_map(|start| {
        let rest = &name[start..];
        let stamp = rest.split(|it| !is_in_stamp(it)).next()?.trim_end_matches(|it: char| !it.is_ascii_digit());
        let after = rest[stamp.len()..].trim_start_matches('Z');
        let is_whole = stamp.starts_with(|it: char| it.is_ascii_digit()) && !after.starts_with(char::is_alphanumeric);
        (is_whole && is_date(stamp)).then(|| (&name[..start.saturating_sub(1)], stamp, after))
    })
}

fn is_date(stamp: &str) -> bool {
    let is_year = |run: &str| run.starts_with("20");
    match Vec::from_iter(runs(stamp).take(3))[..] {
        // Also seconds since 1970, and the numbers of segments.
        [first, ..] if first.len() >= 10 => true,
        [first, ..] if first.len() == 8 => is_year(first),
        [first, ..] if first.len() == 6 => is_year(first) && ("01"..="12").contains(&&first[4..]),
        [year, month, ..] if year.len() == 4 => is_year(year) && month.len() == 2,
        [day, month, year] => day.len() == 2 && month.len() == 2 && year.len() == 4 && is_year(year),
        _ => false,
    }
}

fn runs(text: &str) -> impl Iterator<Item = &str> {
    text.split(|it: char| !it.is_ascii_digit()).filter(|it| !it.is_empty())
}

fn numbers(text: &str) -> Vec<u64> {
    runs(text).map(|it| it.parse().unwrap_or(u64::MAX)).collect()
}
