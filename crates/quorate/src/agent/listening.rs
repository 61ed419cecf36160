//! Opens the addresses and sockets on which clients are served by HTTP and DNS.

use std::io;
use std::net::{Ipv6Addr, SocketAddr};
use std::sync::Arc;

use anyhow::Context as _;
use quorate_base::Host;
use quorate_base::metrics::Registry;
use quorate_base::network::{Wildcard, tcp_listener};
use quorate_dns::{Listeners, Zone};
use quorate_http::Listener;
use quorate_http::tls::Tls;
use quorate_node::Handle;
use tokio::net::TcpListener;
use tracing::{info, warn};

use super::files::{self, Temporary};
use quorate_config::Settings;
use quorate_config::settings::DnsSettings;

/// The HTTP listeners, the HTTPS certificates, and the socket files.
pub(super) type Listening = (Vec<Listener>, Option<Arc<Tls>>, Vec<Temporary>);

/// Opens each address of one protocol. As in Consul, `0.0.0.0` includes IPv6, unless IPv6 has addresses of its own.
///
/// IPv6 gets a second socket. So clients of IPv4 keep their addresses, and a host without IPv6 does without it.
fn open_all<T>(
    protocol: &str,
    addresses: &[SocketAddr],
    open: impl Fn(SocketAddr, Wildcard) -> io::Result<T>,
) -> anyhow::Result<Vec<T>> {
    let wildcard = if addresses.iter().any(SocketAddr::is_ipv4) { Wildcard::V6Only } else { Wildcard::DualStack };
    let mut opened = Vec::new();
    for address in addresses {
        opened.push(open(*address, wildcard).with_context(|| format!("{protocol} address {address}"))?);
    }
    if let Some(all) = addresses.iter().find(|address| address.ip().is_unspecified())
        && addresses.iter().all(SocketAddr::is_ipv4)
    {
        let address = SocketAddr::from((Ipv6Addr::UNSPECIFIED, all.port()));
        match open(address, Wildcard::V6Only) {
            Ok(socket) => opened.push(socket),
            Err(error) if error.kind() == io::ErrorKind::AddrInUse => {
                warn!(%address, %error, "{protocol} is served over IPv4 only");
            }
            Err(error) => info!(%address, %error, "{protocol} is served over IPv4 only"),
        }
    }
    Ok(opened)
}

/// Opens the TCP addresses of one protocol in the runtime in which this is called.
pub(super) fn bind(protocol: &str, addresses: &[SocketAddr]) -> anyhow::Result<Vec<TcpListener>> {
    open_all(protocol, addresses, |address, wildcard| TcpListener::from_std(tcp_listener(address, wildcard)?))
}

/// Opens the HTTP addresses and sockets. They belong to the runtime in which this is called.
pub(super) fn listen(settings: &Settings) -> anyhow::Result<Listening> {
    let http = &settings.http;
    let mut listeners = Vec::from_iter(bind("HTTP", &settings.addresses.http)?.into_iter().map(Listener::Tcp));
    let tls = http.tls.as_ref().map(Tls::new).transpose();
    let tls = tls.map_err(|error| anyhow::anyhow!(http.tls_problem(&error)))?.map(Arc::new);
    for listener in bind("HTTPS", &http.https)? {
        if let Some(tls) = &tls {
            listeners.push(Listener::Tls(listener, tls.clone()));
        }
    }
    let mut sockets = Vec::new();
    for path in &http.sockets {
        let (listener, file) = files::listen(path, &http.socket_access)?;
        listeners.push(Listener::Unix(listener));
        sockets.push(file);
    }
    Ok((listeners, tls, sockets))
}

/// Opens the addresses of DNS.
pub(super) fn listen_dns(settings: &Settings) -> anyhow::Result<Vec<Listeners>> {
    let udp_sockets = settings.dns.zone.udp_sockets;
    open_all("DNS", &settings.dns.addresses, |address, wildcard| Listeners::bind_as(address, wildcard, udp_sockets))
}

/// The zone of an agent that was started with `settings`, configured by `dns`.
pub(super) fn zone(settings: &Settings, dns: &DnsSettings) -> anyhow::Result<Zone> {
    Zone::new(zone_settings(settings, dns)).context("the DNS zone")
}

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
    let server = quorate_dns::Server::start(
        zone,
        node.clone(),
        host.clone(),
        metrics,
        listeners,
        super::open_files::share_of_dns(),
    );
    Ok(Some(server.context("DNS")?))
}
