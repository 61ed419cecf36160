//! The authenticated, multiplexed, versioned connection between two nodes: Raft messages and forwarded requests between
//! servers, and from client agents to servers.
//!
//! An [`Endpoint`] makes calls. If it [listens](Endpoint::listen), a [`Handler`] answers those of others. Each node
//! opens one connection to each other node that it calls, so two nodes that call each other have two. Many calls share
//! a connection; none is blocked by another's long message or slow reader. What the messages mean is up to the callers.
//!
//! ```text
//! Endpoint ─┬─ Links ── Link ─┬─ Dialler        the way to a node: resolve, connect, greet, try again
//!           │                 └─ Outbound ─┐
//!           │                              ├─ machine     the protocol, without tasks, sockets or clocks
//!           └─ Server ─┬─ Greeter          │
//!                      └─ Inbound ─────────┘
//! ```
//!
//! A client agent that has no certificate yet can [`enrol()`] instead, which is all that it can do.
//!
//! [`wire`] describes the bytes. `fixtures/v1` has those of version 1, which later releases must understand.
//! docs/internals/peer.md says how they may change, and what callers can rely on.
//!
//! **Invariants**
//! - Each error says whether the request [may have been carried out](CallError::outcome).
//! - A node talks only to the node that it meant: the other side says who it is before anything is sent.
//! - All sockets, tasks, wall-clock times and random numbers come from [`Host`](quorate_base::Host).

mod accept;
mod consul;
mod dial;
mod drive;
mod endpoint;
mod enrol;
mod error;
mod greet;
mod identity;
mod inbound;
mod link;
mod links;
mod local;
mod machine;
mod metrics;
mod monitor;
mod outbound;
mod quota;
mod secret;
mod server;
mod stream;
mod tls;
mod turns;
pub mod wire;
mod wrong_protocol;

pub use consul::{ConsulConnection, ConsulHandler, Opening};
pub use dial::{Target, resolve};
pub use endpoint::Endpoint;
pub use enrol::{Registrar, answer_as_new, certificates_at, enrol};
pub use error::{CallError, Denial, DialError, DialProblem, Outcome, Refusal};
pub use identity::{Identity, Role};
pub use inbound::{Handler, Peer, Request};
pub use link::Reach;
pub use monitor::Monitor;
pub use outbound::Call;
pub use quorate_tls::OwnCertificate;
pub use quota::Limits;
pub use secret::SharedSecret;
pub use server::Server;
pub use stream::CallStream;
pub use tls::{IsRevoked, Managed, Tls, TlsError, TlsSettings};
