//! The server of `remote.Remoting`: one task for each connection, which also runs its calls.

use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use bytes::Bytes;
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use h2::server::SendResponse;
use h2::{Ping, PingPong, RecvStream};
use http::Request;
use prost::Message;
use tokio::time::{sleep, timeout};

use super::ProtoActor;
use super::grpc::{self, Code, Reader, SMALL_BYTES_MAX, Status, WINDOW_BYTES, Writer};
use crate::remote::network::{Credentials, Stream};

/// How many connections are served. One more is closed at once.
pub(super) const CONNECTIONS_MAX: usize = 4096;
/// How many calls a connection may have. Proto.Actor makes one.
const CALLS_MAX: usize = 4;
/// How often a client has to show that it is alive.
const PING_INTERVAL: Duration = Duration::from_secs(1);

impl ProtoActor {
    pub(super) fn accept(self, stream: Box<dyn Stream>, credentials: Credentials) {
        let Ok(permit) = self.shared.connections.clone().try_acquire_owned() else {
            return self
                .remote
                .warn(format_args!("Proto.Actor has {CONNECTIONS_MAX} connections here; closed one more"));
        };
        self.remote.clone().spawn_task(async move {
            self.serve(stream, &credentials).await;
            drop(permit);
        });
    }

    async fn serve(&self, stream: Box<dyn Stream>, credentials: &Credentials) {
        let mut builder = h2::server::Builder::new();
        builder.max_concurrent_streams(CALLS_MAX as u32).max_header_list_size(grpc::HEADERS_BYTES_MAX);
        builder.initial_window_size(WINDOW_BYTES).initial_connection_window_size(CALLS_MAX as u32 * WINDOW_BYTES);
        let Ok(Ok(mut connection)) = timeout(self.remote.settings().connect_timeout, builder.handshake(stream)).await
        else {
            self.remote.0.counters.handshakes_failed.fetch_add(1, Relaxed);
            return;
        };
        let is_silent = AtomicBool::new(false);
        let mut silence = std::pin::pin!(self.silence(connection.ping_pong()));
        let mut calls = FuturesUnordered::new();
        loop {
            tokio::select! {
                biased;
                call = connection.accept() => match call {
                    // A call that has ended on the wire may still be delivering its messages.
                    Some(Ok((_, mut respond))) if calls.len() == 2 * CALLS_MAX => {
                        respond.send_reset(h2::Reason::REFUSED_STREAM);
                    }
                    Some(Ok((request, respond))) => calls.push(self.call(request, respond, credentials, &is_silent)),
                    _ => break,
                },
                () = &mut silence => break is_silent.store(true, Relaxed),
                Some(()) = calls.next() => {}
            }
        }
        drop(connection);
        while calls.next().await.is_some() {}
    }

    /// Ends when the client has left a ping unanswered for too long.
    async fn silence(&self, pings: Option<PingPong>) {
        let Some(mut pings) = pings else { return };
        loop {
            sleep(PING_INTERVAL).await;
            if !matches!(timeout(self.remote.settings().peer_timeout, pings.ping(Ping::opaque())).await, Ok(Ok(_))) {
                return;
            }
        }
    }

    async fn call(
        &self,
        request: Request<RecvStream>,
        respond: SendResponse<Bytes>,
        credentials: &Credentials,
        is_silent: &AtomicBool,
    ) {
        let Ok(mut writer) = Writer::respond(respond) else { return };
        let (head, body) = request.into_parts();
        let reader = Reader::new(body);
        let outcome = match head.uri.path() {
            grpc::RECEIVE => return self.receive(reader, writer, credentials, is_silent).await,
            grpc::LIST_PROCESSES => self.unary(reader, &mut writer, |request| self.serve_list(request)).await,
            grpc::GET_DIAGNOSTICS => self.unary(reader, &mut writer, |request| self.serve_diagnostics(request)).await,
            path => Err(Status::new(Code::Unimplemented, format!("there is no method {path}"))),
        };
        writer.finish(&outcome.err().unwrap_or(Status::OK));
    }

    /// Serves a call with one request and one answer.
    async fn unary<Q: Message + Default, A: Message>(
        &self,
        mut reader: Reader,
        writer: &mut Writer,
        serve: impl FnOnce(Q) -> Result<A, Status>,
    ) -> Result<(), Status> {
        let call = async {
            let answer = serve(reader.expect(SMALL_BYTES_MAX).await?)?;
            writer.send(&answer).await
        };
        timeout(self.remote.settings().peer_timeout, call).await.map_err(Status::unavailable)?
    }
}
