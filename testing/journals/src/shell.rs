//! A journal that takes its calls from standard input, for the checks that are written in Python.
//!
//! The first line of output is the outcome of connecting. Each call adds a line: `ok ...` or `error ...`. The log goes to
//! the file in `JOURNAL_LOG`, if that is set.

use std::fs::File;
use std::sync::Arc;
use std::time::Duration;

use quorate_actor::persistence::{Change, EventSourced, Journal, PersistenceError, Persistent};
use quorate_actor_sql::{Durability, SqlJournal};
use serde::{Deserialize, Serialize};

use crate::conformance::{ZERO, events};

#[derive(Default, Serialize, Deserialize)]
struct Total(u64);

impl EventSourced for Total {
    type Event = u64;

    fn apply(&mut self, amount: &u64) {
        self.0 += amount;
    }
}

pub(crate) async fn run(url: &str, prefix: &str, seconds: &str, durability: &str) {
    if let Some(path) = std::env::var_os("JOURNAL_LOG") {
        tracing_subscriber::fmt().with_ansi(false).with_writer(File::create(path).unwrap()).init();
    }
    let builder = SqlJournal::builder(url).table_prefix(prefix).timeout(Duration::from_secs(seconds.parse().unwrap()));
    let builder = match durability {
        "any" => builder.durability(Durability::Any),
        "crash" => builder.durability(Durability::Crash),
        "read-only" => builder.read_only(),
        _ => builder,
    };
    let journal = match builder.connect().await {
        Ok(journal) => Arc::new(journal),
        Err(error) => return println!("error {}", error.to_string().replace('\n', " ")),
    };
    assert!(rustls::crypto::CryptoProvider::get_default().is_none(), "the journal has installed a provider");
    println!("ok");
    for line in std::io::stdin().lines() {
        match call(&journal, &Vec::from_iter(line.unwrap().split(' '))).await {
            Ok(answer) => println!("ok {answer}"),
            Err(error) => println!("error {}", error.to_string().replace('\n', " ")),
        }
    }
}

async fn call(journal: &Arc<SqlJournal>, words: &[&str]) -> Result<String, PersistenceError> {
    let mut total = Persistent::<Total>::new(journal.clone());
    match *words {
        ["check"] => Ok(total.check_stored("").await?.to_string().replace('\n', "; ")),
        ["total", stream, ref steps @ ..] => {
            total.open(stream, ZERO).await?;
            for step in steps {
                match *step {
                    "snapshot" => total.snapshot().await?,
                    amount => _ = total.persist(amount.parse().unwrap()).await?,
                }
            }
            Ok(total.state()?.0.to_string())
        }
        _ => Ok(call_with_bytes(journal, words).await?.to_string()),
    }
}

/// Returns the number of the last event.
async fn call_with_bytes(journal: &SqlJournal, words: &[&str]) -> Result<u64, PersistenceError> {
    match *words {
        ["open", stream] => Ok(journal.open(stream, ZERO).await?.head.last),
        ["read", stream] => Ok(journal.read(stream, 0).await?.len() as u64),
        ["replace", stream] => Ok(journal.write(stream, ZERO, 0, Change::Replace("7".into())).await?.last),
        ["append", stream, last] => {
            let last = last.parse().unwrap();
            Ok(journal.write(stream, ZERO, last, Change::Append(events([last + 1]))).await?.last)
        }
        _ => panic!("there is no call {words:?}"),
    }
}
