//! A client agent that has heard of a move back to Consul says so in a tag. One that was down until Quorate's servers were
//! gone learns it there. Without such an agent, it reads the [marker](super::back_marker) in Consul's data.

use quorate_gossip::Gossip;
use quorate_protocol::tags::Presence;
use quorate_state::{Index, MigrationStatus, Phase};

const TAG: &str = "quorate_back";

/// A move back that Quorate's leader has confirmed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct HandedBack {
    epoch: u64,
    /// Quorate's last index.
    index_min: Index,
}

impl HandedBack {
    /// `None` unless Consul has the data back.
    pub(crate) fn of(MigrationStatus { epoch, phase, index_min, .. }: MigrationStatus) -> Option<Self> {
        (phase == Phase::Consul && index_min > 0).then_some(Self { epoch, index_min })
    }

    /// The name and the value of the tag.
    pub(crate) fn tag(self) -> (String, String) {
        (TAG.to_owned(), self.text())
    }

    pub(crate) fn text(self) -> String {
        format!("{}:{}", self.epoch, self.index_min)
    }

    pub(crate) fn parse(text: &str) -> Option<Self> {
        let (epoch, index_min) = text.split_once(':')?;
        Some(Self { epoch: epoch.parse().ok()?, index_min: index_min.parse().ok()? })
    }

    /// The status after this move, if that came after `known`.
    pub(crate) fn status_after(self, known: MigrationStatus) -> Option<MigrationStatus> {
        let Self { epoch, index_min } = self;
        let status = MigrationStatus { epoch, phase: Phase::Consul, hold_ms: 0, index_min };
        (epoch > known.epoch && index_min > known.index_min).then_some(status)
    }
}

/// The status after a move back that a live agent announces, if that came after `known`.
pub(crate) fn announced(gossip: &Gossip, known: MigrationStatus) -> Option<MigrationStatus> {
    let live = gossip.members_where(|member| member.status == Presence::Alive);
    live.iter().filter_map(|it| HandedBack::parse(it.tags().get(TAG)?)).max()?.status_after(known)
}
