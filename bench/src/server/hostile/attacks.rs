//! The attacks: things that cost a client little and a server much.

use anyhow::{Context, Result};
use bytes::Bytes;
use serde_json::json;
use std::net::SocketAddr;
use std::time::Duration;
use tokio::task::JoinSet;

use super::connections::{Https, ask_and_discard, head, send_part, send_parts_on_streams};
use crate::client::{Connection, Draft, Method};
use crate::server::keys::Random;
use crate::server::subject::Subject;

/// All attacks, in order.
pub(super) const ALL: &[Attack] =
    &[Attack::Parked, Attack::Transactions, Attack::Bodies, Attack::Streams, Attack::Snapshot, Attack::Script];

/// How long memory is held on to.
const HOLD: Duration = Duration::from_secs(4);
/// The number of blocking queries, and of patterns in each. Patterns of this class are short to write and large when
/// compiled.
const PARKED: u32 = 100;
const PATTERNS: u32 = 32;
/// The number of transactions, of reads in each, and of keys that each read finds: 8 MB.
const TRANSACTIONS: u32 = 4;
const READS: u32 = 128;
const VALUES: u32 = 16;
const VALUE_BYTES: usize = 512 << 10;
/// The size of the largest allowed registration, and how many of them are sent halfway.
const BODY_BYTES: u64 = 4 << 20;
const CONNECTIONS: u32 = 200;
/// The number of streams on each HTTP/2 connection, and of connections.
const STREAMS: u32 = 100;
const STREAM_CONNECTIONS: u32 = 3;
/// How much of an answer is read at most. No measurement needs more.
const ANSWER_BYTES_MAX: u64 = 8 << 30;

/// What a client does.
#[derive(Clone, Copy, Debug)]
pub(super) enum Attack {
    /// Sends blocking queries whose filters contain large patterns.
    Parked,
    /// Sends transactions that read the same tree many times.
    Transactions,
    /// Sends bodies that never end, one per connection.
    Bodies,
    /// Sends bodies that never end, on HTTP/2 streams.
    Streams,
    /// Sends an archive that never ends.
    Snapshot,
    /// Registers a script check with a lot of output, and asks for all of it to be kept.
    Script,
}

impl Attack {
    /// The name for `--only`.
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Parked => "parked",
            Self::Transactions => "txn",
            Self::Bodies => "bodies",
            Self::Streams => "streams",
            Self::Snapshot => "snapshot",
            Self::Script => "script",
        }
    }

    /// Its description in the report.
    pub(super) fn sentence(self, megabytes: u32) -> String {
        match self {
            Self::Parked => format!("{PARKED} parked queries with {PATTERNS} patterns each"),
            Self::Transactions => format!("{TRANSACTIONS} transactions of {READS} get-tree over 8 MB"),
            Self::Bodies => format!("half-sent bodies of 4 MiB on {CONNECTIONS} connections"),
            Self::Streams => format!("half-sent bodies of 4 MiB on {} HTTP/2 streams", STREAMS * STREAM_CONNECTIONS),
            Self::Snapshot => format!("an unfinished PUT /v1/snapshot of {megabytes} MB"),
            Self::Script => format!("a script check that writes {megabytes} MB"),
        }
    }

    /// Stores what the attack reads on a new server. Returns what the attack sends, if that has to come from the server
    /// itself.
    pub(super) async fn prepare(self, subject: &mut Subject, megabytes: u32) -> Result<Bytes> {
        match self {
            Self::Transactions => put_values(subject, VALUES, |value| value.fill(b'v')).await?,
            Self::Snapshot => {
                let values = u64::from(megabytes) * 1_000_000 / VALUE_BYTES as u64;
                let mut random = Random::of_client(0);
                // Incompressible values, so that the archive is as large as they are.
                put_values(subject, values as u32, |value| {
                    value.fill_with(|| random.below(256) as u8);
                })
                .await?;
                let archive = save_archive(subject.address).await?;
                subject.renew().await?;
                return Ok(archive);
            }
            Self::Parked | Self::Bodies | Self::Streams | Self::Script => {}
        }
        Ok(Bytes::new())
    }

    /// Runs the attack until it ends or is refused. Returns the first refusal, if there was one.
    pub(super) async fn act(
        self,
        address: SocketAddr,
        https: Option<&Https>,
        prepared: Bytes,
        megabytes: u32,
    ) -> Result<()> {
        let mut tasks = JoinSet::new();
        match self {
            Self::Parked => {
                let index = index_of_nodes(address).await?;
                for query in 0..PARKED {
                    let request = parked(query, index);
                    tasks.spawn(async move { ask_and_discard(address, &request, ANSWER_BYTES_MAX).await });
                }
            }
            Self::Transactions => {
                for _ in 0..TRANSACTIONS {
                    let request = transaction();
                    tasks.spawn(async move { ask_and_discard(address, &request, ANSWER_BYTES_MAX).await });
                }
            }
            Self::Bodies => {
                let part = half_registration();
                for _ in 0..CONNECTIONS {
                    let head = head("PUT", "/v1/catalog/register", BODY_BYTES);
                    tasks.spawn(send_part(address, head, part.clone(), HOLD));
                }
            }
            Self::Streams => {
                let https = https.context("HTTP/2 needs an HTTPS address")?;
                for _ in 0..STREAM_CONNECTIONS {
                    let bytes = BODY_BYTES as usize - 1;
                    tasks.spawn(send_parts_on_streams(https.clone(), "/v1/catalog/register", STREAMS, bytes, HOLD));
                }
            }
            Self::Snapshot => {
                let head = head("PUT", "/v1/snapshot", prepared.len() as u64);
                tasks.spawn(send_part(address, head, prepared.slice(..prepared.len() - 1), HOLD));
            }
            Self::Script => {
                let mut draft = Draft::default();
                draft.start(Method::Put).path(format_args!("/v1/agent/check/register"));
                draft.body = script(megabytes);
                Connection::open(address).await?.exchange(&draft).await?.expect_ok()?;
                tokio::time::sleep(HOLD + Duration::from_secs(u64::from(megabytes) / 200)).await;
            }
        }
        let mut refused = Ok(());
        while let Some(done) = tasks.join_next().await {
            // If one is refused, the others continue.
            refused = refused.and(done.context("a client's task")?);
        }
        refused
    }
}

/// Writes this many values, each filled by `fill`.
async fn put_values(subject: &Subject, count: u32, mut fill: impl FnMut(&mut [u8])) -> Result<()> {
    let mut draft = Draft::default();
    for number in 0..count {
        draft.start(Method::Put).path(format_args!("/v1/kv/quorate-bench/tree/{number}"));
        draft.body.resize(VALUE_BYTES, 0);
        fill(&mut draft.body);
        subject.ask_once(&draft).await?;
    }
    Ok(())
}

async fn save_archive(address: SocketAddr) -> Result<Bytes> {
    let mut draft = Draft::default();
    draft.start(Method::Get).path(format_args!("/v1/snapshot"));
    let mut connection = Connection::open(address).await?;
    let answer = connection.exchange(&draft).await?;
    answer.expect_ok()?;
    Ok(Bytes::copy_from_slice(answer.body))
}

/// A registration of the largest size, without its end.
fn half_registration() -> Bytes {
    let mut body = b"{\"Node\":\"".to_vec();
    body.resize(BODY_BYTES as usize - 1, b'x');
    body.into()
}

async fn index_of_nodes(address: SocketAddr) -> Result<u64> {
    let mut draft = Draft::default();
    draft.start(Method::Get).path(format_args!("/v1/catalog/nodes"));
    let mut connection = Connection::open(address).await?;
    connection.exchange(&draft).await?.index.context("no index")
}

/// A blocking query with patterns that no other query has.
fn parked(query: u32, index: u64) -> Vec<u8> {
    let patterns = (0..PATTERNS).map(|number| format!("Node+matches+%60%5CpL%7B23%7D{query}x{number}%60"));
    let filter = patterns.collect::<Vec<_>>().join("+or+");
    let path = format!("/v1/catalog/nodes?index={index}&wait={}s&filter={filter}", HOLD.as_secs() * 2);
    format!("GET {path} HTTP/1.1\r\nHost: bench\r\nConnection: close\r\n\r\n").into_bytes()
}

fn transaction() -> Vec<u8> {
    let read = json!({ "KV": { "Verb": "get-tree", "Key": "quorate-bench/tree/" } });
    let body = json!(vec![read; READS as usize]).to_string().into_bytes();
    let head = head("PUT", "/v1/txn", body.len() as u64);
    let head = String::from_utf8_lossy(&head).replace("\r\n\r\n", "\r\nConnection: close\r\n\r\n");
    [head.into_bytes(), body].concat()
}

fn script(megabytes: u32) -> Vec<u8> {
    let command = format!("head -c {} /dev/zero | tr '\\0' x", u64::from(megabytes) * 1_000_000);
    let bytes_max = u64::from(megabytes) * 1_000_000;
    let check = json!({
        "Name": "large",
        "Args": ["/bin/sh", "-c", command],
        "Interval": "1s",
        "Timeout": "60s",
        "OutputMaxSize": bytes_max,
    });
    check.to_string().into_bytes()
}
