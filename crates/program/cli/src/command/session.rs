//! The session of a command: it lives as long as the command does, and ends by itself if the command is killed.

use std::time::Duration;

use quorate_api::client::Client;

/// The session's TTL.
pub(super) const TTL: Duration = Duration::from_secs(15);

/// The TTL, as a session is created with it.
pub(super) fn ttl() -> String {
    format!("{}s", TTL.as_secs())
}

/// Runs work that releases what the session holds, but no longer than the TTL: by then, the session is due to
/// expire anyway.
pub(super) async fn while_it_lives<T>(work: impl Future<Output = T>) -> Option<T> {
    tokio::time::timeout(TTL, work).await.ok()
}

/// Keeps a session alive for as long as it is polled. If that fails, the session's user will notice.
pub(super) async fn renew(client: &Client, session: &str) -> std::convert::Infallible {
    loop {
        tokio::time::sleep(TTL / 2).await;
        while client.session_renew(session).await.is_err() {
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
    }
}
