//! The flags of `snapshot restore` and `snapshot rollback`.

use std::ffi::OsString;

use clap::Args;

use super::{HttpFlags, go_bool, go_uint};

/// What the two have in common.
#[derive(Debug, Args)]
pub(crate) struct ReplaceFlags {
    /// Only print what would change.
    #[arg(long, value_parser = go_bool, value_name = "BOOL")]
    pub(crate) dry_run: Option<bool>,
    /// Don't ask on a terminal.
    #[arg(long, value_parser = go_bool, value_name = "BOOL")]
    pub(crate) yes: Option<bool>,
    /// Bring back the tokens that were deleted since, and take back updates of tokens.
    #[arg(long, value_parser = go_bool, value_name = "BOOL")]
    pub(crate) revive_tokens: Option<bool>,
    #[command(flatten)]
    pub(crate) http: HttpFlags,
}

#[derive(Debug, Args)]
pub(crate) struct RestoreFlags {
    /// Restore a different cluster's snapshot, although this cluster has data; or its own, although the disks have no
    /// room for a rollback.
    #[arg(long, value_parser = go_bool, value_name = "BOOL")]
    pub(crate) force: Option<bool>,
    #[command(flatten)]
    pub(crate) replace: ReplaceFlags,
    /// The file.
    #[arg(value_name = "FILE")]
    pub(crate) arguments: Vec<OsString>,
}

#[derive(Debug, Args)]
pub(crate) struct RollbackFlags {
    /// Go back to before the restore with this index; default the last.
    #[arg(long, value_parser = go_uint, value_name = "INDEX")]
    pub(crate) before: Option<u64>,
    /// Don't go back, but free the memory and the disk space of the kept states.
    #[arg(long, value_parser = go_bool, value_name = "BOOL")]
    pub(crate) discard: Option<bool>,
    #[command(flatten)]
    pub(crate) replace: ReplaceFlags,
}
