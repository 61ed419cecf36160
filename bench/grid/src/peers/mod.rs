//! The [jobs](crate::jobs) on other dataflow crates. Each is built only with its feature.

#[cfg(feature = "dfir")]
pub mod dfir;
#[cfg(feature = "timely")]
pub mod timely;
#[cfg(all(feature = "timely", feature = "hosts"))]
pub mod timely_keyed;
