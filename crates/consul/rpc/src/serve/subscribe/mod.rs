//! The subscription to a service's health, by which Consul's agents answer blocking and cached queries. It is one gRPC
//! method, and each stream follows the change feed. Agents apply tags and filters themselves.
//!
//! ```text
//! connection      HTTP/2: accepts streams, and ends when the agent should use a different server
//! follow          one subscription: what is asked, and how it ends
//! source          where its updates come from
//! events          updates as protobuf; pure
//! ```

mod connection;
mod events;
mod follow;
mod source;

pub(super) use self::connection::serve;
