//! A server that has taken over from Consul stays in that pool until the migration is finished. Without
//! `migrate_from_consul` its own agents would refuse it, so it keeps the same files as they do, and insists on that setting.

use std::path::PathBuf;
use std::sync::Arc;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use quorate_base::Host;
use quorate_gossip::Gossip;
use quorate_node::extension::{Announcement, Predecessors, SendError};
use quorate_protocol::tags::Standing;
use quorate_protocol::{BoxFuture, Caller, Holder, Refusal, calls};
use quorate_state::Migration;
use tokio::sync::watch;

use super::file;
use crate::lan::Rules;
use crate::lan::files::note_own_pool;
use crate::members::live_consul_servers;
use crate::transport::ConsulTransport;

/// Notes when this server has the data, and makes it an ordinary one when the migration is finished.
pub(crate) async fn follow(
    host: Host,
    directory: Option<PathBuf>,
    mut record: watch::Receiver<Arc<Migration>>,
    rules: Arc<Rules>,
) {
    let Ok(status) = record.wait_for(|it| it.status.phase.is_at_quorate()).await.map(|it| it.status) else { return };
    if let Some(directory) = directory {
        host.spawn(note_own_pool(host.clone(), directory.clone(), rules.changes()));
        let disk = host.disk.clone();
        if let Some(Err(error)) = host.offload(move || file::save(&*disk, &directory, status)).await {
            tracing::warn!(%error, "noting the switch in the data directory failed");
        }
    }
    if record.wait_for(|it| it.is_finished).await.is_ok() {
        tracing::info!("the migration is finished");
        rules.finish_migration();
    }
}

/// Announces this server's standing, until the migration is finished.
pub(crate) async fn announce(announcement: Arc<Announcement>, mut changes: watch::Receiver<Arc<Migration>>) {
    loop {
        let record = changes.borrow_and_update().clone();
        announcement.update(|own| {
            own.standing = (!record.is_finished).then(|| Standing::of(&record));
            own.has_served |= record.status.phase.is_at_quorate();
        });
        if record.is_finished || changes.changed().await.is_err() {
            return;
        }
    }
}

/// Consul's servers decide about tokens until the switch. Any of them confirms a valid one, even without a leader.
pub(crate) struct ConsulTokens(pub(crate) Arc<dyn ConsulTransport>);

impl Predecessors for ConsulTokens {
    /// All are asked, because gossip doesn't know yet which of them a switch has just stopped.
    fn holder<'a>(&'a self, pool: &'a Gossip, caller: &'a Caller) -> BoxFuture<'a, Option<Result<Holder, Refusal>>> {
        let ask = |server| calls::resolve().by(caller.clone()).via(move |request| self.0.ask(&server, request));
        let mut answers: FuturesUnordered<_> = live_consul_servers(pool).map(ask).collect();
        Box::pin(async move {
            loop {
                match answers.next().await? {
                    Ok(holder) => return Some(Ok(holder)),
                    Err(SendError::Refused(denial @ Refusal::Denied(_))) => return Some(Err(denial)),
                    Err(_) => {}
                }
            }
        })
    }
}
