//! Says which tables a channel's replication filters let through, by the rules of row-based replication.

use super::Channel;
use crate::Table;

impl Channel {
    /// Whether a table gets the changes that the source makes to the table of the same name.
    pub fn replicates(&self, table: &Table) -> bool {
        let database = table.database.as_str();
        let name = table.to_string();
        let lists = |kind, name: &str| self.rules(kind).any(|rule| rule == name);
        let matches = |kind| self.rules(kind).any(|rule| is_like(name.as_bytes(), rule.as_bytes()));
        let has = |kind| self.rules(kind).next().is_some();
        let mut rewritten = self.rules("rewrite_db").flat_map(|rule| rule.split("->"));
        if rewritten.any(|it| it.trim_matches(['(', ')']) == database) {
            return false;
        }
        let has_database = if has("do_db") { lists("do_db", database) } else { !lists("ignore_db", database) };
        let decisions = [
            (lists("do_table", &name), true),
            (lists("ignore_table", &name), false),
            (matches("wild_do_table"), true),
            (matches("wild_ignore_table"), false),
        ];
        let decided = decisions.into_iter().find_map(|(applies, decision)| applies.then_some(decision));
        has_database && decided.unwrap_or(!has("do_table") && !has("wild_do_table"))
    }

    fn rules(&self, kind: &'static str) -> impl Iterator<Item = &str> {
        let kinds = self.filters.strip_prefix("replicate_").unwrap_or_default().split(" replicate_");
        kinds.filter_map(move |it| it.strip_prefix(kind)?.strip_prefix('=')).flat_map(|list| list.split(','))
    }
}

/// SQL's `LIKE`, for names that are short.
fn is_like(name: &[u8], pattern: &[u8]) -> bool {
    // Whether the pattern so far matches each prefix of the name.
    let mut matched: Vec<bool> = (0..=name.len()).map(|length| length == 0).collect();
    let mut pattern = pattern.iter();
    while let Some(symbol) = pattern.next() {
        if *symbol == b'%' {
            let shortest = matched.iter().position(|it| *it).unwrap_or(matched.len());
            matched[shortest..].fill(true);
            continue;
        }
        let wanted = match symbol {
            b'_' => None,
            b'\\' => pattern.next().or(Some(symbol)),
            _ => Some(symbol),
        };
        let longer = matched.iter().zip(name).map(|(before, byte)| *before && wanted.is_none_or(|it| it == byte));
        matched = [false].into_iter().chain(longer).collect();
    }
    matched[name.len()]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_kind_of_filter_selects_its_tables() {
        let tables = [("shop", "orders"), ("shop", "tmp_1"), ("shop", "tmpx"), ("logs", "lines")];
        for (filters, expected) in [
            ("", "orders tmp_1 tmpx lines"),
            ("replicate_do_db=other,shop replicate_ignore_db=shop", "orders tmp_1 tmpx"),
            ("replicate_ignore_db=shop", "lines"),
            ("replicate_do_table=shop.orders", "orders"),
            ("replicate_ignore_table=shop.orders", "tmp_1 tmpx lines"),
            ("replicate_ignore_table=shop.tmpx replicate_wild_do_table=sho_.%", "orders tmp_1"),
            (r"replicate_wild_ignore_table=%.tmp\_%", "orders tmpx lines"),
            ("replicate_rewrite_db=logs->archive", "orders tmp_1 tmpx"),
            ("replicate_rewrite_db=(archive,logs)", "orders tmp_1 tmpx"),
        ] {
            let channel = Channel { filters: filters.to_owned(), ..Channel::default() };
            let tables = tables.map(|(database, name)| Table { database: database.into(), name: name.into() });
            let passed: Vec<_> = tables.iter().filter(|it| channel.replicates(it)).map(|it| &*it.name).collect();
            assert_eq!(passed.join(" "), expected, "{filters}");
        }
    }
}
