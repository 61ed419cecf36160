//! Nodes that this one refuses to talk to, for a time and for a reason.

use std::collections::BTreeMap;
use std::sync::MutexGuard;
use std::time::Duration;

use tokio::time::Instant;

use super::Remote;
use super::name::Name;
use crate::lock;

/// How many nodes can be blocked. One more replaces the block that would end first.
const BLOCKS_MAX: usize = 4096;

/// No block lasts for ever.
const DURATION_MAX: Duration = Duration::from_secs(365 * 86_400);

pub(super) type Blocks = BTreeMap<Name, Block>;

/// Keeps a node out until some time. It is no defence against an attacker, who can claim any name: that is what TLS
/// is for.
///
/// ```
/// # fn example(remote: quorate_actor::remote::Remote) {
/// use quorate_actor::remote::Block;
/// use std::time::Duration;
///
/// remote.block(Block::new("10.0.0.7:8090", "floods the billing actor", Duration::from_secs(600)));
/// assert_eq!(remote.blocks().len(), 1);
/// remote.unblock("10.0.0.7:8090");
/// # }
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Block {
    /// The address that the node advertises.
    pub node: Name,
    /// If set, only this incarnation is kept out, and the node is welcome once it has restarted.
    pub incarnation: Option<u64>,
    /// The reason that the node gets.
    pub reason: String,
    /// When the block ends.
    pub until: Instant,
}

impl Block {
    /// A block of every incarnation of a node, from now for `duration`, or for a year if that is shorter.
    pub fn new(node: impl Into<Name>, reason: impl Into<String>, duration: Duration) -> Self {
        let until = Instant::now() + duration.min(DURATION_MAX);
        Self { node: node.into(), incarnation: None, reason: reason.into(), until }
    }

    /// Limits the block to one incarnation.
    pub fn of_incarnation(self, incarnation: u64) -> Self {
        Self { incarnation: Some(incarnation), ..self }
    }

    /// How much longer it lasts.
    pub fn remaining(&self) -> Duration {
        self.until.saturating_duration_since(Instant::now())
    }
}

impl Remote {
    /// Blocks a node, in place of an earlier block of it.
    ///
    /// Its connection is closed, the watches between the two nodes fire, and messages for it are dead letters. The
    /// node gets a [`PeerEvent::BlockedBy`](super::PeerEvent::BlockedBy) with the reason, now and whenever it dials.
    pub fn block(&self, block: Block) {
        let mut blocks = self.current_blocks();
        blocks.remove(&block.node);
        if blocks.len() == BLOCKS_MAX
            && let Some(first) = blocks.values().min_by_key(|block| block.until).map(|block| block.node.clone())
        {
            blocks.remove(&first);
        }
        blocks.insert(block.node.clone(), block.clone());
        drop(blocks);
        tracing::info!(me = %self.node(), node = %block.node, duration = ?block.remaining(), "blocked: {}", block.reason);
        match self.second_wire(&block.node) {
            Some(wire) => wire.block(&block),
            None => self.0.endpoints.check_blocks(&block.node),
        }
    }

    /// The blocks that have not ended, sorted by node.
    pub fn blocks(&self) -> Vec<Block> {
        self.current_blocks().values().cloned().collect()
    }

    /// Ends the block of a node. False if there was none.
    pub fn unblock(&self, node: &str) -> bool {
        self.current_blocks().remove(node).is_some()
    }

    /// The block that keeps this incarnation of a node out.
    pub(crate) fn block_of(&self, node: &str, incarnation: u64) -> Option<Block> {
        let block = lock(&self.0.blocks).get(node).cloned()?;
        (block.until > Instant::now() && block.incarnation.is_none_or(|only| only == incarnation)).then_some(block)
    }

    fn current_blocks(&self) -> MutexGuard<'_, Blocks> {
        let mut blocks = lock(&self.0.blocks);
        let now = Instant::now();
        blocks.retain(|_, block| block.until > now);
        blocks
    }
}
