//! The crate from outside, against a scripted server. `testing/acceptance` has the real one.

mod calls;
mod scripted;
