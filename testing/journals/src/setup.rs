//! Settings, logins and TLS.

use std::time::Duration;

use quorate_actor_sql::{SqlJournal, SqlJournalBuilder};

use crate::Database;
use crate::conformance::{events, fill, read_all};

async fn assert_refused(builder: SqlJournalBuilder, reason: &str) {
    let shown = format!("{builder:?} {}", builder.clone().connect().await.unwrap_err());
    assert!(shown.contains(reason), "{shown}");
    assert!(!["p%40ss", "p@ss", "guess"].iter().any(|password| shown.contains(password)), "{shown}");
}

pub(crate) async fn settings(database: Database<'_>) {
    for (builder, reason) in [
        (SqlJournal::builder("shop:guess@127.0.0.1"), "the URL must start with"),
        (database.builder().table_prefix("my shop"), "table_prefix is \"my shop\""),
        (database.builder().table_prefix("a".repeat(41)), "up to 40"),
        (database.builder().connections_max(0), "connections_max is 0"),
        (database.builder().timeout(Duration::MAX), "between 2s and 3600s"),
        (database.builder().tls("ca.pem"), "no certificate in PEM format"),
        (database.builder().client_certificate("", ""), "needs `tls`"),
        (database.at("shop:guess@127.0.0.1"), "for user"),
        (database.at("shop:a/guess@127.0.0.1"), "port"),
        (database.at("clerk:p%40ss@127.0.0.1"), "denied"),
    ] {
        assert_refused(builder, reason).await;
    }
}

/// The user `secure` needs TLS and a client certificate. The server's certificate is for 127.0.0.1 only.
pub(crate) async fn tls(database: Database<'_>) {
    let [ca, other_ca, chain, key] =
        ["ca.pem", "other.pem", "node.pem", "node.key"].map(|it| std::fs::read(it).unwrap());
    let secure = database.at("secure:p%40ss@127.0.0.1");
    let journal = secure.clone().tls(&*ca).client_certificate(chain, key).connect().await.unwrap();
    fill(&journal, "stream", 3).await;
    assert_eq!(read_all(&journal, "stream", 0).await, events(1..=3));

    assert!(secure.clone().connect().await.is_err());
    assert!(secure.tls(&*ca).connect().await.is_err());
    assert_refused(database.builder().tls(other_ca), "unknown authority").await;
    assert_refused(database.at("shop:p%40ss@localhost").tls(ca), "not localhost").await;
}
