//! Raft behind one narrow handle, the segmented log, and snapshot files.

mod admission;
mod application;
mod candidates;
mod codec;
mod config;
mod divergence;
mod epoch;
mod error;
#[cfg(test)]
mod frozen;
mod generations;
mod handle;
#[cfg(feature = "simulator")]
mod inspect;
#[cfg(feature = "simulator")]
mod intentions;
mod lag;
mod log;
mod membership;
mod metrics;
mod others;
mod promise;
mod protocol;
mod pulse;
mod raft;
mod read;
mod recovered;
pub mod recovery;
mod removal;
mod serve;
mod snapshot;
mod stall;
mod start;
mod status;
mod succession;
mod syncs;
mod transfer;
mod transport;
mod watchdog;
pub mod wire;
mod witnesses;

pub use application::{
    APPLY_BATCH_MAX, Application, Commands, REMEDY as LOST_DATA_REMEDY, RestoreError, SNAPSHOT_RECORD_BYTES_MAX,
    SnapshotError, SnapshotRecords, SnapshotSink, SnapshotSource, UnreadableCommand,
};
pub use config::{Config, LogWriter};
pub use error::{
    BootstrapError, ChangeError, LogError, Outcome, ProposeError, ReadError, RpcError, StartError, TransportError,
};
pub use handle::{Applied, Consensus};
pub use membership::MembershipChange;
pub use promise::PROMISE_MS_MIN;
pub use protocol::{
    AppendEntries, AppendReply, Command, Entry, Generations, LogId, Member, Membership, NodeId, Payload, Position, Rpc,
    RpcReply, SnapshotChunk, SnapshotIdentity, SnapshotReply, TransferLeader, TransferReply, Vote, VoteReply,
    VoteRequest,
};
pub use stall::Stall;
pub use status::{Follower, Progress, Role, Status};
pub use transport::{BoxFuture, Transport};

/// The decoders of files on disk, for the fuzzer and for tools that inspect them. None of them panics, whatever the
/// input.
pub mod format {
    /// The log's files.
    pub mod log {
        pub use crate::log::legacy::{decode as decode_legacy, decode_header as decode_legacy_header};
        pub use crate::log::record::{Decoded, Invalid, Record, RecordPosition, decode, encode};
        pub use crate::log::segment::{BadHeader, Header, decode_header};
    }
    /// Snapshot files.
    pub mod snapshot {
        pub use crate::snapshot::format::{KIND, SnapshotMeta, decode_meta};
    }
}
