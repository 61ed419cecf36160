//! Pages that belong to no one item.

#[doc = include_str!("coming_from.md")]
pub mod coming_from {}

#[doc = include_str!("connectors.md")]
pub mod connectors {}

#[cfg(feature = "hosts")]
#[doc = include_str!("states.md")]
pub mod states {}

#[doc = include_str!("streams.md")]
pub mod streams {}
