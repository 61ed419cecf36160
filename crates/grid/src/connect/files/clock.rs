//! The times of files, and the wall clock to compare them with.

use std::fs::Metadata;
use std::os::unix::fs::MetadataExt as _;
use std::time::UNIX_EPOCH;

/// Nanoseconds since 1970. Files that change within a few milliseconds get the same time.
pub(super) type Nanos = i64;

pub(super) const SECOND: Nanos = 1_000_000_000;

pub(super) fn nanos(seconds: i64, nanos: i64) -> Nanos {
    seconds.saturating_mul(SECOND).saturating_add(nanos)
}

pub(super) fn now() -> Nanos {
    UNIX_EPOCH.elapsed().unwrap_or_default().as_nanos() as Nanos
}

/// Whether a time is less than `period` away. It can be ahead, because clocks are set and file servers have their own.
pub(super) fn is_within(period: Nanos, time: Nanos) -> bool {
    now().abs_diff(time) < period.unsigned_abs()
}

pub(super) fn modified(metadata: &Metadata) -> Nanos {
    nanos(metadata.mtime(), metadata.mtime_nsec())
}

/// When the file was last written, renamed or deleted.
pub(super) fn changed(metadata: &Metadata) -> Nanos {
    nanos(metadata.ctime(), metadata.ctime_nsec())
}

/// `None` if the file system does not record it.
pub(super) fn created(metadata: &Metadata) -> Option<Nanos> {
    let since = metadata.created().ok()?.duration_since(UNIX_EPOCH).ok()?;
    Some(since.as_nanos() as Nanos).filter(|it| *it > 0)
}

/// Whether a copy has kept the time of its original, or at least the seconds.
pub(super) fn is_preserved(original: Nanos, copy: Nanos) -> bool {
    copy == original || copy == original - original % SECOND
}
