//! A server in memory that follows a script. The fuzz target `consul_calls` uses it, too.

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use quorate_base::metrics::Registry;
use quorate_base::network::{Datagrams, Listener, Network, Stream};
use quorate_base::{Account, Host};
use quorate_consul_interop::{ConsulTransport, SendError};
use quorate_consul_rpc::ConsulServers;
use quorate_consul_rpc::yamux::{ACK, Chunk, FIN, FrameReader, Header, Kind};
use quorate_peer::{Tls, TlsSettings};
use quorate_protocol::{Body, BoxFuture, ConsulServer, Reply, Request};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, DuplexStream};

/// From the bytes of a request to those of its answer. `None` freezes the connection.
type Script = dyn Fn(&[u8]) -> Option<Vec<u8>> + Send + Sync;

/// What an agent may hold for all of its clients.
pub(crate) const ACCOUNT_BYTES: usize = 1 << 20;

/// An agent that can reach nothing but such a server.
pub(crate) struct Agent(ConsulServers);

impl Agent {
    pub(crate) fn new(script: impl Fn(&[u8]) -> Option<Vec<u8>> + Send + Sync + 'static) -> Self {
        let host = Host { network: Arc::new(Scripted(Arc::new(script))), ..Host::seeded(1) };
        let tls = Tls::new(&host, TlsSettings::default()).unwrap();
        Self(ConsulServers::new(host, Arc::new(tls), Account::new(ACCOUNT_BYTES, &Registry::default()), "dc1", "web-1"))
    }

    pub(crate) async fn ask(&self, body: Body) -> Result<Reply, SendError> {
        let server = ConsulServer {
            id: Default::default(),
            name: "server-1".to_owned(),
            address: ([192, 0, 2, 1], 8300).into(),
            version: [1, 13, 9],
            uses_tls: false,
        };
        self.0.ask(&server, Request::local(body)).await
    }
}

struct Scripted(Arc<Script>);

impl Network for Scripted {
    fn connect(&self, _: SocketAddr) -> BoxFuture<'_, io::Result<Box<dyn Stream>>> {
        let (near, far) = tokio::io::duplex(4 << 10);
        let script = self.0.clone();
        Host::real().spawn(async move { drop(serve(far, &*script).await) });
        Box::pin(async { Ok(Box::new(near) as _) })
    }

    fn listen(&self, _: SocketAddr) -> io::Result<Box<dyn Listener>> {
        Err(io::ErrorKind::Unsupported.into())
    }

    fn bind(&self, _: SocketAddr) -> io::Result<Box<dyn Datagrams>> {
        Err(io::ErrorKind::Unsupported.into())
    }
}

/// Takes the first frame of data for the whole request, and closes the stream after the answer.
async fn serve(mut stream: DuplexStream, script: &Script) -> io::Result<()> {
    assert_eq!(stream.read_u8().await?, 4, "the first byte asks for yamux");
    let mut reader = FrameReader::default();
    let mut input = Vec::new();
    let mut requests = BTreeMap::<_, Vec<u8>>::new();
    while stream.read_buf(&mut input).await? > 0 {
        let mut rest = &input[..];
        let mut out = Vec::new();
        while let Some(Chunk { header, body, is_last }) = reader.next(&mut rest).unwrap() {
            let request = requests.entry(header.stream).or_default();
            request.extend_from_slice(body);
            if header.kind == Kind::Ping {
                Header { flags: ACK, ..header }.put(&mut out);
            } else if header.kind == Kind::Data && is_last {
                let Some(answer) = script(request) else { return std::future::pending().await };
                Header { flags: ACK, length: answer.len() as u32, ..header }.put(&mut out);
                out.extend(answer);
                Header { flags: FIN, length: 0, ..header }.put(&mut out);
            }
        }
        stream.write_all(&out).await?;
        input.clear();
    }
    Ok(())
}
