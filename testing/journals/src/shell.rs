//! A journal that takes its calls from standard input, for the checks that are written in Python.
//!
//! The first line of output is the outcome of connecting. Each call adds a line: `ok ...` or `error ...`.

use std::time::Duration;

use quorate_actor::persistence::{Change, Durability, Journal, PersistenceError, SqlJournal};

use crate::conformance::{ZERO, events};

pub(crate) async fn run(url: &str, prefix: &str, seconds: &str, durability: &str) {
    let builder = SqlJournal::builder(url).table_prefix(prefix).timeout(Duration::from_secs(seconds.parse().unwrap()));
    let builder = match durability {
        "any" => builder.durability(Durability::Any),
        "power-loss" => builder.durability(Durability::PowerLoss),
        _ => builder,
    };
    let journal = match builder.connect().await {
        Ok(journal) => journal,
        Err(error) => return println!("error {}", error.to_string().replace('\n', " ")),
    };
    assert!(rustls::crypto::CryptoProvider::get_default().is_none(), "the journal has installed a provider");
    println!("ok");
    for line in std::io::stdin().lines() {
        match call(&journal, &Vec::from_iter(line.unwrap().split(' '))).await {
            Ok(number) => println!("ok {number}"),
            Err(error) => println!("error {}", error.to_string().replace('\n', " ")),
        }
    }
}

/// Returns the number of the last event.
async fn call(journal: &SqlJournal, words: &[&str]) -> Result<u64, PersistenceError> {
    match *words {
        ["open", stream] => Ok(journal.open(stream, ZERO).await?.head.last),
        ["read", stream] => Ok(journal.read(stream, 0).await?.len() as u64),
        ["append", stream, last] => {
            let last = last.parse().unwrap();
            Ok(journal.write(stream, ZERO, last, Change::Append(events([last + 1]))).await?.last)
        }
        _ => panic!("there is no call {words:?}"),
    }
}
