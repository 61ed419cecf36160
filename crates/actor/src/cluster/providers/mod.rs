//! The ways in which members find each other and agree on the view.
//!
//! | provider | needs | at most one activation |
//! |---|---|---|
//! | `Consul` (feature `consul`) | a Quorate or Consul agent | always, also in a partition |
//! | [`SupportNode`] | one or more nodes at known addresses | except in the cases that its page lists |
//! | [`Static`] | the addresses of all members | the same |
//! | [`Test`] | all members in one process | always |
//!
//! For any other store, implement [`Provider`](super::membership::Provider).

mod announcements;
#[cfg(feature = "consul")]
mod consul;
mod fixed;
#[cfg(feature = "consul")]
mod summary_key;
mod support;
mod test;

#[cfg(feature = "consul")]
pub use self::consul::Consul;
pub use self::fixed::Static;
pub use self::support::{Support, SupportNode};
pub use self::test::Test;
