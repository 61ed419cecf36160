//! What a server's tags say about it beyond its settings.

use std::sync::Weak;
use std::time::Duration;

use quorate_protocol::tags::{FAILING, FORMAT_FINALIZED, Tags};
use quorate_state::{FORMAT_BASELINE, Format};

use crate::node::Node;

/// How often to poll.
const INTERVAL: Duration = Duration::from_millis(500);

/// See the module's description.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Condition {
    /// Whether it can't store entries, apply them or vote, or has lost a leader that the others have.
    is_failing: bool,
    /// The active format, once that is the baseline or a later one.
    format_finalized: Option<Format>,
}

impl Condition {
    fn of(node: &Node) -> Self {
        let active = node.store.published().format();
        Self {
            is_failing: *node.pool.is_cut_off.borrow() || node.role.server().is_some_and(|it| it.failure().is_some()),
            format_finalized: (active >= FORMAT_BASELINE).then_some(active),
        }
    }

    /// Waits for a different condition. `None` once the node is gone.
    pub(crate) async fn changed(self, node: &Weak<Node>) -> Option<Self> {
        loop {
            let now = Self::of(&*node.upgrade()?);
            if now != self {
                return Some(now);
            }
            tokio::time::sleep(INTERVAL).await;
        }
    }

    /// Sets and removes the tags.
    pub(crate) fn write(self, tags: &mut Tags) {
        tags.retain(|name, _| ![FAILING, FORMAT_FINALIZED].contains(&name.as_str()));
        tags.extend(self.is_failing.then(|| (FAILING.to_owned(), "1".to_owned())));
        tags.extend(self.format_finalized.map(|format| (FORMAT_FINALIZED.to_owned(), format.to_string())));
    }
}
