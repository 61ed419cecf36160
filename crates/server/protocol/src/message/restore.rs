//! The layout of requests about restores, and of their replies. They exist since format 22.

use crate::codec::wire::{Malformed, Reader, Wire, Writer, wire_enum, wire_field, wire_struct};
use crate::restore::*;

wire_struct!(RestoreRequest { source, options });
wire_enum!(Source { 1 = Staged { id, steps, cluster }, 2 = Kept(index) });
wire_struct!(RestoreOptions { is_forced, revives_tokens, is_dry_run });
wire_struct!(RestorePlan {
    is_done,
    needs_force,
    cluster,
    kept,
    source,
    dropped,
    differences,
    kept_tokens,
    deleted_tokens
});
wire_struct!(Difference { kind, added, changed, removed });
wire_struct!(Names { count, first });
