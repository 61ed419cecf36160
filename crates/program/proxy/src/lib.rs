//! `quorate connect proxy`: mutual TLS between any two TCP services. It is a client of an agent's HTTP API. An agent's
//! ports for [`database`]s use the same sockets and relay, without TLS; the invariants below are not about them.
//!
//! `serve` keeps the `listeners` in line with the `config` and the `identity`. Each connection is a task:
//! `inbound` or `upstream` sets it up, and `relay` moves its bytes. All of that runs on the caller's thread.
//!
//! **Invariant:** no byte of an application reaches a peer, and no peer reaches an application, before the peer's chain
//! and SPIFFE ID are verified. An inbound connection also needs the agent's permission, which is never cached.
//!
//! **Invariant:** TLS sessions are resumed only with Quorate's proxies, because Consul's checks no intention on a
//! resumed one.

mod agent;
mod config;
pub mod database;
mod error;
mod identity;
mod inbound;
mod instances;
mod listeners;
mod meter;
mod records;
mod registration;
mod relay;
mod resumption;
mod serve;
mod socket;
mod spiffe;
mod upstream;

pub use self::agent::sidecar_of;
pub use self::config::{Config, Destination, Endpoint, Inbound, Upstream};
pub use self::error::Error;
pub use self::registration::Registration;
pub use self::serve::{Proxy, Source};
pub use self::spiffe::ServiceId;
