//! Virtual actors on members that share one process and a paused clock.

mod activation;
mod handover;
mod in_memory;
pub(crate) mod members;
mod placement;
