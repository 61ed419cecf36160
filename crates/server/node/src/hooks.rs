//! Where the simulator may watch a node, or break it to prove that it would notice. Only built for the simulator.

use std::sync::OnceLock;

use quorate_consensus::{BoxFuture, LogId, NodeId, Rpc, RpcError, RpcReply};
use quorate_protocol::Update;
use quorate_state::{Changes, Command, Index, State};
use tokio::time::Instant;

/// A server's reply to a message of consensus.
pub type PendingReply<'a> = BoxFuture<'a, Result<RpcReply, RpcError>>;

/// The server that a message of consensus has reached.
pub struct Receiver<'a> {
    pub id: NodeId,
    pub last_log: Option<LogId>,
    pub handle: Box<dyn Fn(Rpc) -> PendingReply<'a> + Send + Sync + 'a>,
}

/// A check that a broken server skips.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Safeguard {
    /// A leader answers reads alone only while it holds its lease.
    Lease,
    /// A failed voter is removed only once it has a replacement.
    Replacement,
    /// A format is activated only if all servers read it.
    FormatSupport,
}

/// By default, each hook leaves the node as it is.
pub trait Hooks: Send + Sync {
    fn skips(&self, _: Safeguard) -> bool {
        false
    }

    fn leader_clock_started(&self, _: Instant) {}

    fn before_apply(&self, _: &mut State, _: Index, command: Command, _: &mut Changes) -> Command {
        command
    }

    fn before_publish(&self, _: &State, _: &mut Changes) {}

    /// A secondary datacenter is about to update its copy.
    fn before_replication(&self, update: Update) -> Update {
        update
    }

    /// Returns a reply to use instead of sending this message.
    fn before_send(&self, _: &Rpc) -> Option<RpcReply> {
        None
    }

    fn receive<'a>(&'a self, server: Receiver<'a>, rpc: Rpc) -> PendingReply<'a> {
        (server.handle)(rpc)
    }
}

impl Hooks for () {}

static HOOKS: OnceLock<Box<dyn Hooks>> = OnceLock::new();

/// Sets the hooks of all nodes in this process. Call this once, before the first one starts.
pub fn install(hooks: impl Hooks + 'static) {
    HOOKS.get_or_init(|| Box::new(hooks));
}

pub(crate) fn hooks() -> &'static dyn Hooks {
    HOOKS.get().map_or(&(), |hooks| &**hooks)
}
