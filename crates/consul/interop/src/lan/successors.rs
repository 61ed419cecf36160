//! A client agent remembers Quorate's servers in its pool of Consul. While it is down, they may take over and finish the
//! migration. Consul's old servers then know nothing of that, so after a restart the agent asks Quorate's first.

use std::io;
use std::net::{AddrParseError, SocketAddr};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use quorate_base::{Disk, Host, text_file};
use quorate_gossip::Gossip;
use quorate_node::extension::{collect_changes, is_claimant};
use quorate_protocol::migration::SUCCESSORS_FILE;
use tokio::time::sleep;

use super::Rules;
use crate::error::UnreadableFile;
use crate::members::{live_consul_servers, live_successors};

/// Any one of them will do.
const ADDRESSES_MAX: usize = 16;
/// Room for that many IPv6 addresses.
const FILE_BYTES_MAX: usize = 1 << 10;
/// The pause before they are asked again.
const RETRY_DELAY: Duration = Duration::from_secs(1);

/// The addresses that this agent stopped with. A damaged file is an error, since it may be all that keeps two clusters
/// apart.
pub(crate) fn load(disk: &dyn Disk, directory: &Path) -> Result<Vec<SocketAddr>, UnreadableFile> {
    let path = directory.join(SUCCESSORS_FILE);
    let addresses = match text_file::read(disk, &path, FILE_BYTES_MAX) {
        Ok(text) => {
            let parsed: Result<Vec<SocketAddr>, AddrParseError> =
                text.unwrap_or_default().lines().map(str::parse).collect();
            parsed.map_err(io::Error::other)
        }
        Err(error) => Err(error),
    };
    addresses.map_err(|error| UnreadableFile::Successors { path, error })
}

/// Joins the servers that were `stored`, and from then on keeps the file current. Ends with the pool.
pub(crate) async fn follow(
    host: Host,
    directory: PathBuf,
    mut stored: Vec<SocketAddr>,
    gossip: Gossip,
    rules: Arc<Rules>,
) {
    let mut changes = gossip.changes_of(is_claimant);
    while !stored.is_empty() && rules.kind().is_none() && changes.has_changed().is_ok() {
        let mut joins: FuturesUnordered<_> = stored.iter().map(|address| gossip.join(*address)).collect();
        while joins.next().await.is_some_and(|joined| joined.is_err()) {}
        sleep(RETRY_DELAY).await;
    }
    while changes.changed().await.is_ok() {
        // An agent that is cut off sees all servers fail, which says nothing about Quorate's.
        let current = live_consul_servers(&gossip).next().map(|_| addresses(&gossip));
        if let Some(current) = current.filter(|current| *current != stored) {
            let text: String = current.iter().map(|address| format!("{address}\n")).collect();
            let disk = host.disk.clone();
            let directory = directory.clone();
            match host.offload(move || text_file::replace(&*disk, &directory, SUCCESSORS_FILE, &text)).await {
                Some(Err(error)) => tracing::warn!(%error, "storing the addresses of Quorate's servers failed"),
                _ => stored = current,
            }
        }
        collect_changes(&gossip).await;
    }
}

fn addresses(gossip: &Gossip) -> Vec<SocketAddr> {
    let mut addresses = Vec::from_iter(live_successors(gossip).map(|member| member.address));
    addresses.sort_unstable();
    addresses.truncate(ADDRESSES_MAX);
    addresses
}
