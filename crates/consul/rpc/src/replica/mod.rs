//! What a secondary datacenter copies from a primary of Consul.
//!
//! Consul remembers no deletions, and a restore there takes indexes back. So a pull watches the indexes of Consul's
//! tables, and returns a full copy whenever one differs. Whatever a copy lacks is deleted, so it is read consistently,
//! and fails unless it is known to be complete.

mod acls;
mod config;
mod version;

use quorate_protocol::{FederationReply, Pull, Reply};
use quorate_state::Feed;

pub(crate) use self::acls::last_deletion;
pub(crate) use self::config::with_index;
use crate::call::Call;
use crate::error::Error;

pub(crate) async fn pull(call: &Call, pull: &Pull) -> Result<Reply, Error> {
    let delta = match pull.feed {
        Feed::Acls => acls::pull(call, pull).await?,
        Feed::Config => config::pull(call, pull).await?,
        Feed::Keys(_) => return Err(Error::needs_quorate("replicating keys")),
    };
    Ok(FederationReply::Pull(delta).into())
}
