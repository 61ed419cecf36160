//! Reads and writes files of lines. Needs the feature `files`.

mod cursor;
mod rotation;
mod sink;
mod source;

pub use self::cursor::{BadLine, FilePosition, Line, LineProblem};
pub use self::sink::FileSink;
pub use self::source::FileSource;

/// What a line counts for in a queue.
pub(crate) fn size(line: &Line) -> usize {
    line.as_ref().map_or_else(|bad| bad.bytes.len(), String::len)
}
