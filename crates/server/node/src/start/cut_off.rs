//! Finds out whether this server has lost a leader that the others still have, or can't keep up with it. Client
//! agents should then ask a different one. If nobody leads, they are better off with stale answers than with none.
//!
//! Raft can't tell the two apart. Gossip can, because client agents pass on a query and its answer.

use std::sync::Weak;
use std::time::Duration;

use bytes::Bytes;
use quorate_gossip::Gossip;
use quorate_gossip::pool::Ask;
use tokio::time::{Instant, sleep};

use crate::membership::admission::WHO_LEADS;
use crate::node::Node;
use crate::server::Server;

/// The pause between two looks, and the wait for an answer. An election takes less.
const INTERVAL: Duration = Duration::from_secs(2);
/// How long an answer counts. Several in a row may get lost.
const ANSWER_TTL: Duration = Duration::from_secs(30);
/// How many members pass an answer on.
const RELAYS: u8 = 2;

/// Ends with the node.
pub(crate) async fn watch(node: Weak<Node>, gossip: Gossip) {
    let is_useless = |server: &Server| !server.is_in_touch() || server.stand_in().is_some();
    let is_lost = || node.upgrade().is_some_and(|node| node.role.server().is_some_and(|server| is_useless(server)));
    let mut answered = None;
    loop {
        let was_lost = is_lost();
        sleep(INTERVAL).await;
        if was_lost && is_lost() && someone_leads(&gossip).await {
            answered = Some(Instant::now());
        }
        answered = answered.filter(|at| is_lost() && at.elapsed() < ANSWER_TTL);
        let (Some(node), is_cut_off) = (node.upgrade(), answered.is_some()) else { return };
        node.pool.is_cut_off.send_if_modified(|was| std::mem::replace(was, is_cut_off) != is_cut_off);
    }
}

async fn someone_leads(gossip: &Gossip) -> bool {
    let ask = Ask {
        name: WHO_LEADS.to_owned(),
        payload: Bytes::new(),
        filters: Vec::new(),
        wants_ack: false,
        relay_factor: RELAYS,
        timeout: Some(INTERVAL),
    };
    let Ok(mut answers) = gossip.ask(ask) else { return false };
    answers.next().await.is_some()
}
