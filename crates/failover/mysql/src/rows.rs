//! The answer to one statement, as text.
//!
//! Releases differ in their words for the same column or variable. Names are looked up in lower case and with the newer
//! words: `Master_Host` is `source_host`, and `rpl_semi_sync_slave_enabled` is `rpl_semi_sync_replica_enabled`.

use std::ops::Range;
use std::str::FromStr;

/// The longest text that is passed on, such as a name or an error. Sets of GTIDs have their own bound.
const TEXT_BYTES_MAX: usize = 1_024;

/// Rows with named columns. `NULL` is an empty text.
#[derive(Clone, Debug, Default)]
pub(crate) struct Rows {
    columns: Texts,
    /// Row after row.
    values: Texts,
}

/// One of them. A column that does not exist is empty.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Row<'a> {
    rows: &'a Rows,
    number: usize,
}

/// A list of texts in one allocation. A probe reads some three hundred, and an observer makes a thousand probes a
/// second.
#[derive(Clone, Debug, Default)]
struct Texts {
    all: String,
    spans: Vec<Range<usize>>,
}

impl Texts {
    const NONE: Self = Self { all: String::new(), spans: Vec::new() };

    fn push(&mut self, write: impl FnOnce(&mut String)) {
        if self.spans.is_empty() {
            // Enough for most answers to a probe, which then need not grow step by step.
            (self.all, self.spans) = (String::with_capacity(1_024), Vec::with_capacity(64));
        }
        let start = self.all.len();
        write(&mut self.all);
        self.spans.push(start..self.all.len());
    }

    fn get(&self, number: usize) -> &str {
        self.spans.get(number).map_or("", |span| &self.all[span.clone()])
    }

    fn position(&self, text: &str) -> Option<usize> {
        self.spans.iter().position(|span| span.len() == text.len() && &self.all[span.clone()] == text)
    }
}

impl Rows {
    /// Reads what `mysql --batch` prints: a line of names, then rows, with tabs between the values.
    pub(crate) fn from_batch(text: &str) -> Self {
        let mut lines = text.lines();
        let mut rows = Self::default();
        lines.next().unwrap_or_default().split('\t').for_each(|name| rows.push_column(name));
        let width = rows.width();
        for values in lines.map(|line| line.split('\t')).filter(|values| values.clone().count() == width) {
            values.for_each(|value| {
                rows.push_value(&if value == "NULL" { String::new() } else { value.replace("\\n", "\n") })
            });
        }
        rows
    }

    pub(crate) fn width(&self) -> usize {
        self.columns.spans.len()
    }

    /// Adds a column. All come before the first value.
    pub(crate) fn push_column(&mut self, name: &str) {
        self.columns.push(|all| write_modern(name, all));
    }

    /// Adds a value to the last row, or starts the next.
    pub(crate) fn push_value(&mut self, value: &str) {
        self.values.push(|all| all.push_str(value));
    }

    /// Replaces a value of the row with this number.
    pub(crate) fn set(&mut self, number: usize, name: &str, value: &str) {
        let Some(at) = self.columns.position(name).map(|column| number * self.width() + column) else { return };
        self.push_value(value);
        self.values.spans.swap_remove(at);
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = Row<'_>> {
        (0..self.values.spans.len().checked_div(self.width()).unwrap_or(0)).map(|number| Row { rows: self, number })
    }

    /// The first row, or one without values.
    pub(crate) fn first(&self) -> Row<'_> {
        self.iter().next().unwrap_or_default()
    }

    /// Turns a list of names and values, as from `SHOW VARIABLES`, into one row.
    pub(crate) fn transposed(&self) -> Self {
        let mut rows = Self::default();
        self.iter().for_each(|row| rows.push_column(row.at(0)));
        self.iter().for_each(|row| rows.push_value(row.at(1)));
        rows
    }
}

impl Default for Row<'_> {
    fn default() -> Self {
        static NONE: Rows = Rows { columns: Texts::NONE, values: Texts::NONE };
        Self { rows: &NONE, number: 0 }
    }
}

impl<'a> Row<'a> {
    /// The value in the column with this number.
    pub(crate) fn at(self, column: usize) -> &'a str {
        let width = self.rows.width();
        if column < width { self.rows.values.get(self.number * width + column) } else { "" }
    }

    pub(crate) fn has(self, name: &str) -> bool {
        self.rows.columns.position(name).is_some()
    }

    /// The whole value.
    pub(crate) fn get(self, name: &str) -> &'a str {
        self.rows.columns.position(name).map_or("", |column| self.at(column))
    }

    /// The value, cut to a length that may be passed on.
    pub(crate) fn text(self, name: &str) -> String {
        shortened(self.get(name))
    }

    pub(crate) fn number<T: FromStr>(self, name: &str) -> Option<T> {
        self.get(name).parse().ok()
    }

    pub(crate) fn is_on(self, name: &str) -> bool {
        // MariaDB 12 has levels of `read_only`, whose names start with `NO_LOCK`.
        let value = self.get(name);
        matches!(value, "1" | "ON" | "Yes" | "YES") || value.starts_with("NO_LOCK")
    }
}

/// A text from a server, cut to a length that may be passed on.
pub(crate) fn shortened(text: &str) -> String {
    text[..text.floor_char_boundary(TEXT_BYTES_MAX)].to_owned()
}

fn write_modern(name: &str, text: &mut String) {
    let start = text.len();
    for (number, word) in name.split(['_']).enumerate() {
        text.extend((number > 0).then_some('_'));
        let newer = [("master", "source"), ("slave", "replica")].into_iter().find(|it| word.eq_ignore_ascii_case(it.0));
        text.push_str(newer.map_or(word, |(_, newer)| newer));
    }
    text[start..].make_ascii_lowercase();
}
