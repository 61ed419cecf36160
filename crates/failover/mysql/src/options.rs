//! The options and filters of a channel: how they are read from one server, and given to another. Pure.
//!
//! They travel through the registry, so a value is checked against its kind when it goes into a statement.

use quorate_topology::{BinlogFilters, ChannelOptions};

use self::Kind::{Account, Ids, Number, Switch, Text, Word};
use crate::dialect::{ChannelOption, literal};
use crate::rows::Row;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Kind {
    Text,
    Number,
    Switch,
    Word,
    /// `'user'@'host'`.
    Account,
    /// Server ids, separated by commas.
    Ids,
}

/// The marks of a detour (see `actions::relay_log`), each with the mode to return to. They are server ids, which the
/// channel is told to ignore: the only setting that is stored, shown, and without effect. The values are the last two
/// that there are.
pub(crate) const MARKS: [(u32, &str); 2] = [(u32::MAX, "slave_pos"), (u32::MAX - 1, "current_pos")];

/// MySQL refuses these on a channel that goes by position.
pub(crate) const NEED_GTIDS: [&str; 2] = ["GTID_ONLY", "CONNECTION_AUTO_FAILOVER"];

/// Each option with its kind, its column in the channel's status or in `performance_schema`, and the value that is not
/// worth copying. Older releases don't have the last ones, but neither do they get anything but that value.
const OPTIONS: [(&str, Kind, &str, &str); 26] = [
    ("CONNECT_RETRY", Number, "connect_retry", ""),
    ("RETRY_COUNT", Number, "source_retry_count", ""),
    ("HEARTBEAT_PERIOD", Number, "replica_heartbeat_period", ""),
    ("HEARTBEAT_PERIOD", Number, "heartbeat_interval", ""),
    ("SSL", Switch, "source_ssl_allowed", "0"),
    ("SSL_VERIFY_SERVER_CERT", Switch, "source_ssl_verify_server_cert", ""),
    ("SSL_CA", Text, "source_ssl_ca_file", ""),
    ("SSL_CAPATH", Text, "source_ssl_ca_path", ""),
    ("SSL_CERT", Text, "source_ssl_cert", ""),
    ("SSL_KEY", Text, "source_ssl_key", ""),
    ("SSL_CIPHER", Text, "source_ssl_cipher", ""),
    ("SSL_CRL", Text, "source_ssl_crl", ""),
    ("SSL_CRLPATH", Text, "source_ssl_crlpath", ""),
    ("IGNORE_SERVER_IDS", Ids, "replicate_ignore_server_ids", ""),
    ("TLS_VERSION", Text, "source_tls_version", ""),
    ("TLS_CIPHERSUITES", Text, "tls_ciphersuites", ""),
    ("PUBLIC_KEY_PATH", Text, "source_public_key_path", ""),
    ("COMPRESSION_ALGORITHMS", Text, "compression_algorithm", "uncompressed"),
    ("ZSTD_COMPRESSION_LEVEL", Number, "zstd_compression_level", "3"),
    ("PRIVILEGE_CHECKS_USER", Account, "privilege_checks_user", ""),
    ("BIND", Text, "source_bind", ""),
    ("NETWORK_NAMESPACE", Text, "network_namespace", ""),
    ("GTID_ONLY", Switch, "gtid_only", "0"),
    ("CONNECTION_AUTO_FAILOVER", Switch, "source_connection_auto_failover", "0"),
    ("REQUIRE_ROW_FORMAT", Switch, "require_row_format", "0"),
    ("REQUIRE_TABLE_PRIMARY_KEY_CHECK", Word, "require_table_primary_key_check", "STREAM"),
];

/// The filters, by their names as columns, as variables, and in `performance_schema`.
const FILTERS: [&str; 10] = [
    "replicate_do_db",
    "replicate_ignore_db",
    "replicate_do_table",
    "replicate_ignore_table",
    "replicate_wild_do_table",
    "replicate_wild_ignore_table",
    "replicate_do_domain_ids",
    "replicate_ignore_domain_ids",
    "replicate_rewrite_db",
    MARKED_EVENTS,
];
/// With this variable of MariaDB, any client can keep its writes from a replica.
pub(crate) const MARKED_EVENTS: &str = "replicate_events_marked_for_skip";

/// The options in a channel's status, and in what `performance_schema` adds to that.
pub(crate) fn read(status: Row, more: Row) -> ChannelOptions {
    let options = OPTIONS.into_iter().filter_map(|(name, kind, column, usual)| {
        let row = [status, more].into_iter().find(|row| !row.get(column).is_empty())?;
        let value = if kind == Switch { u8::from(row.is_on(column)).to_string() } else { row.text(column) };
        (value != usual).then(|| (name.to_owned(), value))
    });
    options.collect()
}

/// Those options that we know and whose values are of their kind, as they go into a statement.
pub(crate) fn in_sql(options: &ChannelOptions) -> Vec<ChannelOption> {
    let in_sql = options.iter().filter_map(|(name, value)| {
        let (name, kind, ..) = OPTIONS.into_iter().find(|(known, ..)| known == name)?;
        let consists_of =
            |is_allowed: fn(u8) -> bool| (!value.is_empty() && value.bytes().all(is_allowed)).then(|| value.clone());
        let value = match kind {
            Text => literal(value),
            Number | Switch => consists_of(|byte| byte.is_ascii_digit() || byte == b'.')?,
            Word => consists_of(|byte| byte.is_ascii_uppercase())?,
            Ids => id_list(value, None),
            Account => {
                let (user, host) = value.strip_prefix('\'')?.strip_suffix('\'')?.rsplit_once("'@'")?;
                format!("{}@{}", literal(user), literal(host))
            }
        };
        Some((name, value))
    });
    in_sql.collect()
}

/// The value for `IGNORE_SERVER_IDS` that has the operator's ids in `list`, and no mark but this one.
pub(crate) fn id_list(list: &str, mark: Option<u32>) -> String {
    let own = ids(list).filter(|id| MARKS.iter().all(|(mark, _)| mark != id));
    format!("({})", own.chain(mark).map(|id| id.to_string()).collect::<Vec<_>>().join(", "))
}

pub(crate) fn has_mark(list: &str) -> bool {
    ids(list).any(|id| MARKS.iter().any(|(mark, _)| *mark == id))
}

pub(crate) fn ids(list: &str) -> impl Iterator<Item = u32> {
    list.split(',').filter_map(|id| id.trim().parse().ok())
}

/// A text that is equal for equal filters, and empty for none. `rules` gives the list for each kind of filter.
pub(crate) fn filters<'a>(rules: impl Fn(&str) -> &'a str) -> String {
    let is_set = |name: &&str| !rules(name).is_empty() && (*name, rules(name)) != (MARKED_EVENTS, "REPLICATE");
    let kinds = FILTERS.into_iter().filter(is_set).map(|name| {
        let mut list: Vec<&str> = rules(name).split(',').map(str::trim).collect();
        list.sort_unstable();
        format!("{name}={}", list.join(","))
    });
    kinds.collect::<Vec<_>>().join(" ")
}

/// The filters in the status of a binary log.
pub(crate) fn binlog_filters(status: Row) -> BinlogFilters {
    let list = |name| status.text(name).split_terminator(',').map(str::to_owned).collect();
    BinlogFilters { only: list("binlog_do_db"), ignored: list("binlog_ignore_db") }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_from_a_server_stay_values() {
        let options = [
            ("SSL_CA", "a', MASTER_HOST = 'b"),
            ("CONNECT_RETRY", "1; DROP DATABASE a"),
            ("PRIVILEGE_CHECKS_USER", "'a'; DO 1; '@'b'"),
            ("REQUIRE_TABLE_PRIMARY_KEY_CHECK", "ON, A"),
            ("HOST", "b"),
        ];
        let options = options.map(|(name, value)| (name.to_owned(), value.to_owned())).into();
        let expected = [("PRIVILEGE_CHECKS_USER", "'a''; DO 1; '@'b'"), ("SSL_CA", "'a'', MASTER_HOST = ''b'")];
        assert_eq!(in_sql(&options), expected.map(|(name, value)| (name, value.to_owned())));
    }

    #[test]
    fn only_the_operators_server_ids_are_copied() {
        let options = [("IGNORE_SERVER_IDS".to_owned(), "7, 4294967295, 8); DO (1, 9".to_owned())].into();
        assert_eq!(in_sql(&options), [("IGNORE_SERVER_IDS", "(7, 9)".to_owned())]);
    }

    #[test]
    fn the_order_of_rules_makes_no_difference() {
        let of = |list| filters(|name| if name == "replicate_ignore_db" { list } else { "" });
        assert_eq!([of("b,a"), of("a, b"), of("")], ["replicate_ignore_db=a,b", "replicate_ignore_db=a,b", ""]);
    }
}
