//! An instance of one of the demo's services: it answers every HTTP request with its name.

use std::io;
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::timeout;

use super::ports::loopback;

/// Plenty for one check and a browser.
const CONNECTIONS_MAX: usize = 64;

/// How much of a request is read. Browsers send all cookies for 127.0.0.1.
const REQUEST_BYTES_MAX: u64 = 64 << 10;

/// Browsers open connections that they never use.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);

pub(super) async fn serve(name: &str, port: u16) -> io::Result<()> {
    let listener = TcpListener::bind(loopback(port)).await?;
    let body = format!("Hello from {name}\n");
    let headers = format!("Content-Type: text/plain\r\nContent-Length: {}\r\nConnection: close", body.len());
    let response = format!("HTTP/1.1 200 OK\r\n{headers}\r\n\r\n{body}");
    let mut connections = FuturesUnordered::new();
    loop {
        tokio::select! {
            accepted = listener.accept(), if connections.len() < CONNECTIONS_MAX => {
                connections.push(timeout(REQUEST_TIMEOUT, answer(accepted?.0, &response)));
            }
            Some(_) = connections.next() => {}
        }
    }
}

async fn answer(mut stream: TcpStream, response: &str) -> io::Result<()> {
    let mut head = BufReader::new((&mut stream).take(REQUEST_BYTES_MAX)).lines();
    while head.next_line().await?.is_some_and(|line| !line.is_empty()) {}
    stream.write_all(response.as_bytes()).await
}
