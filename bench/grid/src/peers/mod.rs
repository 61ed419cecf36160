//! The [jobs](crate::jobs) without the grid. Each dataflow crate is built only with its feature.

pub mod by_hand;
#[cfg(feature = "dfir")]
pub mod dfir;
#[cfg(feature = "timely")]
pub mod timely;
#[cfg(all(feature = "timely", feature = "hosts"))]
pub mod timely_keyed;
#[cfg(feature = "timely")]
pub mod timely_nexmark;
