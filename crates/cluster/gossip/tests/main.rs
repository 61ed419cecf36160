//! All tests of this crate from outside. They are one program, because each program takes time to compile and link.

mod members;
mod pool_properties;
mod pools;
mod simulated;
mod swim_properties;
mod wire;
mod wire_recorded;
