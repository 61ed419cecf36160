//! Runs prepared queries on a given state. Random numbers are arguments.
//!
//! A name is first resolved to a query ([`Templates::resolve`]), which then selects and orders the instances of a
//! service ([`Execute::run`]). There are no other datacenters yet, so nothing fails over.

mod execute;
mod interpolate;
mod templates;

pub use execute::Execute;
pub use templates::Templates;
