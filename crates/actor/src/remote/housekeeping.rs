//! The messages that the library sends for its own purposes, and repeats as needed. Losing one is no dead letter.

use super::causes::CAUSES;
use super::packet::Packet;
use super::waits::WAITS;

/// The name at which a member takes heartbeats.
pub(crate) const HEARTBEATS: &str = "$membership";
/// The name at which a member takes gossip.
pub(crate) const GOSSIP: &str = "$gossip";
/// The name at which a member takes what others say about virtual actors.
pub(crate) const DIRECTORY: &str = "$directory";
/// The name at which a support node takes requests, as in Proto.Actor.
pub(crate) const SEED: &str = "$server_seed";
/// The type name of the marker that follows the messages for a virtual actor.
pub(crate) const FLUSH: &str = "$flush";

/// What the names of `quorate-grid` begin with. It repeats its messages too.
const GRID: &str = "$grid/";

/// Whether it is a tell that nobody would repeat.
pub(super) fn is_users_tell(Packet { target, payload, reply_to, .. }: &Packet) -> bool {
    reply_to.is_none() && !is_housekeeping(target, &payload.type_name) && !target.starts_with(GRID)
}

pub(super) fn is_housekeeping(target: &str, type_name: &str) -> bool {
    [WAITS, CAUSES, HEARTBEATS, GOSSIP, DIRECTORY, SEED].contains(&target) || type_name == FLUSH
}
