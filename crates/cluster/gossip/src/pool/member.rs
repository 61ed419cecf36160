//! Members, as their pool knows them.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use quorate_base::Coordinate;
use quorate_base::msgpack::put_text;

use super::vivaldi::Latencies;
use crate::swim::Profile;
use crate::wire::message::{Name, Versions};
use crate::wire::serf::{LamportTime, NamedMember, Status, Tags, decode_tags};

/// A member as this one sees it. Cheap to clone.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Member {
    pub(super) profile: Arc<Profile>,
    pub status: Status,
    /// When it got that status, in the pool's time.
    pub since: Duration,
}

impl Member {
    /// Its name, which no other member has.
    pub fn name(&self) -> &Name {
        &self.profile.node
    }

    pub fn address(&self) -> SocketAddr {
        self.profile.address
    }

    /// Its tags. They are decoded at each call, because in a large pool they would take most of the memory.
    pub fn tags(&self) -> Tags {
        // A node with unreadable tags can't join.
        decode_tags(&self.profile.meta).unwrap_or_default()
    }

    /// Whether one of its tags has this value. Finds it in the encoded tags, which takes a tenth of the time.
    pub fn has_tag(&self, tag: &str, value: &str) -> bool {
        let mut wanted = Vec::with_capacity(tag.len() + value.len() + 2);
        put_text(&mut wanted, tag.as_bytes());
        put_text(&mut wanted, value.as_bytes());
        // The first byte saves most calls to compare the rest.
        self.profile.meta.windows(wanted.len()).any(|part| part[0] == wanted[0] && part == wanted)
    }

    /// The versions of the protocols that it speaks.
    pub fn versions(&self) -> Versions {
        self.profile.versions
    }

    /// Whether it has left or failed.
    pub fn is_gone(&self) -> bool {
        matches!(self.status, Status::Left | Status::Failed)
    }

    pub(super) fn named(&self) -> NamedMember {
        NamedMember {
            node: self.name().clone(),
            address: self.address(),
            tags: self.tags(),
            status: Some(self.status),
            versions: self.versions(),
        }
    }
}

/// All that is known about a member.
pub(super) struct Entry {
    pub(super) member: Member,
    /// The time of its last join or leave intent.
    pub(super) heard: LamportTime,
    /// Whether to forget it as soon as it is gone.
    pub(super) is_pruned: bool,
    /// Its coordinate, once it has answered a ping.
    pub(super) coordinate: Option<Coordinate>,
    pub(super) latencies: Latencies,
}

impl Entry {
    pub(super) fn new(profile: Arc<Profile>, now: Duration) -> Self {
        Self {
            member: Member { profile, status: Status::Alive, since: now },
            heard: 0,
            is_pruned: false,
            coordinate: None,
            latencies: Latencies::default(),
        }
    }

    pub(super) fn set_status(&mut self, status: Status, now: Duration) {
        self.member.status = status;
        self.member.since = now;
    }
}
