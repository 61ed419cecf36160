//! Reads and writes files of lines. Needs the feature `files`.

mod cursor;
mod endings;
mod rotation;
mod sink;
mod source;

pub use self::cursor::FilePosition;
pub use self::sink::FileSink;
pub use self::source::FileSource;
pub use crate::records::lines::{BadLine, Line, LineProblem};
