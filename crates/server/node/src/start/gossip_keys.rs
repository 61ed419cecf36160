//! The gossip key protects the server port too: a caller without a certificate proves that it has the key.

use std::sync::Weak;

use quorate_gossip::Gossip;
use quorate_peer::{Identity, Role, SharedSecret};
use quorate_protocol::tags::{self, Member};
use quorate_state::FORMAT_OF_JOINING;

use crate::federation::wan::Wan;

/// The keys of a node's pools.
pub(super) struct GossipKeys {
    pub(super) lan: Gossip,
    pub(super) wan: Option<Weak<Wan>>,
}

impl SharedSecret for GossipKeys {
    fn keys(&self) -> Vec<Box<[u8]>> {
        let wan = self.wan.iter().filter_map(Weak::upgrade).flat_map(|wan| wan.gossip().keys());
        self.lan.keys().into_iter().chain(wan).map(|key| key.as_bytes().into()).collect()
    }

    fn is_required_of(&self, caller: &Identity) -> bool {
        let in_wan =
            || self.wan.as_ref()?.upgrade()?.gossip().member(&format!("{}.{}", caller.name, caller.datacenter));
        let members = || self.lan.member(&caller.name).into_iter().chain(in_wan());
        self.lan.requires_key() && !members().any(|it| has_proved_by_gossip(&Member::from(&it), caller))
    }
}

/// Release 0.1.3 can't answer a challenge. Only a member that has the key can have announced it, with its random id.
fn has_proved_by_gossip(member: &Member, caller: &Identity) -> bool {
    tags::format_of(&member.tags, caller.id).is_some_and(|format| format < FORMAT_OF_JOINING)
        && (caller.role == Role::Client || tags::is_server(&member.tags))
}
