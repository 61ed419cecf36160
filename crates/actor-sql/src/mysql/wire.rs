//! Commands and their results.
//!
//! A statement is answered by one packet that reports success or an error, or by the number of columns, a packet for
//! each column, an end, a packet for each row, and an end. The last packet says whether a further result follows.

use std::sync::Arc;

use bytes::BytesMut;
use futures_util::FutureExt as _;
use mysql_common::Value;
use mysql_common::constants::Command;
use mysql_common::io::ParseBuf;
use mysql_common::packets::{Column, ComStmtExecuteRequestBuilder, StmtPacket};
use mysql_common::proto::codec::{Compression, PacketCodec};
use mysql_common::proto::{Binary, MyDeserialize, MySerialize as _, Text};
use mysql_common::row::{Row, RowDeserializer};
use mysql_common::value::ServerSide;
use quorate_mysql_wire::{OK, ServerError, Status};
use rustls::ClientConfig;
use rustls::pki_types::ServerName;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio_rustls::TlsConnector;

use crate::driver::{Socket, SqlError};

/// The least room for one read from the socket.
const READ_BYTES: usize = 16 << 10;

pub(super) struct Wire {
    socket: Box<dyn Socket>,
    codec: PacketCodec,
    input: BytesMut,
    /// Whether the last command was answered in full.
    is_idle: bool,
}

impl Wire {
    pub(super) fn new(socket: Box<dyn Socket>, packet_bytes_max: usize) -> Self {
        let mut codec = PacketCodec::default();
        codec.max_allowed_packet = packet_bytes_max;
        Self { socket, codec, input: BytesMut::new(), is_idle: false }
    }

    pub(super) async fn start_tls(mut self, config: Arc<ClientConfig>, host: &str) -> Result<Self, SqlError> {
        let name = ServerName::try_from(host.to_owned()).map_err(SqlError::permanent)?;
        // It would be taken for a part of the encrypted conversation.
        if !self.input.is_empty() {
            return Err(SqlError::transient("the server sent data before TLS began"));
        }
        let plain = std::mem::replace(&mut self.socket, Box::new(tokio::io::empty()));
        self.socket = Box::new(TlsConnector::from(config).connect(name, plain).await?);
        Ok(self)
    }

    pub(super) fn compress(&mut self, level: Compression) {
        self.codec.compress(level);
    }

    /// The next packet, unless it is an error.
    pub(super) async fn read(&mut self) -> Result<Vec<u8>, SqlError> {
        let mut packet = Vec::new();
        while !self.codec.decode(&mut self.input, &mut packet).map_err(SqlError::transient)? {
            self.input.reserve(READ_BYTES);
            if self.socket.read_buf(&mut self.input).await? == 0 {
                return Err(SqlError::transient("the server closed the connection"));
            }
        }
        match ServerError::of(&packet) {
            Some(error) => Err(server_error(error)),
            None => Ok(packet),
        }
    }

    pub(super) async fn write(&mut self, mut packet: &[u8]) -> Result<(), SqlError> {
        // If it compresses, the codec cuts the packet short unless there is room to spare.
        let mut output = BytesMut::with_capacity(2 * packet.len() + 256);
        self.codec.encode(&mut packet, &mut output).map_err(SqlError::permanent)?;
        self.socket.write_all(&output).await?;
        Ok(self.socket.flush().await?)
    }

    async fn send(&mut self, command: &[u8]) -> Result<(), SqlError> {
        self.is_idle = false;
        self.codec.reset_seq_id();
        self.write(command).await
    }

    /// Runs statements, and returns the rows of all.
    pub(super) async fn run(&mut self, script: &str) -> Result<Vec<Vec<Value>>, SqlError> {
        self.send(&[&[Command::COM_QUERY as u8], script.as_bytes()].concat()).await?;
        self.results::<RowDeserializer<ServerSide, Text>>().await
    }

    /// Like [`run`](Self::run), for rows of `N` columns.
    pub(super) async fn texts<const N: usize>(&mut self, script: &str) -> Result<Vec<[String; N]>, SqlError> {
        let text = |value| match value {
            Value::Bytes(bytes) => String::from_utf8_lossy(&bytes).into_owned(),
            _ => String::new(),
        };
        let row = |values: Vec<Value>| Ok(<[Value; N]>::try_from(values).map_err(|_| malformed())?.map(text));
        self.run(script).await?.into_iter().map(row).collect()
    }

    /// The name of the session's database.
    pub(super) async fn database(&mut self) -> Result<String, SqlError> {
        let [name] = self.texts("SELECT DATABASE()").await?.pop().ok_or_else(malformed)?;
        Ok(name)
    }

    /// Returns the id of the statement.
    pub(super) async fn prepare(&mut self, statement: &str) -> Result<u32, SqlError> {
        self.send(&[&[Command::COM_STMT_PREPARE as u8], statement.as_bytes()].concat()).await?;
        let prepared: StmtPacket = ParseBuf(&self.read().await?).parse(())?;
        for count in [prepared.num_params(), prepared.num_columns()] {
            if count > 0 {
                self.list().await?;
            }
        }
        Ok(prepared.statement_id())
    }

    pub(super) async fn execute(&mut self, id: u32, parameters: &[Value]) -> Result<Vec<Vec<Value>>, SqlError> {
        // No statement of the journal is near the 16 MiB at which parameters must be sent apart.
        let (request, _) = ComStmtExecuteRequestBuilder::new(id).build(parameters);
        let mut command = Vec::new();
        request.serialize(&mut command);
        self.send(&command).await?;
        self.results::<RowDeserializer<ServerSide, Binary>>().await
    }

    pub(super) async fn close_statement(&mut self, id: u32) -> Result<(), SqlError> {
        self.send(&[&[Command::COM_STMT_CLOSE as u8][..], &id.to_le_bytes()].concat()).await?;
        // It has no answer.
        self.is_idle = true;
        Ok(())
    }

    async fn results<R>(&mut self) -> Result<Vec<Vec<Value>>, SqlError>
    where
        R: for<'a> MyDeserialize<'a, Ctx = Arc<[Column]>> + Into<Row>,
    {
        let mut rows = Vec::new();
        loop {
            let status = match &*self.read().await? {
                packet @ [OK, ..] => Status::of_ok(packet).ok_or_else(malformed)?,
                _ => {
                    let (columns, _) = self.list().await?;
                    let columns: Arc<[Column]> =
                        columns.iter().map(|packet| ParseBuf(packet).parse(())).collect::<Result<_, _>>()?;
                    let (packets, status) = self.list().await?;
                    for packet in packets {
                        rows.push(ParseBuf(&packet).parse::<R>(columns.clone())?.into().unwrap());
                    }
                    status
                }
            };
            if status.is_last() {
                self.is_idle = true;
                return Ok(rows);
            }
            self.codec.sync_seq_id();
        }
    }

    /// The packets up to an end, and the status in that.
    async fn list(&mut self) -> Result<(Vec<Vec<u8>>, Status), SqlError> {
        let mut packets = Vec::new();
        loop {
            let packet = self.read().await?;
            match Status::of_end(&packet) {
                Some(status) => return Ok((packets, status)),
                None => packets.push(packet),
            }
        }
    }
}

/// Says goodbye if that needs no waiting. Otherwise the server logs an aborted connection.
impl Drop for Wire {
    fn drop(&mut self) {
        if self.is_idle {
            let _ = self.send(&[Command::COM_QUIT as u8]).now_or_never();
        }
    }
}

fn malformed() -> SqlError {
    SqlError::transient("the server's answer is malformed")
}

fn server_error(ServerError { code, state, message }: ServerError<'_>) -> SqlError {
    /// The user has too many connections. That passes, though it has the SQLSTATE of a missing permission.
    const OVER_LIMIT: [u16; 2] = [1203, 1226];
    SqlError::of_server(
        format!("ERROR {state} ({code}): {message}"),
        if OVER_LIMIT.contains(&code) { "" } else { &state },
    )
}
