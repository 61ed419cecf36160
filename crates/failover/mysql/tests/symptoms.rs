//! What a probe makes of servers that fail before anybody has logged in.

use std::time::Duration;

use quorate_base::Host;
use quorate_mysql::{Account, Mysql, Settings};
use quorate_topology::{Databases, Heartbeat, Symptom};
use tokio::io::AsyncWriteExt;
use tokio::net::{TcpListener, TcpSocket};

async fn symptom_at(address: std::net::SocketAddr, probe_timeout: Duration) -> Symptom {
    let mysql = Mysql::new(Settings { probe_timeout, ..Settings::default() }, Host::real()).unwrap();
    mysql.probe(&address.to_string().parse().unwrap(), Heartbeat::Skip).await.unwrap_err().symptom
}

/// The symptom of a server that sends one packet, if any, and then nothing.
async fn symptom_after(packet: &[u8], probe_timeout: Duration) -> Symptom {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let serve = async {
        let (mut stream, _) = listener.accept().await.unwrap();
        if !packet.is_empty() {
            stream.write_all(&[&(packet.len() as u32).to_le_bytes(), packet].concat()).await.unwrap();
        }
        std::future::pending().await
    };
    tokio::select! {
        symptom = symptom_at(listener.local_addr().unwrap(), probe_timeout) => symptom,
        symptom = serve => symptom,
    }
}

const LONG: Duration = Duration::from_secs(60);
const SHORT: Duration = Duration::from_millis(200);

#[tokio::test]
async fn a_closed_port_is_gone() {
    let socket = TcpSocket::new_v4().unwrap();
    socket.bind("127.0.0.1:0".parse().unwrap()).unwrap();
    assert_eq!(symptom_at(socket.local_addr().unwrap(), LONG).await, Symptom::Gone);
}

#[tokio::test]
async fn a_server_that_sends_an_error_lives() {
    assert_eq!(symptom_after(b"\xff\x10\x04Too many connections", LONG).await, Symptom::TooManyConnections);
    assert_eq!(symptom_after(b"\xff\x69\x04Host is blocked", LONG).await, Symptom::Refusing);
    assert_eq!(symptom_after(b"nonsense", LONG).await, Symptom::Refusing);
}

#[tokio::test]
async fn a_server_that_never_greets_is_silent() {
    assert_eq!(symptom_after(b"", SHORT).await, Symptom::Silent);
}

#[tokio::test]
async fn a_server_that_freezes_in_the_tls_handshake_is_silent() {
    let greeting = b"\x0a8.4.2\0\x01\0\0\0abcdefgh\0\xff\xff\xff\x02\0\xff\xdf\x15\0\0\0\0\0\0\0\0\0\0\
        abcdefghijkl\0caching_sha2_password\0";
    assert_eq!(symptom_after(greeting, SHORT).await, Symptom::Silent);
}

#[test]
fn settings_do_not_show_passwords() {
    let account = Account { user: "quorate".to_owned(), password: "sesame".to_owned() };
    let settings = Settings { replication_account: Some(account.clone()), account, ..Settings::default() };
    assert!(!format!("{settings:?}").contains("sesame"));
}
