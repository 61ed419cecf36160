//! Creates the entries of `config_entries.bootstrap` whenever this server becomes the leader of the primary datacenter.
//!
//! An entry that is refused is tried again, since it may depend on a later one or on an upgrade of the other servers.
//! It never keeps the server from leading.

use quorate_base::Backoff;
use quorate_mesh::{ConfigRequest, Entry};
use quorate_node::Handle;
use quorate_protocol::{Caller, Request};
use tracing::warn;

const BACKOFF: Backoff = Backoff::from_millis(250, 60_000);

/// Runs until the node stops.
pub(super) async fn bootstrap(node: Handle, entries: Vec<Entry>) {
    let Some(mut leadership) = node.leadership().filter(|_| !entries.is_empty()) else { return };
    loop {
        let leads = leadership.current().is_here;
        let work = async {
            if leads {
                create_all(&node, &entries).await;
            }
            std::future::pending().await
        };
        tokio::select! {
            () = work => {}
            changed = leadership.changed() => if changed.is_none() { return },
        }
    }
}

async fn create_all(node: &Handle, entries: &[Entry]) {
    let mut missing = Vec::from_iter(entries);
    let mut backoff = BACKOFF;
    while !missing.is_empty() && node.primary_datacenter() == node.datacenter() {
        let mut failures = Vec::new();
        for entry in &missing {
            let create = ConfigRequest::Put { entry: entry.to_json(), cas: Some(0) };
            if let Err(error) = node.serve(Request::by(Caller::itself(), create.into())).await.reply().await {
                failures.push((*entry, error));
            }
        }
        if failures.len() == missing.len() {
            // The first attempt may come before a new cluster is ready.
            for (entry, error) in failures.iter().filter(|_| backoff.failures() > 0) {
                warn!(?entry, %error, "cannot create an entry of config_entries.bootstrap; retrying");
            }
            backoff.wait().await;
        }
        missing = failures.into_iter().map(|(entry, _)| entry).collect();
    }
}
