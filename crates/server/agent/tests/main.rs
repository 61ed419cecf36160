//! All tests of this crate from outside. They are one program, because each program takes time to compile and link.

mod agent;
mod http_check;
mod inherit;
mod resume;
mod sidecars;
mod stand_in;
mod support;
mod targets;
mod transcripts;
