//! Clients that watch a prefix and remember what they last saw.

use std::sync::Arc;
use std::time::Duration;

use quorate_protocol::{Answer, Answered, Consistency, Query, Wait};
use quorate_state::{Key, KeyEntry, State};

use super::{Accounts, Router, Watched, ask};
use crate::directory::Node;

/// Longer than any run, so a change that a watch missed isn't revealed by the end of the wait.
const WAIT: Duration = Duration::from_secs(3600);

fn seen<'a>(keys: impl Iterator<Item = (&'a Key, &'a Arc<KeyEntry>)>) -> Watched {
    keys.map(|(key, entry)| (String::from_utf8_lossy(key.as_bytes()).into_owned(), entry.stamp.modified)).collect()
}

/// What can be seen of a prefix in this state.
pub fn watched(state: &State, prefix: &str) -> Watched {
    seen(state.keys_under(prefix.as_bytes()))
}

fn answer_of(answered: &Answered) -> Watched {
    match &answered.answer.answer {
        Answer::Keys(keys) => seen(keys.iter().map(|(key, entry)| (key, entry))),
        other => panic!("a question about keys got the answer {other:?}"),
    }
}

/// Watches until the run ends, staying at one node until that crashes or has no answer.
pub async fn watch(client: u64, prefix: String, mut router: Router) {
    let mut last = 0;
    loop {
        if let Some(node) = router.pick() {
            watch_at(&node, client, &prefix, &mut last, &router.accounts).await;
        }
        router.pause(100).await;
    }
}

async fn watch_at(node: &Node, client: u64, prefix: &str, last: &mut u64, accounts: &Accounts) {
    // Some watch the node's local state, others the leader's.
    let consistency = if client.is_multiple_of(2) { Consistency::STALE } else { Consistency::Default };
    loop {
        let wait = (*last > 0).then_some(Wait { seen: *last, at_most: WAIT });
        let Some(Ok(answered)) = ask(node, Query::Keys(prefix.into()), consistency, wait).await else { return };
        *last = answered.answer.index;
        accounts.note_index(format!("watcher {client} of {prefix:?}"), *last);
        accounts.lock().last_seen.insert((client, prefix.to_owned()), answer_of(&answered));
    }
}
