//! Pages that belong to no one item.

#[doc = include_str!("coming_from.md")]
pub mod coming_from {}

#[doc = include_str!("connectors.md")]
pub mod connectors {}

#[doc = include_str!("streams.md")]
pub mod streams {}
