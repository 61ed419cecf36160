//! Virtual actors on members that share one process and mostly talk over loopback.

mod activation;
mod handover;
mod in_memory;
mod members;
mod placement;
