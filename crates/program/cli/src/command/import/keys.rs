//! Copies keys with their values and flags. Locks are not copied: their sessions belong to the old cluster.

use std::collections::BTreeMap;

use quorate_api::client::Client;
use quorate_api::{KvPair, TxnKv};

use super::Transfer;
use super::names::KeyNames;
use super::summary::Summary;
use crate::command::key_transactions::{OPERATIONS_MAX, run};
use crate::command::output::Failure;
use crate::command::progress::Progress;

/// The end of a server's message about a key that is not there.
const MISSING: &str = "doesn't exist";

/// The character that replaces invalid UTF-8 in key names.
const REPLACEMENT: char = '\u{fffd}';

/// Keys by name, and those that can't be read with the reason.
type Read = (BTreeMap<String, KvPair<'static>>, Vec<(String, String)>);

async fn read(client: &Client, names: impl Iterator<Item = &String>, failed: &str) -> Result<Read, Failure> {
    let get = |name: &String| TxnKv { verb: "get".to_owned(), key: name.clone(), ..TxnKv::default() };
    let outcome = run(client, names.map(get).collect()).await.map_err(Failure::of(failed))?;
    let pairs = outcome.pairs.into_iter().map(|pair| (pair.key.to_string(), pair)).collect();
    Ok((pairs, outcome.refused.into_iter().map(|(operation, reason)| (operation.key, reason)).collect()))
}

impl Transfer {
    pub(super) async fn copy_keys(
        &self,
        prefix: &str,
        summary: &mut Summary,
        progress: &mut Progress,
    ) -> Result<(), Failure> {
        let reading = self.reading();
        let mut names = KeyNames::open(&self.old.client, prefix).await.map_err(Failure::of(&reading))?;
        loop {
            let batch = names.next(OPERATIONS_MAX).await.map_err(Failure::of(&reading))?;
            if batch.is_empty() {
                return Ok(());
            }
            self.copy_batch(&batch, summary).await?;
            progress.show(format_args!("{} keys compared, {} copied", summary.keys.compared(), summary.keys.copied));
        }
    }

    async fn copy_batch(&self, names: &[String], summary: &mut Summary) -> Result<(), Failure> {
        let (old, unreadable) = read(&self.old.client, names.iter(), &self.reading()).await?;
        for (name, reason) in unreadable {
            match reason.ends_with(MISSING) {
                true if name.contains(REPLACEMENT) => {
                    summary.keys.refused.add(format!("{name} (its name is not UTF-8, so the API can't read it)"));
                }
                // It was deleted after its name was sent.
                true => {}
                false => summary.keys.refused.add(format!("{name} ({reason})")),
            }
        }
        let (here, unreadable) = read(&self.new.client, old.keys(), &self.writing()).await?;
        let unreadable: BTreeMap<String, String> =
            unreadable.into_iter().filter(|(_, reason)| !reason.ends_with(MISSING)).collect();
        let mut writes = Vec::new();
        for (name, pair) in old {
            summary.locked_keys += u64::from(!pair.session.is_empty());
            match here.get(&name) {
                _ if unreadable.contains_key(&name) => {
                    summary.keys.refused.add(format!("{name} ({})", unreadable[&name]));
                }
                Some(here) if here.flags == pair.flags && here.value_bytes() == pair.value_bytes() => {
                    summary.keys.equal += 1;
                }
                Some(_) if !self.overwrites => summary.keys.kept.add(name),
                // At index 0 it is written only if there is no such key.
                here => writes.push(TxnKv {
                    verb: "cas".to_owned(),
                    key: name,
                    value: pair.value,
                    flags: pair.flags,
                    index: here.map_or(0, |here| here.modify_index),
                    ..TxnKv::default()
                }),
            }
        }
        if self.is_dry_run {
            summary.keys.copied += writes.len() as u64;
            return Ok(());
        }
        let outcome = run(&self.new.client, writes).await.map_err(Failure::of(&self.writing()))?;
        summary.keys.copied += outcome.pairs.len() as u64;
        for (operation, reason) in outcome.refused {
            summary.keys.refused.add(format!("{} ({reason})", operation.key));
        }
        Ok(())
    }
}
