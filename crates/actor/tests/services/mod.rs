//! What stands on virtual actors, on members in one process and on a network in memory.

mod admin;
mod grains;
pub(crate) mod members;
mod producer;
mod pubsub;
mod reminders;
mod singletons;
