//! Stands between a journal and its server, and hands a connection to the check just before its commit.

use std::io;
use std::sync::{Arc, Mutex};

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::oneshot;
use tokio::task::JoinSet;

type Trap = Arc<Mutex<Option<oneshot::Sender<Commit>>>>;

/// Dropping it closes its connections, but not those of a [`Commit`].
pub(crate) struct Proxy {
    pub(crate) port: u16,
    trap: Trap,
    _task: JoinSet<()>,
}

/// A commit that the server has not seen. Dropping it closes the connection at both ends.
pub(crate) struct Commit {
    bytes: Vec<u8>,
    server: TcpStream,
    _client: TcpStream,
}

impl Proxy {
    pub(crate) async fn to(server_port: u16) -> Self {
        let (listener, trap) = (TcpListener::bind("127.0.0.1:0").await.unwrap(), Trap::default());
        let (port, shared, mut task) = (listener.local_addr().unwrap().port(), trap.clone(), JoinSet::new());
        task.spawn(async move {
            let mut connections = JoinSet::new();
            while let Ok((client, _)) = listener.accept().await {
                connections.spawn(relay(client, server_port, shared.clone()));
            }
        });
        Self { port, trap, _task: task }
    }

    /// Runs a call up to its commit.
    pub(crate) async fn catch(&self, call: &mut (impl Future + Unpin)) -> Commit {
        let (sender, commit) = oneshot::channel();
        *self.trap.lock().unwrap() = Some(sender);
        tokio::select! {
            commit = commit => commit.unwrap(),
            _ = call => panic!("the call ended without a commit"),
        }
    }
}

impl Commit {
    pub(crate) async fn lose_answer(mut self) {
        self.server.write_all(&self.bytes).await.unwrap();
        self.server.read_u8().await.unwrap();
    }
}

async fn relay(mut client: TcpStream, server_port: u16, trap: Trap) -> io::Result<()> {
    let mut server = TcpStream::connect(("127.0.0.1", server_port)).await?;
    client.set_nodelay(true)?;
    loop {
        let (mut request, mut answer) = (Vec::with_capacity(4096), Vec::with_capacity(4096));
        let length = tokio::select! {
            length = client.read_buf(&mut request) => length?,
            length = server.read_buf(&mut answer) => length?,
        };
        if length == 0 {
            return Ok(());
        }
        let is_commit = request.windows(7).any(|word| matches!(word, b"COMMIT\0" | b"COMMIT;"));
        if let Some(check) = trap.lock().unwrap().take_if(|_| is_commit) {
            drop(check.send(Commit { bytes: request, server, _client: client }));
            return Ok(());
        }
        server.write_all(&request).await?;
        client.write_all(&answer).await?;
    }
}
