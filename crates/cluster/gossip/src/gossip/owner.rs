//! What the owner of a member decides.

use std::net::SocketAddr;

use bytes::Bytes;
use futures_util::future::{BoxFuture, ready};

use crate::pool::{Asked, Candidate, Member};
use crate::swim::{InvalidConfig, NotAdmitted, Refused};
use crate::wire::message::{Condition, Exchange, Name};
use crate::wire::serf::{Tags, decode_tags, find_tag};

/// The most members in a preview. A sample says what kind of pool it is, and decoding all tags would take long.
const PREVIEWED_MAX: usize = 256;

/// A tag that only servers have.
const SERVER_TAG: &str = "port";

/// What the owner of a member decides.
pub trait Owner: Send + Sync + 'static {
    /// Admits a candidate, or returns the reason for refusing it. The reason follows "member … is not accepted:", and
    /// both sides see it.
    ///
    /// It is called while the members are locked, so it must not ask for them, and should be quick.
    fn admit(&self, _candidate: Candidate<'_>) -> Result<(), NotAdmitted> {
        Ok(())
    }

    /// Looks at some members of the other side of an exchange, before any of them is admitted. It is called like
    /// [`Self::admit`].
    fn admit_pool(&self, _theirs: &[Previewed], _ours: &mut dyn Iterator<Item = &Member>) -> Result<(), Refused> {
        Ok(())
    }

    /// Looks at a pool before this member joins it. Returns the tags to join with, or `None` to keep them.
    fn prepare_join<'a>(&'a self, _preview: Preview<'a>) -> BoxFuture<'a, Result<Option<Tags>, JoinProblem>> {
        Box::pin(ready(Ok(None)))
    }

    /// Looks at a pool that has refused this member, whose address is `own`.
    fn join_refused<'a>(&'a self, _own: SocketAddr, _preview: Preview<'a>) -> BoxFuture<'a, ()> {
        Box::pin(ready(()))
    }

    /// Answers a user query, or ignores it. After [`Asked::until`] nobody is waiting any more, and the future is
    /// dropped.
    fn answer(&self, _asked: &Asked) -> BoxFuture<'static, Option<Bytes>> {
        Box::pin(ready(None))
    }

    /// Others say that this member's name belongs to another member. They ignore this member, so it needs a different
    /// name. As long as that lasts, this is called repeatedly.
    fn name_lost(&self) {}
}

/// Admits everyone, and answers nothing.
impl Owner for () {}

/// Asks a pool for some of its live members, without joining it. Nothing is sent unless this is awaited.
pub type Preview<'a> = BoxFuture<'a, Result<Vec<Previewed>, JoinProblem>>;

/// A member of a pool that was not joined yet.
#[derive(Clone, Debug)]
pub struct Previewed {
    pub name: Name,
    pub address: SocketAddr,
    pub tags: Tags,
}

impl Previewed {
    /// This member as a candidate for admission.
    pub fn candidate(&self) -> Candidate<'_> {
        Candidate { name: &self.name, address: self.address, tags: &self.tags }
    }

    /// The refusal of its pool because of this member.
    pub fn refused(&self, reason: impl Into<NotAdmitted>) -> Refused {
        Refused { node: self.name.clone(), address: self.address, reason: reason.into() }
    }

    /// A sample of the live members in an exchange. It has all servers, because they say most about a pool.
    pub(super) fn sample(exchange: &Exchange) -> Vec<Self> {
        let living = exchange.nodes.iter().filter(|it| matches!(it.condition, Condition::Alive | Condition::Suspect));
        let mut living: Vec<_> = living.map(|state| &state.node).collect();
        if living.len() > PREVIEWED_MAX {
            living.sort_by_cached_key(|alive| find_tag(&alive.meta, SERVER_TAG).is_none());
        }
        let members = living.into_iter().take(PREVIEWED_MAX).map(|alive| Self {
            name: alive.node.clone(),
            address: alive.address,
            tags: decode_tags(&alive.meta).unwrap_or_default(),
        });
        members.collect()
    }
}

/// What went wrong with joining.
#[derive(Debug, thiserror::Error)]
pub enum JoinProblem {
    /// The address does not respond, or its response is unreadable.
    #[error("{0}")]
    Unreachable(String),
    /// That member refuses this one.
    #[error("it refused: {0}")]
    RefusesUs(String),
    /// This member refuses one of theirs.
    #[error(transparent)]
    Refused(#[from] Refused),
    /// A list of addresses may include this member's own.
    #[error("that is this member itself")]
    Itself,
    /// A member that has left must be restarted first.
    #[error("this member has left its pool; start it again")]
    HasLeft,
    /// The owner's tags for that pool can't be used.
    #[error(transparent)]
    Tags(#[from] InvalidConfig),
}
