//! Reads and writes files of lines. Needs the feature `files`.

mod births;
mod clock;
mod contents;
mod cursor;
mod endings;
mod entry;
mod listing;
mod log;
mod logs;
mod names;
mod pattern;
mod places;
mod position;
mod raw;
mod replacement;
mod scan;
mod sink;
mod source;

pub use self::position::FilePosition;
pub use self::replacement::Replacement;
pub use self::sink::FileSink;
pub use self::source::FileSource;
pub use crate::records::lines::{BadLine, Line, LineProblem};
