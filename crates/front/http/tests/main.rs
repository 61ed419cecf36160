//! All tests of this crate from outside. They are one program, because each program takes time to compile and link.

#![allow(clippy::disallowed_methods, reason = "tests start their own tasks")]

mod blocking;
mod changes;
mod golden;
mod http2;
mod limits;
mod memory;
mod support;
mod tls;
mod wire;
