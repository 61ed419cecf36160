//! The servers of a different datacenter: Quorate's, or those that take an adapter.

use quorate_peer::Target;
use quorate_state::{FORMAT_OF_REFUSAL_KINDS, Format, RemoteServer};

use crate::routing::members::{Member, Presence};

/// A remote server, ready to be called.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Remote {
    /// One of Quorate's, and a format that both sides know.
    Own(Target, Format),
    Adapted(Member),
}

impl Remote {
    /// The servers that speak for a datacenter, each once. One that was renamed is in the pool twice.
    ///
    /// Around a migration there are both kinds. Quorate's are in the pool only while they have the data, whereas the
    /// others may be fenced or still empty.
    pub(crate) fn all_among(mut members: Vec<Member>, format_newest: Format) -> Vec<Self> {
        let best = members.iter().max_by_key(|it| (it.presence == Presence::Alive, it.is_agent()));
        let is_quorate = best.is_some_and(Member::is_agent);
        members.retain(|member| member.is_agent() == is_quorate);
        members.sort_by_key(|member| (member.id(), member.presence != Presence::Alive));
        members.dedup_by_key(|member| member.id());
        members.iter().filter_map(|member| Self::of(member, format_newest)).collect()
    }

    /// A server of a datacenter that has joined with a token. Every release that can do so reads this format.
    pub(crate) fn joined(RemoteServer { id, address, .. }: RemoteServer) -> Self {
        Self::Own(Target { id, name: None, address }, FORMAT_OF_REFUSAL_KINDS)
    }

    fn of(member: &Member, format_newest: Format) -> Option<Self> {
        if let Some(server) = member.server() {
            let target = Target { id: server.id, name: None, address: server.address.to_string() };
            return Some(Self::Own(target, server.format_newest.min(format_newest)));
        }
        member.consul_server().map(|_| Self::Adapted(member.clone()))
    }

    /// Whether the two are one server, whatever has happened to its address or its format.
    pub(crate) fn is_same_as(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Own(one, _), Self::Own(other, _)) => one.id == other.id,
            (Self::Adapted(one), Self::Adapted(other)) => {
                one.consul_server() == other.consul_server() && one.consul_version() == other.consul_version()
            }
            _ => false,
        }
    }

    pub(crate) fn is_adapted(&self) -> bool {
        matches!(self, Self::Adapted(_))
    }
}
