//! Membership and gossip with real sockets and real time. Each node has its own thread, so it can be frozen and killed.
//!
//! The tests in `consul` need an agent, so they are ignored here. `testing/acceptance/actor-members/run` runs them.

mod consul;
mod gossip;
mod node;
mod story;
mod summary;
mod support;
mod test_provider;
