//! Consul's snapshot archive: what `snapshot save` writes and `snapshot restore` reads.
//!
//! The format is that of Consul 1.8 to 1.13, a gzipped tar of three files:
//!
//! ```text
//! meta.json    where in the log the snapshot was taken, and the size of state.bin
//! state.bin    a msgpack header, then entries: one byte for the kind, one msgpack value
//! SHA256SUMS   the checksums of the other two
//! ```
//!
//! Consul refuses an archive that contains any other file. So what only Quorate has travels in an extended header of the tar
//! ([`extras`]), which other programs ignore.
//!
//! Both directions work piece by piece, without tasks, threads, files or clocks. [`ArchiveReader`] turns bytes into records of
//! the state as they arrive, and [`ArchiveWriter`] turns records into bytes. [`ArchiveDecoder`] turns bytes into JSON.
//!
//! **Invariant:** nothing from an archive takes effect before [`ArchiveReader::next`] has returned [`Next::End`], because the
//! checksums are compared last.

mod acl;
mod audit;
mod config;
mod container;
mod decoder;
mod documents;
mod entry;
mod extras;
mod gunzip;
mod json;
mod kind;
mod part;
mod reader;
pub mod releases;
mod service_ca;
pub mod structs;
mod tables;
mod time;
mod wire;
mod writer;

pub use container::Meta;
pub use decoder::{ArchiveDecoder, Decoded};
pub use kind::Kind;
pub use reader::{ArchiveError, ArchiveReader, Next};
pub use writer::{ArchiveWriter, Contents};
