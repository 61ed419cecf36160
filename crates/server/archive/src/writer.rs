//! Writes an archive in two passes, because a tar gives the size of a file before its content, and the encoded state is too
//! large to keep in memory.

use std::io::{self, Write};

use flate2::Compression;
use flate2::write::GzEncoder;
use quorate_base::hex;
use quorate_state::{Index, Record, State};
use ring::digest::{Context, SHA256, digest};
use serde_json::json;
use tar::{EntryType, Header};

use crate::container::{BLOCK_BYTES, META, STATE, SUMS, padding};
use crate::entry;
use crate::extras::{self, EXTRAS_BYTES_MAX};
use crate::json;

/// The first pass: measures the state.
#[derive(Debug)]
pub struct Contents {
    datacenter: String,
    cluster: Option<uuid::Uuid>,
    index: Index,
    size: u64,
    /// The extended header.
    extras: Vec<u8>,
    scratch: Vec<u8>,
}

impl Contents {
    /// Begins with a state whose last index is this.
    pub fn new(datacenter: &str, index: Index) -> Self {
        let mut scratch = Vec::new();
        put_head(&mut scratch, index);
        let size = scratch.len() as u64;
        Self { datacenter: datacenter.to_owned(), cluster: None, index, size, extras: Vec::new(), scratch }
    }

    /// Names the cluster that the state is from.
    #[must_use]
    pub fn of_cluster(self, cluster: Option<uuid::Uuid>) -> Self {
        Self { cluster, ..self }
    }

    /// Counts records of the state.
    pub fn count(&mut self, records: &[Record], state: &State) {
        for record in records {
            self.scratch.clear();
            entry::write(&mut self.scratch, record, state, &self.datacenter);
            self.size += self.scratch.len() as u64;
            match (record, state.history()) {
                (Record::Header(_), Some(history)) => extras::put_history(&mut self.extras, history.settings()),
                (Record::LockDelay(key, until_ms), _) if self.extras.len() < EXTRAS_BYTES_MAX => {
                    extras::put_lock_delay(&mut self.extras, key, until_ms.saturating_sub(state.clock_ms()));
                }
                _ => {}
            }
        }
    }

    /// The size of `state.bin`.
    pub fn size(&self) -> u64 {
        self.size
    }
}

/// The second pass: produces the archive piece by piece. It must get the same records as the first.
pub struct ArchiveWriter {
    contents: Contents,
    meta_sum: String,
    state_sum: Context,
    gzip: GzEncoder<Vec<u8>>,
}

impl ArchiveWriter {
    /// Begins an archive of the given term and time.
    pub fn begin(contents: Contents, term: u64, created_ms: u64) -> io::Result<Self> {
        let Contents { index, size, .. } = contents;
        let mut meta = json!({
            "Version": 1,
            "ID": format!("{term}-{index}-{created_ms}"),
            "Index": index,
            "Term": term,
            "Size": size,
            // A cluster that restores an archive keeps its own servers, so none are listed.
            "Peers": null,
            "Configuration": {"Servers": []},
            "ConfigurationIndex": 0,
        });
        if let (Some(fields), Some(cluster)) = (meta.as_object_mut(), contents.cluster) {
            fields.insert("Cluster".to_owned(), cluster.to_string().into());
            fields.insert("Datacenter".to_owned(), contents.datacenter.clone().into());
        }
        let meta = serde_json::to_vec(&meta)?;
        let mut writer = Self {
            contents,
            meta_sum: hex(digest(&SHA256, &meta).as_ref()),
            state_sum: Context::new(&SHA256),
            // The server has other work to do meanwhile, so speed matters more than size.
            gzip: GzEncoder::new(Vec::new(), Compression::fast()),
        };
        writer.file(META, EntryType::Regular, &meta)?;
        writer.head(STATE, EntryType::Regular, size)?;
        let mut head = Vec::new();
        put_head(&mut head, index);
        writer.state(&head)?;
        Ok(writer)
    }

    /// Writes records of the state.
    pub fn write(&mut self, records: &[Record], state: &State) -> io::Result<()> {
        let mut entries = std::mem::take(&mut self.contents.scratch);
        entries.clear();
        for record in records {
            entry::write(&mut entries, record, state, &self.contents.datacenter);
        }
        self.state(&entries)?;
        self.contents.scratch = entries;
        Ok(())
    }

    /// The part of the archive that was produced since the last call.
    pub fn take(&mut self) -> Vec<u8> {
        std::mem::take(self.gzip.get_mut())
    }

    /// The rest of the archive.
    pub fn finish(mut self) -> io::Result<Vec<u8>> {
        self.gzip.write_all(&[0; BLOCK_BYTES][..padding(self.contents.size)])?;
        let extras = std::mem::take(&mut self.contents.extras);
        if !extras.is_empty() {
            self.file("extras", EntryType::XHeader, &extras)?;
        }
        let state_sum = hex(self.state_sum.clone().finish().as_ref());
        let sums = format!("{}  {META}\n{state_sum}  {STATE}\n", self.meta_sum);
        self.file(SUMS, EntryType::Regular, sums.as_bytes())?;
        // A tar ends with two empty blocks.
        self.gzip.write_all(&[0; 2 * BLOCK_BYTES])?;
        self.gzip.finish()
    }

    fn state(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.state_sum.update(bytes);
        self.gzip.write_all(bytes)
    }

    fn file(&mut self, name: &str, kind: EntryType, content: &[u8]) -> io::Result<()> {
        let size = content.len() as u64;
        self.head(name, kind, size)?;
        self.gzip.write_all(content)?;
        self.gzip.write_all(&[0; BLOCK_BYTES][..padding(size)])
    }

    fn head(&mut self, name: &str, kind: EntryType, size: u64) -> io::Result<()> {
        let mut head = Header::new_ustar();
        head.set_path(name)?;
        head.set_entry_type(kind);
        head.set_mode(0o600);
        head.set_size(size);
        head.set_mtime(0);
        head.set_cksum();
        self.gzip.write_all(head.as_bytes())
    }
}

/// The first value of `state.bin`.
fn put_head(out: &mut Vec<u8>, index: Index) {
    json::put(out, &json!({"LastIndex": index}));
}
