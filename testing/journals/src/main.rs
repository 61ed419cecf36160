//! Checks the SQL journal against a server that `testing/acceptance/sql-journals/run` has set up.
//!
//! `quorate-journals CHECK SCHEME PORT` runs one check, in the directory that has the certificates. A failure is a panic.
//! `quorate-journals URL PREFIX TIMEOUT_SECONDS DURABILITY` is the [`shell`]. The last word can also be `read-only`.

mod cluster;
#[path = "../../../crates/actor/tests/persistence/conformance.rs"]
mod conformance;
mod faults;
mod proxy;
mod setup;
mod shell;
mod storage;

use std::sync::Arc;
use std::time::Duration;

use quorate_actor_sql::{Durability, SqlJournal, SqlJournalBuilder};

/// Longer than any stall of a busy machine.
const LONG: Duration = Duration::from_secs(120);

const SHOP: &str = "shop:p%40ss@127.0.0.1";

/// The tables of one check, on a server on loopback.
#[derive(Clone, Copy)]
struct Database<'a> {
    check: &'a str,
    scheme: &'a str,
    port: u16,
}

impl Database<'_> {
    /// `login` is `USER:PASSWORD@HOST`.
    fn at(self, login: &str) -> SqlJournalBuilder {
        self.with_query(login, "")
    }

    /// Without TLS, so that a proxy can read the statements.
    fn through(self, port: u16) -> SqlJournalBuilder {
        Self { port, ..self }.with_query(SHOP, if self.scheme == "postgres" { "?sslmode=disable" } else { "" })
    }

    fn with_query(self, login: &str, query: &str) -> SqlJournalBuilder {
        let Self { check, scheme, port } = self;
        let builder = SqlJournal::builder(format!("{scheme}://{login}:{port}/shop{query}"));
        // PostgreSQL runs without fsync here.
        builder.table_prefix(check).timeout(LONG).durability(Durability::Crash)
    }

    fn builder(self) -> SqlJournalBuilder {
        self.at(SHOP)
    }

    async fn journal(self) -> Arc<SqlJournal> {
        Arc::new(self.builder().connect().await.unwrap())
    }
}

#[tokio::main(flavor = "current_thread")]
async fn main() {
    let arguments = Vec::from_iter(std::env::args().skip(1));
    if let [url, prefix, seconds, durability] = &arguments[..] {
        return shell::run(url, prefix, seconds, durability).await;
    }
    let [check, scheme, port] = &arguments[..] else { panic!("usage: quorate-journals CHECK SCHEME PORT") };
    let database = Database { check, scheme, port: port.parse().unwrap() };
    match database.check {
        "conformance" => conformance::check(database.journal().await).await,
        "settings" => setup::settings(database).await,
        "tls" => setup::tls(database).await,
        "stored_tables" => storage::stored_tables(database).await,
        "large_values" => storage::large_values(database).await,
        "neighbours" => storage::neighbours(database).await,
        "racing_writers" => storage::racing_writers(database).await,
        "lost_commits" => faults::lost_commits(database).await,
        "frozen_host" => faults::frozen_host(database).await,
        "frozen_writer" => faults::frozen_writer(database).await,
        "server_crash" => faults::server_crash(database).await,
        "cluster" => cluster::with_a_support_node(database).await,
        _ => panic!("there is no check named {check}"),
    }
}
