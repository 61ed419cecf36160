//! How a server learns that it was removed from the cluster.
//!
//! The leader stops talking to a server that it removes, often before that server has received the entry that says so.
//! So a server without a leader asks the others, one at a time, whether it still belongs. The answer counts only if it
//! is about a committed membership that is newer than the server's own. A removed server starts no elections. If it is
//! added again, it takes part as before.

use openraft::async_runtime::WatchReceiver as _;

use crate::handle::Server;
use crate::protocol::{LogId, NodeId, Rpc, RpcReply};
use crate::raft::convert;
use crate::raft::type_config::RaftId;

impl Server {
    /// The committed entry that removed `id`, if it was removed after the entry at `known`.
    pub(crate) fn removed_at(&self, id: NodeId, known: Option<LogId>) -> Option<LogId> {
        let metrics = self.metrics.borrow_watched();
        let committed = &metrics.committed_membership_config;
        let at = committed.log_id().as_ref().map(convert::log_id);
        at.filter(|_| at > known && committed.membership().get_node(&RaftId(id)).is_none())
    }

    /// The entry that set the newest membership in this server's log.
    fn known_membership(&self) -> Option<LogId> {
        self.metrics.borrow_watched().membership_config.log_id().as_ref().map(convert::log_id)
    }

    /// Whether this server was removed, as far as it knows.
    pub(crate) fn is_removed(&self) -> bool {
        self.removal.applies(self.known_membership())
    }

    /// Asks a random member whether this server still belongs to the cluster.
    pub(crate) async fn ask_whether_removed(&self) {
        let members = self.status.borrow().members.clone();
        let others: Vec<_> = members.members.iter().filter(|(id, _)| **id != self.config.id).collect();
        if others.is_empty() {
            return;
        }
        let (id, member) = others[self.host.random.below(others.len() as u64) as usize];
        let question = Rpc::CheckMembership { known: self.known_membership() };
        if let Ok(RpcReply::CheckMembership { removed_at: Some(at) }) = self.others.call(*id, member, question).await {
            self.removal.set(at);
            self.poke.notify_one();
            tracing::warn!("this server was removed from the cluster; it takes no part until it is added again");
        }
    }
}
