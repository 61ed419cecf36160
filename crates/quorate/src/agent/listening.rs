//! Opens the addresses and sockets on which clients are served by HTTP and DNS.

use std::net::SocketAddr;
use std::sync::Arc;

use anyhow::Context as _;
use quorate_base::Host;
use quorate_base::metrics::Registry;
use quorate_dns::{Listeners, Zone};
use quorate_http::Listener;
use quorate_http::tls::Tls;
use quorate_node::Handle;
use tokio::net::TcpListener;
use tracing::info;

use super::files::{self, Temporary};
use quorate_config::Settings;
use quorate_config::settings::DnsSettings;

/// The HTTP listeners, the HTTPS certificates, and the socket files.
pub(super) type Listening = (Vec<Listener>, Option<Arc<Tls>>, Vec<Temporary>);

/// How many connections may wait in the kernel to be accepted; the kernel has a bound of its own
/// (`net.core.somaxconn`).
const BACKLOG: i32 = 4_096;

/// Opens an address in the runtime in which this is called.
pub(super) fn bind(address: SocketAddr) -> std::io::Result<TcpListener> {
    let listener = std::net::TcpListener::bind(address)?;
    listener.set_nonblocking(true)?;
    // The socket is already listening, but a burst of a few hundred clients would fill its backlog, so extend it.
    rustix::net::listen(&listener, BACKLOG)?;
    TcpListener::from_std(listener)
}

/// Opens the HTTP addresses and sockets. They belong to the runtime in which this is called.
pub(super) fn listen(settings: &Settings) -> anyhow::Result<Listening> {
    let http = &settings.http;
    let (mut listeners, mut sockets) = (Vec::new(), Vec::new());
    for address in &settings.addresses.http {
        let listener = bind(*address).with_context(|| format!("HTTP address {address}"))?;
        listeners.push(Listener::Tcp(listener));
    }
    let tls = http.tls.as_ref().map(Tls::new).transpose();
    let tls = tls.map_err(|error| anyhow::anyhow!(http.tls_problem(&error)))?.map(Arc::new);
    for address in &http.https {
        let listener = bind(*address).with_context(|| format!("HTTPS address {address}"))?;
        if let Some(tls) = &tls {
            listeners.push(Listener::Tls(listener, tls.clone()));
        }
    }
    for path in &http.sockets {
        let (listener, file) = files::listen(path, &http.socket_access)?;
        listeners.push(Listener::Unix(listener));
        sockets.push(file);
    }
    Ok((listeners, tls, sockets))
}

/// Opens the addresses of DNS.
pub(super) fn listen_dns(settings: &Settings) -> anyhow::Result<Vec<Listeners>> {
    let bind = |address: &SocketAddr| {
        Listeners::bind(*address, settings.dns.zone.udp_sockets).with_context(|| format!("DNS address {address}"))
    };
    settings.dns.addresses.iter().map(bind).collect()
}

/// The zone of an agent that was started with `settings`, configured by `dns`.
pub(super) fn zone(settings: &Settings, dns: &DnsSettings) -> anyhow::Result<Zone> {
    Zone::new(zone_settings(settings, dns)).context("the DNS zone")
}

/// The settings of that zone.
pub(super) fn zone_settings(settings: &Settings, dns: &DnsSettings) -> quorate_dns::Settings {
    quorate_dns::Settings {
        datacenter: settings.datacenter.clone(),
        translates_addresses: settings.federation.translates_addresses,
        node_name: settings.node.name.clone(),
        ..dns.zone.clone()
    }
}

/// Serves DNS on threads of its own until the value is dropped; `None` if there are no listeners.
pub(super) fn serve_dns(
    settings: &Settings,
    node: &Handle,
    host: &Host,
    metrics: &Registry,
    listeners: Vec<Listeners>,
) -> anyhow::Result<Option<quorate_dns::Server>> {
    if listeners.is_empty() {
        return Ok(None);
    }
    for listener in &listeners {
        info!(address = %listener.address(), "serving DNS");
    }
    let zone = zone(settings, &settings.dns)?;
    let server = quorate_dns::Server::start(zone, node.clone(), host.clone(), metrics, listeners).context("DNS")?;
    Ok(Some(server))
}
