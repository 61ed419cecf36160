//! All tests of this crate from outside. They are one program, because each program takes time to compile and link.

mod cluster;
mod kernel;
mod membership;
mod persistence;
mod protoactor;
mod remote;
mod services;
mod values;
