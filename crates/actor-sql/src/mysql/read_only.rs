//! Keeps writes off a server that was demoted. `read_only` itself does not stop a user with enough privileges.

use crate::driver::SqlError;

/// An expression. The variable is a number or a word, depending on the server.
pub(super) const IS_OFF: &str = "CONCAT(@@read_only) IN ('0', 'OFF')";

/// A value that no variable takes. The server quotes it in its error.
const MARKER: &str = "server_is_read_only";

/// A statement that fails if `read_only` is set, and otherwise changes nothing. The server then skips the statements that
/// follow it, so the check needs no round trip. MySQL has `IF` as a statement only in stored programs.
pub(super) fn guard() -> String {
    format!("SET SESSION completion_type = IF({IS_OFF}, 'NO_CHAIN', '{MARKER}')")
}

/// Replaces the error of a [`guard`].
pub(super) fn explain(error: SqlError) -> SqlError {
    if error.message.contains(MARKER) { refusal() } else { error }
}

/// The next connection may reach the new primary.
pub(super) fn refusal() -> SqlError {
    SqlError::transient("the server has read_only set; connect to the primary")
}
