//! A subscriber's copy of a service. It keeps a digest of each row, because millions of whole rows would not fit.

use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};

use anyhow::{Context as _, Result, bail, ensure};
use quorate_protocol::Answer;
use quorate_protocol::feed::Cursor;

use crate::ledger::Ledger;
use crate::shape::{Shape, identify};

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct Row {
    instance: usize,
    version: u32,
    digest: u32,
}

pub(crate) struct View {
    pub(crate) service: usize,
    pub(crate) cursor: Option<Cursor>,
    /// Ordered by instance.
    pub(crate) rows: Vec<Row>,
}

impl View {
    /// Applies a batch, and confirms the changes in it.
    pub(crate) fn apply(&mut self, answer: &Answer, shape: Shape, ledger: &mut Ledger) -> Result<()> {
        let service = self.service;
        let Answer::Changes(batch) = answer else { bail!("the answer to a subscription is not a batch") };
        let [patch] = &batch.patches[..] else { bail!("a batch for one list has {} patches", batch.patches.len()) };
        ensure!(patch.removed.is_empty(), "service {service} lost instances: {:?}", patch.removed);
        let written = rows(&patch.written.answer)?;
        if batch.is_snapshot {
            let is_whole = written.iter().map(|row| row.instance).eq(shape.instances_of(service));
            ensure!(is_whole, "a snapshot of service {service} has the wrong instances");
            ledger.snapshots += 1;
        }
        let Some(before) = self.cursor.replace(batch.cursor) else {
            ensure!(batch.is_snapshot, "the first batch of service {service} is not a snapshot");
            self.rows = written;
            return Ok(());
        };
        ensure!(before.index <= batch.cursor.index, "the cursor of service {service} went back");
        for row in written {
            let position = shape.position(service, row.instance).context("a row belongs to a different service")?;
            let old = std::mem::replace(&mut self.rows[position], row);
            ensure!(old.version <= row.version, "instance {} went back to version {}", row.instance, row.version);
            if old.version < row.version {
                ledger.confirm(row.instance, row.version)?;
            }
        }
        Ok(())
    }
}

/// The rows of an answer, ordered by instance.
pub(crate) fn rows(answer: &Answer) -> Result<Vec<Row>> {
    let Answer::Health(instances) = answer else { bail!("the answer is not a list of instances") };
    let mut rows = Vec::with_capacity(instances.len());
    for row in instances {
        let (instance, version) = identify(row).with_context(|| format!("nobody wrote {row:?}"))?;
        rows.push(Row { instance, version, digest: BuildHasherDefault::<DefaultHasher>::new().hash_one(row) as u32 });
    }
    rows.sort_unstable_by_key(|row| row.instance);
    Ok(rows)
}
