//! DNS: the `.consul` zone, answered from a node's published state.
//!
//! The core is pure: a [`Responder`] takes a packet, a state ([`Source`]) and random numbers, and writes the bytes of
//! the answer. It parses the query, works out what the name refers to, finds that in the catalog, and writes as many
//! records as the client accepts.
//!
//! The shell around it is thin: one thread per UDP socket, and one for connections and recursors ([`Server`]).
//!
//! **Invariants**
//! - Only this crate knows the DNS wire format.
//! - A question about the zone takes no lock and does not involve consensus: it reads the published state. On a client
//!   agent that has only what was asked for before, and a question about anything else waits for a server.
//!   Prepared queries are the exception: a client agent asks a server each time, and a server briefly locks its
//!   compiled regular expressions if the query has one.
//! - No packet makes the core panic, and packets that are not queries get no answer.
//! - An answer repeats the question exactly, and is never larger than the client accepts.

mod answer;
mod cache;
mod catalog;
mod connection;
mod datagrams;
mod exchange;
mod explain;
mod fetch;
mod finder;
mod follow;
mod foreign;
mod health;
mod limits;
mod measure;
mod name;
mod ports;
mod query;
mod random;
mod record;
mod recursor;
mod remote;
mod respond;
mod server;
mod service;
mod settings;
mod source;
mod tcp;
mod udp;
mod waits;
mod wire_name;
mod write;
mod zone;

pub use explain::{Excluded, Explanation, Visibility};
pub use foreign::Foreign;
pub use random::Shuffle;
pub use remote::{Fetched, RemoteName, RemoteSubject};
pub use respond::{Asked, Outcome, Responder, Transport};
pub use server::{Listeners, Server};
pub use settings::{RecursorStrategy, Settings, Soa};
pub use source::{Executed, Source, WithQueries};
pub use zone::{BadName, Zone};
