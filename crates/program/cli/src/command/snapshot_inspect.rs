//! `snapshot inspect`: prints what is in a snapshot. It needs no server.

use std::collections::BTreeMap;
use std::fs::File;

use quorate_api::acl::Time;
use quorate_protocol::archive::{Kind, Meta as ArchiveMeta, Next};
use quorate_state::Record;
use serde::Serialize;

use super::history::seconds;
use super::output::{Failure, columns, print_block, print_raw};
use super::snapshot::{cannot_open, file_of, listed, read_archive};
use crate::flags::SnapshotInspectFlags;

/// What is printed. In JSON the fields have Consul's names.
#[derive(Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "PascalCase")]
struct Contents {
    meta: Meta,
    /// By kind of record, the largest first.
    stats: Vec<Share>,
    /// By key prefix, largest first; only with -kvdetails.
    #[serde(rename = "StatsKV", skip_serializing_if = "Option::is_none")]
    key_stats: Option<Vec<Share>>,
    total_size: usize,
    #[serde(rename = "TotalSizeKV")]
    keys_size: usize,
}

/// What the snapshot says about itself.
#[derive(Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "PascalCase")]
struct Meta {
    #[serde(rename = "ID")]
    id: String,
    /// The size of the state in bytes.
    size: u64,
    index: u64,
    term: u64,
    /// The version of this metadata.
    version: u64,
    /// The id of the cluster that saved it. Consul has neither this nor the next two.
    #[serde(skip_serializing_if = "String::is_empty")]
    cluster: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    datacenter: String,
    /// When it was saved.
    #[serde(skip_serializing_if = "String::is_empty")]
    time: String,
}

/// A group of entries.
#[derive(Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "PascalCase")]
struct Share {
    name: String,
    /// Its size in bytes.
    sum: usize,
    count: usize,
}

/// Prints what is in a file.
pub(super) fn inspect(flags: &SnapshotInspectFlags) -> Result<(), Failure> {
    let path = file_of(flags.arguments.clone())?;
    let mut file = File::open(&path).map_err(|error| cannot_open(&path, &error))?;
    let mut tally = Tally::new(flags);
    read_archive(&mut file, |next, records| tally.add(next, records)).map_err(Failure::of("Error reading snapshot"))?;
    let left_out = std::mem::take(&mut tally.left_out);
    let contents = tally.contents();
    match flags.format.as_str() {
        "pretty" => {
            print_block(pretty(&contents))?;
            if !left_out.is_empty() {
                print_block(format!("\n Not restored by Quorate yet: {}", listed(&left_out)))?;
            }
            Ok(())
        }
        "json" => print_raw(serde_json::to_vec_pretty(&contents).map_err(Failure::of("Failed to marshal"))?),
        other => Err(Failure::new(format!("Error outputting enhanced snapshot data: Unknown format: {other}"))),
    }
}

/// The entries read so far: bytes and count by name.
struct Tally<'a> {
    flags: &'a SnapshotInspectFlags,
    meta: ArchiveMeta,
    kinds: BTreeMap<&'static str, (usize, usize)>,
    keys: BTreeMap<String, (usize, usize)>,
    left_out: BTreeMap<&'static str, u64>,
}

impl<'a> Tally<'a> {
    fn new(flags: &'a SnapshotInspectFlags) -> Self {
        let (meta, kinds, keys, left_out) = Default::default();
        Self { flags, meta, kinds, keys, left_out }
    }

    fn add(&mut self, next: &Next, records: &[Record]) {
        match next {
            Next::Meta(meta) => self.meta = meta.clone(),
            Next::Entry { kind, bytes, left_out } => {
                let share = self.kinds.entry(kind.name()).or_default();
                *share = (share.0 + bytes, share.1 + 1);
                if let Some(what) = left_out {
                    *self.left_out.entry(what).or_default() += 1;
                }
                if *kind == Kind::KEY && self.flags.kvdetails.unwrap_or(false) {
                    records.iter().for_each(|record| self.add_key(record, *bytes));
                }
            }
            Next::Assembled(_) | Next::Starved | Next::End => {}
        }
    }

    fn add_key(&mut self, record: &Record, bytes: usize) {
        if let Record::Key(key, _) = record
            && key.as_bytes().starts_with(self.flags.kvfilter.as_bytes())
        {
            let name = String::from_utf8_lossy(key.as_bytes());
            let beginning = name.split('/').take(self.flags.kvdepth).collect::<Vec<_>>().join("/");
            let share = self.keys.entry(beginning).or_default();
            *share = (share.0 + bytes, share.1 + 1);
        }
    }

    fn contents(self) -> Contents {
        let time = self.meta.saved_ms().map(|ms| seconds(Time::from_ms(ms))).unwrap_or_default();
        let ArchiveMeta { version, id, index, term, size, cluster, datacenter } = self.meta;
        let stats = shares(self.kinds);
        let keys = shares(self.keys);
        Contents {
            meta: Meta { id, size, index, term, version, cluster, datacenter, time },
            total_size: stats.iter().map(|share| share.sum).sum(),
            keys_size: keys.iter().map(|share| share.sum).sum(),
            stats,
            key_stats: self.flags.kvdetails.unwrap_or(false).then_some(keys),
        }
    }
}

/// The largest first.
fn shares(tally: BTreeMap<impl Into<String>, (usize, usize)>) -> Vec<Share> {
    let shares = tally.into_iter().map(|(name, (sum, count))| Share { name: name.into(), sum, count });
    let mut shares: Vec<Share> = shares.collect();
    shares.sort_by(|a, b| b.sum.cmp(&a.sum).then_with(|| a.name.cmp(&b.name)));
    shares
}

fn pretty(contents: &Contents) -> String {
    let Meta { id, size, index, term, version, cluster, datacenter, time } = &contents.meta;
    let row = |name: &str, value: String| vec![name.to_owned(), value];
    let meta = [
        row("ID", id.clone()),
        row("Size", size.to_string()),
        row("Index", index.to_string()),
        row("Term", term.to_string()),
        row("Version", version.to_string()),
    ];
    let mut text = columns(&meta, " ", GAP);
    // These must not widen the column that Consul's lines have.
    for (name, value) in [("Cluster", cluster), ("Datacenter", datacenter), ("Time", time)] {
        if !value.is_empty() {
            text += &format!("\n {name:<12} {}", value.escape_debug());
        }
    }
    text.push_str("\n\n");
    text.push_str(&table("Type", &contents.stats, contents.total_size));
    if let Some(keys) = &contents.key_stats {
        text.push_str("\n\n");
        text.push_str(&table("Key Name", keys, contents.keys_size));
    }
    text
}

/// The spaces between columns.
const GAP: usize = 6;

fn table(heading: &str, shares: &[Share], total: usize) -> String {
    let row = |cells: [&str; 3]| cells.map(str::to_owned).to_vec();
    let mut rows = vec![row([heading, "Count", "Size"]), row(["----"; 3])];
    rows.extend(shares.iter().map(|share| row([&share.name, &share.count.to_string(), &byte_size(share.sum)])));
    rows.extend([row(["----"; 3]), row(["Total", "", &byte_size(total)])]);
    columns(&rows, " ", GAP)
}

/// A size with its unit and at most one decimal.
fn byte_size(bytes: usize) -> String {
    const UNITS: [(usize, &str); 4] = [(40, "TB"), (30, "GB"), (20, "MB"), (10, "KB")];
    if bytes == 0 {
        return "0".to_owned();
    }
    match UNITS.iter().find(|(shift, _)| bytes >> shift > 0) {
        None => format!("{bytes}B"),
        Some((shift, unit)) => {
            let number = format!("{:.1}", bytes as f64 / (1_u64 << shift) as f64);
            format!("{}{unit}", number.strip_suffix(".0").unwrap_or(&number))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sizes_read_as_consuls_do() {
        for (bytes, text) in
            [(0, "0"), (1, "1B"), (1023, "1023B"), (1024, "1KB"), (5717, "5.6KB"), (7 << 20, "7MB"), (3 << 39, "1.5TB")]
        {
            assert_eq!(byte_size(bytes), text);
        }
    }

    #[test]
    fn contents_are_laid_out_as_consuls_are() {
        let share = |name: &str, sum, count| Share { name: name.to_owned(), sum, count };
        let contents = Contents {
            meta: Meta { id: "173-5".to_owned(), size: 7803, index: 173, term: 2, version: 1, ..Meta::default() },
            stats: vec![share("Service", 5717, 12), share("KVS", 254, 3)],
            key_stats: Some(vec![share("locked", 112, 1)]),
            total_size: 5971,
            keys_size: 112,
        };
        let expected = [
            " ID           173-5",
            " Size         7803",
            " Index        173",
            " Term         2",
            " Version      1",
            "",
            " Type         Count      Size",
            " ----         ----       ----",
            " Service      12         5.6KB",
            " KVS          3          254B",
            " ----         ----       ----",
            " Total                   5.8KB",
            "",
            " Key Name      Count      Size",
            " ----          ----       ----",
            " locked        1          112B",
            " ----          ----       ----",
            " Total                    112B",
        ];
        assert_eq!(pretty(&contents), expected.join("\n"));
    }
}
