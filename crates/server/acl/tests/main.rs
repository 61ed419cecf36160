//! All tests of this crate from outside. They are one program, because each program takes time to compile and link.

mod against_consul;
mod flaws;
mod rules;
