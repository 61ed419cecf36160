//! What a secondary datacenter copies from a primary of Consul.
//!
//! Consul remembers no deletions, and a restore there takes indexes back. So a pull watches the indexes of Consul's
//! tables, and returns a full copy whenever one differs. Whatever a copy lacks is deleted, so it is read consistently,
//! and fails unless it is known to be complete.

mod acls;
mod config;
mod version;

use quorate_archive::structs::dropped_field;
use quorate_base::msgpack::Value;
use quorate_protocol::tags::is_tested;
use quorate_protocol::{FederationReply, Pull, Refusal, Reply};
use quorate_state::{Feed, Record};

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

/// Refuses an entry with a field that its copy would lack. That field might restrict what the entry allows.
fn check_whole(
    [major, minor, patch]: [u32; 3],
    original: &Value<'_>,
    copy: impl FnOnce() -> Record,
) -> Result<(), Error> {
    let release = format!("{major}.{minor}.{patch}");
    if !is_tested(&release)
        && let Some(path) = dropped_field(original, &copy())
    {
        return Err(Refusal::Failed(format!("Consul {release} has set {path:?}, which Quorate can't copy")).into());
    }
    Ok(())
}
