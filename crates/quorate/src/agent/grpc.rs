//! The ports on which Envoy and gRPC programs get their configuration.
//!
//! Earlier releases ignored the settings, so what can't be opened is a warning, and the agent starts without it.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use quorate_agent::Agent;
use quorate_base::Host;
use quorate_base::metrics::Registry;
use quorate_base::network::{ACCEPT_RETRY, Stream};
use quorate_config::Settings;
use quorate_http::Xds;
use quorate_http::tls::Tls;
use quorate_node::Handle;
use quorate_xds::{Server, Site};
use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::net::{TcpListener, UnixListener};
use tracing::{info, warn};

use super::files::{self, Temporary};
use super::side_thread::SideThread;
use super::{listening, open_files};

/// The first byte of a TLS handshake. HTTP/2 begins with a letter.
const TLS_HANDSHAKE: u8 = 0x16;

/// xDS while it is served.
pub(super) struct Running {
    pub(super) thread: Arc<SideThread>,
    pub(super) tls: Option<Arc<Tls>>,
    pub(super) server: Server,
    /// What the HTTP API shows of it.
    pub(super) shown: Arc<Xds>,
    _files: Vec<Temporary>,
}

enum Listener {
    Tcp(TcpListener),
    Unix(UnixListener),
}

/// When a connection must use TLS.
#[derive(Clone, Copy)]
enum Demand {
    Never,
    WithVerifyIncoming,
    Always,
}

/// Call this after all other ports are open, so that it takes none of theirs. `None` if nothing is served.
pub(super) fn start(
    settings: &Settings,
    node: &Handle,
    agent: &Agent,
    metrics: &Registry,
) -> anyhow::Result<Option<Running>> {
    if !settings.grpc.is_on() {
        return Ok(None);
    }
    match listen(settings, node, agent, metrics) {
        Err(error) if settings.grpc.is_optional => {
            warn!("{error:#}; Envoy can't get its configuration there");
            Ok(None)
        }
        opened => opened.map(Some),
    }
}

fn listen(settings: &Settings, node: &Handle, agent: &Agent, metrics: &Registry) -> anyhow::Result<Running> {
    let grpc = &settings.grpc;
    let tls = grpc.tls.as_ref().map(Tls::new).transpose()?.map(Arc::new);
    let thread = Arc::new(SideThread::new("xds"));
    let _within = thread.runtime().enter();
    let plain = listening::bind("gRPC", &grpc.addresses)?;
    let secure = listening::bind("gRPC", &grpc.tls_addresses)?;
    let sockets = grpc.sockets.iter().map(|path| files::listen(path, &settings.http.socket_access));
    let (sockets, files): (Vec<_>, Vec<Temporary>) = sockets.collect::<anyhow::Result<_>>()?;

    let host = Host { tasks: thread.clone(), ..node.host().clone() };
    let server = Server::new(
        node.clone(),
        agent.clone(),
        site(settings, node),
        host.clone(),
        metrics,
        open_files::share_of_xds(),
    );
    let listed = server.clone();
    let asked = server.clone();
    let shown = Xds {
        addresses: addresses(&plain),
        sockets: files.iter().map(|file| file.path().to_owned()).collect(),
        tls_addresses: addresses(&secure),
        envoys: Box::new(move || listed.envoys()),
        has_program: Box::new(move |service| asked.has_program(service)),
    };
    shown.addresses.iter().chain(&shown.tls_addresses).for_each(|address| info!(%address, "serving gRPC"));
    let usual = if grpc.verifies_everywhere { Demand::WithVerifyIncoming } else { Demand::Never };
    let plain =
        plain.into_iter().map(Listener::Tcp).chain(sockets.into_iter().map(Listener::Unix)).map(|it| (it, usual));
    for (listener, demand) in plain.chain(secure.into_iter().map(|it| (Listener::Tcp(it), Demand::Always))) {
        host.spawn(serve(server.clone(), listener, tls.clone(), demand));
    }
    Ok(Running { thread: thread.clone(), tls, server, shown: Arc::new(shown), _files: files })
}

fn site(settings: &Settings, node: &Handle) -> Site {
    let zone = &settings.dns.zone;
    Site {
        datacenter: node.datacenter().to_owned(),
        domains: [&zone.domain].into_iter().chain(&zone.alt_domain).cloned().collect(),
        address: settings.addresses.advertise,
    }
}

fn addresses(listeners: &[TcpListener]) -> Vec<SocketAddr> {
    listeners.iter().filter_map(|listener| listener.local_addr().ok()).collect()
}

async fn serve(server: Server, listener: Listener, tls: Option<Arc<Tls>>, demand: Demand) {
    loop {
        match accept(&listener).await {
            Ok(stream) => server.accept(Box::pin(open(stream, tls.clone(), demand))),
            Err(_) => tokio::time::sleep(ACCEPT_RETRY).await,
        }
    }
}

async fn accept(listener: &Listener) -> io::Result<Box<dyn Stream>> {
    match listener {
        Listener::Unix(listener) => Ok(Box::new(listener.accept().await?.0)),
        Listener::Tcp(listener) => {
            let (stream, _) = listener.accept().await?;
            stream.set_nodelay(true)?;
            Ok(Box::new(stream))
        }
    }
}

/// Does the TLS handshake if the client begins one.
async fn open(stream: Box<dyn Stream>, tls: Option<Arc<Tls>>, demand: Demand) -> io::Result<Box<dyn Stream>> {
    let refused = |reason| Err(io::Error::new(io::ErrorKind::InvalidData, reason));
    let mut stream = BufReader::with_capacity(1, stream);
    let first = *stream.fill_buf().await?.first().ok_or(io::ErrorKind::UnexpectedEof)?;
    match (tls, demand) {
        (Some(tls), _) if first == TLS_HANDSHAKE => Ok(Box::new(tls.accept(stream).await?)),
        (None, _) if first == TLS_HANDSHAKE => {
            refused("it speaks TLS, and gRPC has no certificate: tls.grpc.cert_file")
        }
        (_, Demand::Always) => refused("it must speak TLS on ports.grpc_tls"),
        (Some(tls), Demand::WithVerifyIncoming) if tls.verifies_clients() => {
            refused("it must speak TLS, because tls.grpc.verify_incoming or its default is on")
        }
        _ => Ok(Box::new(stream)),
    }
}
