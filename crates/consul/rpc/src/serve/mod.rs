//! The serving side: Consul's agents, and the servers of its datacenters, call our server port.
//!
//! ```text
//! port                          which first bytes are served, and by which module
//! connection  plain  snapshot   the sockets: yamux, one call at a time, an archive
//! subscribe                     gRPC, with the health of services
//! calls  table                  a request's bytes to its method, and the outcome to bytes
//! data  access  replica         the methods: arguments to requests, and replies to results
//! entries                       nodes, services and checks as agents get them
//! secondary                     which calls are a secondary datacenter's replication
//! method  arguments  context    what a method is, and what it gets
//! refusal                       the words of its errors
//! peer                          who is calling, and what it may hold
//! ```
//!
//! **Invariants**
//! - A caller never has the standing of a server of this datacenter. The node checks its token, as anybody's.
//! - A remote server shows no more proof than a client agent, so that standing must never permit more.
//! - A field that a method doesn't know must be empty.
//! - An error makes Consul repeat a call only if the call has changed nothing.

mod access;
mod arguments;
mod calls;
mod connection;
mod context;
mod data;
mod entries;
mod method;
mod peer;
mod plain;
mod port;
mod refusal;
mod replica;
mod secondary;
mod snapshot;
mod subscribe;
mod table;
mod unsupported;

pub use self::peer::PortSettings;
pub use self::port::ConsulPort;
