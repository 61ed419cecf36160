//! All tests of this crate from outside. They are one program, because each program takes time to compile and link.

#![allow(clippy::disallowed_methods, reason = "tests start their own tasks")]

mod cluster;
mod elections;
mod full_disk;
mod membership;
mod slow_disk;
mod support;
mod went_back;
