//! The answer to one statement, as text.
//!
//! Releases differ in their words for the same column or variable. Names are looked up in lower case and with the newer
//! words: `Master_Host` is `source_host`, and `rpl_semi_sync_slave_enabled` is `rpl_semi_sync_replica_enabled`.

use std::collections::BTreeMap;
use std::str::FromStr;

/// The longest text that is passed on, such as a name or an error. Sets of GTIDs have their own bound.
const TEXT_BYTES_MAX: usize = 1_024;

/// Rows with named columns. `NULL` is an empty text.
#[derive(Clone, Debug, Default)]
pub(crate) struct Rows {
    columns: Vec<String>,
    rows: Vec<Vec<String>>,
}

/// One of them. A column that does not exist is empty.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Row<'a> {
    columns: &'a [String],
    values: &'a [String],
}

impl Rows {
    pub(crate) fn new(columns: impl IntoIterator<Item = impl AsRef<str>>) -> Self {
        Self { columns: columns.into_iter().map(|name| modern(name.as_ref())).collect(), rows: Vec::new() }
    }

    /// Reads what `mysql --batch` prints: a line of names, then rows, with tabs between the values.
    pub(crate) fn from_batch(text: &str) -> Self {
        let mut lines = text.lines();
        let mut rows = Self::new(lines.next().unwrap_or_default().split('\t'));
        let value = |text: &str| if text == "NULL" { String::new() } else { text.replace("\\n", "\n") };
        lines.for_each(|line| rows.push(line.split('\t').map(value).collect()));
        rows
    }

    pub(crate) fn width(&self) -> usize {
        self.columns.len()
    }

    pub(crate) fn push(&mut self, values: Vec<String>) {
        self.rows.push(values);
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = Row<'_>> {
        self.rows.iter().map(|values| Row { columns: &self.columns, values })
    }

    /// The first row, or one without values.
    pub(crate) fn first(&self) -> Row<'_> {
        self.iter().next().unwrap_or_default()
    }

    /// Turns a list of names and values, as from `SHOW VARIABLES`, into one row.
    pub(crate) fn transposed(&self) -> Self {
        let pairs: BTreeMap<&str, &str> = self.iter().map(|row| (row.at(0), row.at(1))).collect();
        let mut rows = Self::new(pairs.keys());
        rows.push(pairs.values().map(|value| (*value).to_owned()).collect());
        rows
    }
}

impl<'a> Row<'a> {
    /// The value in the column with this number.
    pub(crate) fn at(self, column: usize) -> &'a str {
        self.values.get(column).map_or("", String::as_str)
    }

    pub(crate) fn has(self, name: &str) -> bool {
        self.columns.iter().any(|column| column == name)
    }

    /// The whole value.
    pub(crate) fn get(self, name: &str) -> &'a str {
        self.columns.iter().position(|column| column == name).map_or("", |column| self.at(column))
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

fn modern(name: &str) -> String {
    name.to_ascii_lowercase().replace("master", "source").replace("slave", "replica")
}
