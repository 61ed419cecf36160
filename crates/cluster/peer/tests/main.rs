//! All tests of this crate from outside. They are one program, because each program takes time to compile and link.

mod calls;
mod clusters;
mod failures;
mod fixtures;
mod limits;
mod metrics;
mod outcomes;
mod reach;
mod sockets;
mod support;
mod tls;
