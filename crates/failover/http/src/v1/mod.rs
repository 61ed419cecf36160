//! What is behind the routes under `/v1/failover/`. docs/operating/failover-api.md has their JSON.
//!
//! The agent's HTTP server checks the token and parses a [`Request`]. The [`Gateway`] carries that to the leader, where
//! `leader` answers it. `findings`, `clusters` and `recoveries` write the JSON, and are pure.

mod clusters;
mod findings;
mod gateway;
mod leader;
mod recoveries;
mod request;

pub use self::clusters::not_enabled;
pub use self::gateway::{Answered, Gateway};
pub(crate) use self::leader::answer;
pub(crate) use self::request::MARK;
pub use self::request::{Change, Failure, Read, Request};
