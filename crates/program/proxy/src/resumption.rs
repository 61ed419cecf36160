//! Resumes TLS sessions, which saves all signatures of a handshake, but only with proxies of our own.
//!
//! Consul's proxy and its Go library check intentions while they verify a certificate. A resumed session shows none, so
//! they would let a denied service in. Our public listener authorizes after every handshake, and marks its tickets.

use std::sync::Arc;

use rustls::client::{
    ClientSessionMemoryCache, ClientSessionStore, Resumption, Tls12ClientSessionValue, Tls13ClientSessionValue,
};
use rustls::pki_types::ServerName;
use rustls::server::ServerSessionMemoryCache;
use rustls::{ClientConfig, NamedGroup, ServerConfig};

/// How many sessions each side remembers.
const SESSIONS_MAX: usize = 1_024;
/// The mark is an unusual limit for early data: the one field of a ticket that we can both choose and read. Early data
/// itself is neither sent nor accepted. ALPN can't carry the mark, because servers refuse protocols that they don't know.
const MARK: u32 = u16::from_be_bytes(*b"Qp") as u32;

/// Gives both sides an empty cache. The server must reject early data on each connection.
pub(crate) fn enable(client: &mut ClientConfig, server: &mut ServerConfig) {
    client.resumption = Resumption::store(Arc::new(MarkedTickets(ClientSessionMemoryCache::new(SESSIONS_MAX))));
    server.session_storage = ServerSessionMemoryCache::new(SESSIONS_MAX);
    server.max_early_data_size = MARK;
    // Each connection replaces the one ticket that it has used.
    server.send_tls13_tickets = 1;
}

#[derive(Debug)]
struct MarkedTickets(ClientSessionMemoryCache);

impl ClientSessionStore for MarkedTickets {
    fn insert_tls13_ticket(&self, name: ServerName<'static>, ticket: Tls13ClientSessionValue) {
        if ticket.max_early_data_size() == MARK {
            self.0.insert_tls13_ticket(name, ticket);
        }
    }

    fn take_tls13_ticket(&self, name: &ServerName<'static>) -> Option<Tls13ClientSessionValue> {
        self.0.take_tls13_ticket(name)
    }

    fn set_kx_hint(&self, name: ServerName<'static>, group: NamedGroup) {
        self.0.set_kx_hint(name, group);
    }

    fn kx_hint(&self, name: &ServerName<'_>) -> Option<NamedGroup> {
        self.0.kx_hint(name)
    }

    fn set_tls12_session(&self, _: ServerName<'static>, _: Tls12ClientSessionValue) {}

    fn tls12_session(&self, _: &ServerName<'_>) -> Option<Tls12ClientSessionValue> {
        None
    }

    fn remove_tls12_session(&self, _: &ServerName<'static>) {}
}
