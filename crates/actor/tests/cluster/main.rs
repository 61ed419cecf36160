//! Virtual actors on members that share one process and mostly talk over loopback.

mod activation;
mod handover;
mod in_memory;
mod members;
#[expect(dead_code, reason = "the tests of the wire use the rest")]
#[path = "../remote/network.rs"]
mod network;
mod placement;
