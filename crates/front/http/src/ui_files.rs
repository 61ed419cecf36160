//! Where the files of the web UI come from: the binary, or a directory.

use std::collections::BTreeMap;
use std::io::{self, Read as _};
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use ring::digest::{SHA256, digest};

use crate::gzip;

/// The largest file that is served from a directory. It is read into memory.
const FILE_BYTES_MAX: u64 = 16 << 20;

/// The `Content-Type` of pages.
pub(crate) const HTML: &str = "text/html; charset=utf-8";

/// The files of a web UI.
#[derive(Clone, Debug)]
pub struct UiFiles(Arc<Source>);

#[derive(Debug)]
enum Source {
    /// Each is hashed and compressed when it is first requested.
    Embedded(BTreeMap<&'static str, (&'static [u8], OnceLock<File>)>),
    Directory(PathBuf),
}

/// A file, ready to be sent.
#[derive(Clone, Debug)]
pub(crate) struct File {
    pub(crate) content_type: &'static str,
    pub(crate) plain: Bytes,
    pub(crate) compressed: Bytes,
    /// A hash of the content, in quotes.
    pub(crate) tag: String,
}

impl File {
    pub(crate) fn new(path: &str, plain: Bytes, compress: fn(&[u8]) -> Bytes) -> Self {
        let hash = digest(&SHA256, &plain).as_ref()[..16].iter().fold(0, |hash, byte| (hash << 8) | u128::from(*byte));
        let content_type = content_type(path).unwrap_or("application/octet-stream");
        Self { content_type, compressed: compress(&plain), tag: format!("\"{hash:032x}\""), plain }
    }
}

impl UiFiles {
    /// Files in the binary, each with its path.
    pub fn embedded(files: &[(&'static str, &'static [u8])]) -> Self {
        Self(Arc::new(Source::Embedded(files.iter().map(|&(path, bytes)| (path, (bytes, OnceLock::new()))).collect())))
    }

    /// The files below a directory, which are read for each request.
    pub fn directory(path: PathBuf) -> Self {
        Self(Arc::new(Source::Directory(path)))
    }

    /// The file at a path below the UI's root. `assets/NAME` is the file `NAME`. In a directory, any path also names
    /// itself, as in Consul. This blocks.
    pub(crate) fn get(&self, path: &str) -> io::Result<Option<File>> {
        let asset = path.strip_prefix("assets/");
        match &*self.0 {
            Source::Embedded(files) => Ok(asset.and_then(|name| files.get(name)).map(|(bytes, file)| {
                file.get_or_init(|| File::new(path, Bytes::from_static(bytes), gzip::compress_well)).clone()
            })),
            Source::Directory(directory) => {
                let found = asset.into_iter().chain([path]).find_map(|name| file_below(directory, name));
                found.map(|found| Ok(File::new(path, read(&found)?, gzip::compress))).transpose()
            }
        }
    }
}

/// Finds a regular file. No name leads out of the directory, or to a hidden file.
fn file_below(directory: &Path, name: &str) -> Option<PathBuf> {
    let is_plain = name.split('/').all(|part| !part.is_empty() && !part.starts_with('.'));
    is_plain.then(|| directory.join(name)).filter(|path| path.is_file())
}

fn read(path: &Path) -> io::Result<Bytes> {
    let mut bytes = Vec::new();
    if std::fs::File::open(path)?.take(FILE_BYTES_MAX + 1).read_to_end(&mut bytes)? as u64 > FILE_BYTES_MAX {
        return Err(io::Error::other(format!("it has more than {FILE_BYTES_MAX} bytes")));
    }
    Ok(bytes.into())
}

/// The type of a file, if its extension is known.
pub(crate) fn content_type(path: &str) -> Option<&'static str> {
    Some(match path.rsplit_once('.')?.1 {
        "html" => HTML,
        "js" | "mjs" => "text/javascript; charset=utf-8",
        "css" => "text/css; charset=utf-8",
        "txt" | "md" => "text/plain; charset=utf-8",
        "json" | "map" => "application/json",
        "wasm" => "application/wasm",
        "svg" => "image/svg+xml",
        "png" => "image/png",
        "jpg" | "jpeg" => "image/jpeg",
        "gif" => "image/gif",
        "ico" => "image/x-icon",
        "woff" => "font/woff",
        "woff2" => "font/woff2",
        _ => return None,
    })
}
