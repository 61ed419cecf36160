//! Virtual actors on members that share one process and talk over loopback.

mod activation;
mod handover;
mod members;
mod placement;
