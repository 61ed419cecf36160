//! Pages that belong to no one item.

#[doc = include_str!("coming_from.md")]
pub mod coming_from {}

#[doc = include_str!("delivery.md")]
pub mod delivery {}

#[cfg(doctest)]
#[doc = include_str!("../../README.md")]
mod readme {}
