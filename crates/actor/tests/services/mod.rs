//! What stands on virtual actors, on members in one process that talk over loopback.

mod admin;
mod grains;
mod members;
mod producer;
mod pubsub;
mod reminders;
mod singletons;
